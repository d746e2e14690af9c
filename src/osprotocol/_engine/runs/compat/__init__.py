"""The parts of starting and claiming a run that exist only for the workers and data of earlier releases."""
