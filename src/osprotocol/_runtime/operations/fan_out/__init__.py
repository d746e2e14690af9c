"""The operations that run several branches at once: `ctx.gather`, `ctx.map` and `ctx.first`."""
