"""Server-sent events: one journal reader for any number of live streams."""
