"""How a process learns what other processes have committed, and whether their workers are alive.

`listener.py` runs the thread that receives notifications. It calls `follower.py`, which reads the announced changes and
passes them to the event loop through `change_queue.py`. The same thread sends the heartbeats of `heartbeat.py`.
"""
