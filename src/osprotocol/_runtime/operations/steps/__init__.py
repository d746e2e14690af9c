"""`ctx.step`: replay, reuse and execution of a step, with its tries, limits and timeouts. Begin at `execute.py`."""
