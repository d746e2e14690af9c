"""How a process learns what other processes have committed, and whether their workers are alive."""
