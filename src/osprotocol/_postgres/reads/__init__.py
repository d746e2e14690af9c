"""The read path: queries outside of commits, and how far the commits of all processes are visible."""
