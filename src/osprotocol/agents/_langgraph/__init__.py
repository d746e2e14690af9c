"""The parts of `run_graph`, and what all graphs need: threads, stores, interrupts and keys."""
