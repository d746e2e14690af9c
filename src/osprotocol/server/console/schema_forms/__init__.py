"""HTML forms from JSON Schemas, and JSON values from submitted forms."""
