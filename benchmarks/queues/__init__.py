"""One module for each system that runs work through a server. `harness` has their common command line."""
