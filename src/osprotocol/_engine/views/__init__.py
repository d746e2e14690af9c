"""Read models: snapshots, lists, events and statistics."""
