"""The parts of Pydantic AI's `Durable`."""
