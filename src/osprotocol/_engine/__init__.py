"""The embedded engine: the `Engine` interface on a store."""
