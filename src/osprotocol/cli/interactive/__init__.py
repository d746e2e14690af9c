"""Following a run in the terminal, and prompting for its answers."""
