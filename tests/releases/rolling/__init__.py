"""A worker of a release beside one of today. Nothing here imports from `tests`: it also runs with a release."""
