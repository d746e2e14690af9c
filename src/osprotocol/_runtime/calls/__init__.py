"""Is this the same call? `describe` says what a call is, and `compare` judges it against the records."""
