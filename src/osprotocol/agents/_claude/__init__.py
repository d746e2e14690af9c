"""The parts of `run_claude`, the adapter for the Claude Agent SDK. Begin with `session.py`.

The SDK starts the Claude Code program, here called *Claude*, as a subprocess. Claude runs the agent's loop and most
tools itself, so a whole process is one step. The adapter controls it through hooks (`hooks.py`), and stores its tool
calls (`calls.py`) and its conversation (`transcript.py`) while the step runs, so that another process can continue.
"""
