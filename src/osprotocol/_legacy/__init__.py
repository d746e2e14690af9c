"""The rules that only the runs of earlier releases need. README.md lists them."""
