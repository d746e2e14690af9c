"""Validates `@step(transaction=...)` at definition, as far as is possible without importing SQLAlchemy or Django.

A transactional step commits its writes to the application's database together with a *receipt*, a row that records the
step's result. The option's value is the *source* of that transaction. `@step` calls `declare`; `_runtime/receipts/`
executes the step, and repeats some of the checks once it has a real session or connection.

Throughout, `step` is the step's name, for error messages.
"""

import inspect
import sys
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Final, TypeAlias

from osprotocol.errors import InvalidOptionError

TransactionSource: TypeAlias = Callable[[], Any] | str
"""A factory of SQLAlchemy sessions, or the alias of a Django database."""

DIALECTS: Final = ("postgresql", "sqlite")
OPTION: Final = "step.transaction"

current: ContextVar[Any] = ContextVar("osprotocol_transaction", default=None)
"""The session or connection of the transactional step that is executing in this context; otherwise None."""
source_by_step: dict[str, tuple[TransactionSource, bool]] = {}
"""The source of each transactional step, and whether the step is async, by step name. `osp worker` checks these again
when it starts."""


def declare(step: str, source: TransactionSource, *, is_async: bool, other_options: dict[str, bool]) -> None:
    """Validate the transaction of a step that is being defined, and add it to `source_by_step`.

    `other_options` has the options that cannot be combined with a transaction, and whether each is set.

    Raises:
        InvalidOptionError: the source is unusable, or one of `other_options` is set.
    """
    for name, is_set in other_options.items():
        if is_set:
            raise InvalidOptionError(OPTION, f"of {step!r} cannot be combined with {name}=True; remove one of them")
    check_source(step, source, is_async=is_async)
    source_by_step[step] = source, is_async


def check_source(step: str, source: object, *, is_async: bool) -> None:
    """Check that `source` can provide a transaction for this step.

    Raises:
        InvalidOptionError: the source is unusable. The message says what to pass instead.
    """
    if isinstance(source, str):
        _check_alias(step, source, is_async=is_async)
        return
    maker = "async_sessionmaker" if is_async else "sessionmaker"
    # A factory must return the session itself, so async functions, generators and `@contextmanager` are rejected.
    if not callable(source) or inspect.iscoroutinefunction(source) or _yields(source):
        advice = f"pass SQLAlchemy's {maker}(engine), or the alias of a Django database"
        raise InvalidOptionError(OPTION, f"of {step!r} is {_kind_of(source)}, not a session factory; {advice}")
    # A `scoped_session` keeps its `sessionmaker` in `session_factory`. A `sessionmaker` has the session class in
    # `class_` and the engine in `kw["bind"]`. Any other callable has none of these, and passes for now.
    factory = getattr(source, "session_factory", source)
    session_class = factory if isinstance(factory, type) else getattr(factory, "class_", None)
    if isinstance(session_class, type):
        check_session_class(step, session_class, is_async=is_async)
    dialect = getattr(getattr(factory, "kw", {}).get("bind"), "dialect", None)
    if dialect is not None:
        check_dialect(step, dialect.name)


def check_session_class(step: str, session_class: type, *, is_async: bool) -> None:
    """Reject a class that is not the kind of SQLAlchemy session that the step needs."""
    wanted = "AsyncSession" if is_async else "Session"
    if not any(base.__name__ == wanted and base.__module__.startswith("sqlalchemy.") for base in session_class.__mro__):
        need = "an 'async def' step needs async_sessionmaker" if is_async else "a 'def' step needs sessionmaker"
        raise InvalidOptionError(OPTION, f"of {step!r} makes objects of {session_class.__name__}, but {need}(engine)")


def check_dialect(step: str, dialect: str) -> None:
    """Reject a kind of database in which receipts cannot be stored."""
    if dialect not in DIALECTS:
        raise InvalidOptionError(OPTION, f"of {step!r} is a {dialect} database; use PostgreSQL or SQLite")


def _check_alias(step: str, alias: str, *, is_async: bool) -> None:
    """Check the alias of a Django database. Whether it exists is checked only if Django is already configured."""
    if "://" in alias:  # the error omits the URL, which may contain a password
        raise InvalidOptionError(OPTION, f"of {step!r} is a URL; pass sessionmaker(create_engine(url))")
    if is_async:
        raise InvalidOptionError(OPTION, f"of {step!r}: Django has no transactions in async code; write 'def'")
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is not None and settings.configured and alias not in settings.DATABASES:
        aliases = ", ".join(map(repr, settings.DATABASES)) or "nothing"
        raise InvalidOptionError(OPTION, f"of {step!r} is {alias!r}, but Django's DATABASES has {aliases}")


def _yields(function: Callable[..., Any]) -> bool:
    """Return whether a function is a generator, even under a decorator such as `@contextmanager`."""
    inner = inspect.unwrap(function)
    return inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)


def _kind_of(source: object) -> str:
    return f"the function {source.__name__}" if inspect.isfunction(source) else f"an object of {type(source).__name__}"
