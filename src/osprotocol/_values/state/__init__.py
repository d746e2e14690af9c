"""Tracked state: detects what a step changes in objects that it shares with the workflow, and replays or undoes that.

A replay does not execute a finished step, so such changes must be stored with its result. `_runtime/shared_state.py`
does that for objects such as the ``deps`` of an agent's tools.
"""
