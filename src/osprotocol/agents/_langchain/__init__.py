"""The parts of LangChain's `Durable`. Its agents are graphs, so they build on `_langgraph`."""
