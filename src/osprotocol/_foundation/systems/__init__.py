"""The POSIX and Windows implementations of `platform.system`. Each can be imported on any system."""
