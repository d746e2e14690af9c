"""The parts of `run_graph`, and the support for threads, stores, interrupts and keys that all graphs need.

LangChain's agents are graphs too, so `_langchain` builds on this package.
"""
