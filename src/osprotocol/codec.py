"""`StepCodec`: how the results and errors of a step are stored, where JSON alone does not bring them back."""

from abc import ABC, abstractmethod
from typing import Any


class StepCodec[T](ABC):
    """Stores and restores what a step returns and raises. Pass one to ``@step(codec=...)``.

    You need it only for types that cannot be stored otherwise, such as the messages of an agent framework.
    """

    @abstractmethod
    def dump(self, value: T) -> Any:
        """Return the result as JSON data: dicts, lists, strings, numbers, booleans and None."""

    @abstractmethod
    def load(self, data: Any) -> T:
        """Restore the result from its JSON data. Also called on the first execution, so it matches every replay."""

    def dump_error(self, error: Exception) -> Any:
        """Return an error as JSON data to have `ctx.step` raise it unchanged, or None for a `StepFailedError`.

        Without it, an exception in ``raises=`` keeps its class, text, ``args``, notes and attributes, and its
        constructor is not called. An httpx response in it keeps its status, headers and body, without credentials.
        """
        return None

    def load_error(self, data: Any) -> Exception:
        """Restore the error from its JSON data. Required if you override `dump_error`."""
        raise NotImplementedError(f"{type(self).__name__} dumps errors, but has no load_error")
