"""What the decorators read from a function: options, parameters and the version of its code."""
