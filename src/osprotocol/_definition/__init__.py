"""What the decorators derive from a function when it is defined: options, parameters and source version."""
