"""Reads JSON Schemas."""
