"""Policies for the tool calls of agents: which calls are allowed, and which need a person's approval.

The adapters that make agents durable are the submodules `claude`, `langchain`, `langgraph`, `openai` and `pydantic_ai`.
They are not imported here, because each needs its framework to be installed.
"""

from osprotocol.agents.consent import Decision, consent
from osprotocol.agents.policy import Allow, Ask, Deny

__all__ = ["Allow", "Ask", "Decision", "Deny", "consent"]
