"""Offers workflows to outside AI agents: as tools over MCP, and as tasks over Agent2Agent (A2A).

Start with `mcp.py` or `a2a.py`. Both protocols act on runs through `gateway.py`, and describe runs with
`run_status.py`. The adapters for agents that run inside a workflow are in `osprotocol.agents`.
"""
