"""The resources that all attempts of a worker share for executing steps.

`threads.py` and `process_pool.py` are the pools for synchronous steps and for steps with ``process=True``, and
`slots.py` limits how many steps use each. `running_steps.py` tracks the steps that are executing, and `checkpoints.py`
and `parts.py` store what those steps save and stream.
"""
