"""The operations that start other runs: `ctx.run` for a child run, and `ctx.start` for an independent run."""
