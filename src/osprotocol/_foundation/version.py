"""The version of this package, for layers that cannot import the package itself."""

__version__ = "0.7.0.dev0"
