"""The parts of `run_claude`."""
