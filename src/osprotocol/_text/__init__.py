"""Text for people, shared by the terminal, the console, notifications and agents."""
