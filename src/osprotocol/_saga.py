"""`Saga`: the interface of ``async with ctx.saga()``. `_runtime/operations/sagas/` implements it."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from types import TracebackType
from typing import Self


class Saga(ABC):
    """The block of `Context.saga`. Its branches, and the functions that it calls, may share this object."""

    @abstractmethod
    def undo[**P](self, fn: Callable[P, object], /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Register a step that runs if the block does not end normally. Do not await this.

        Call it before the step that it undoes, so that it also covers a step that is interrupted. So the function must
        tolerate having nothing to undo. It gets copies of the arguments as they are now.

        Pass it arguments rather than a lambda, which would see its variables only when it runs.

        Example:
            ```python
            async with ctx.saga() as saga:
                saga.undo(refund, 7)
                await ctx.step(charge, 7)
            ```

        Args:
            fn: the step that undoes the work.
            *args: the arguments of the step.
            **kwargs: its keyword arguments.

        Survives a crash: the registration, from before the next step begins.

        Raises:
            InvalidOptionError: it is called outside the block, or in code that `Context.host` runs, or the arguments do
                not fit the function.
        """

    @abstractmethod
    async def __aenter__(self) -> Self: ...

    @abstractmethod
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
