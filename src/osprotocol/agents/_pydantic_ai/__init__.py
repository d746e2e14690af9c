"""The implementation of `Durable` for Pydantic AI. Start reading at `agents/pydantic_ai.py`."""
