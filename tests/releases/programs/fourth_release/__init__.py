"""What 0.3.0 added, and code whose records change after it."""
