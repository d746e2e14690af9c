"""The adapter for the OpenAI Agents SDK, which `run_agent` in `agents/openai.py` uses.

Start with `proxies.py`, which explains how the SDK's calls are intercepted, and `scope.py`, which holds the state of
one agent run. `models.py` and `tools.py` turn those calls into steps.
"""
