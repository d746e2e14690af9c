"""What both `osp` and scripts show in a terminal: safe text, the progress display, and hints with commands."""
