"""What 0.6.0 added, and runs whose rules change after it."""
