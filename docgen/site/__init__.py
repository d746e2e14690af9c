"""Builds the manual as a searchable site: `make site`."""
