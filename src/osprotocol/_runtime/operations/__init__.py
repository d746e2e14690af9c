"""The operations that workflow code calls on its context: steps, requests, child runs and chapters."""
