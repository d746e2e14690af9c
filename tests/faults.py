"""`Faults`: makes functions raise for some arguments, and counts what is logged of that."""

from collections.abc import Callable
from typing import Any, NoReturn

import pytest


class Faults:
    """Injected errors have the text ``injected``.

    Attributes:
        raised: how many there were.
    """

    def __init__(self, patches: pytest.MonkeyPatch, log: pytest.LogCaptureFixture) -> None:
        self._patches, self._log = patches, log
        self.raised = 0

    def fail(self, error: Callable[[str], Exception] = RuntimeError) -> NoReturn:
        self.raised += 1
        raise error("injected")

    def inject(
        self,
        owner: Any,
        name: str,
        when: Callable[..., object] = lambda *args, **kwargs: True,
        error: Callable[[str], Exception] = RuntimeError,
    ) -> None:
        """Let a function of a module, class or object raise `when` that holds for its arguments."""
        original = getattr(owner, name)

        def failing(*args: Any, **kwargs: Any) -> Any:
            return self.fail(error) if when(*args, **kwargs) else original(*args, **kwargs)

        self._patches.setattr(owner, name, failing)

    def heal(self) -> None:
        self._patches.undo()

    @property
    def lines(self) -> list[str]:
        return self._log.messages

    @property
    def logged(self) -> int:
        """How many lines name an injected error, by its text or its stack."""
        return sum("injected" in line or __file__ in line for line in self.lines)
