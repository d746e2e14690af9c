"""Values without a declared type, as JSON that names their classes."""
