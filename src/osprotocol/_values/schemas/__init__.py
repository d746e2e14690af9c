"""Reads JSON Schemas, for code that has the schema of a value but not its Python type."""
