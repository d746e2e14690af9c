"""The parts of `run_agent`."""
