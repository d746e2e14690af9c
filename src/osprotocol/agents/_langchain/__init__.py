"""The parts of `Durable`, the middleware in `agents/langchain.py` that makes LangChain's agents durable.

`graphs.py` intercepts the call of an agent, and `agents.py` wraps its nodes. `model.py` and `tools.py` turn its model
and tool calls into steps. An agent is a LangGraph graph, so this package builds on `_langgraph`.
"""
