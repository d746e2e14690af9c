"""What a value keeps when a person edits its JSON."""
