"""What 0.4.0 added, and stopped work, whose rules change after it."""
