"""The generators of the manual in `docs/`, and their data. README.md lists them."""
