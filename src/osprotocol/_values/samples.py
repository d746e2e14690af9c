"""`Sample`: the beginning of a large JSON value, in which problems are cheap to find."""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

from pydantic import ValidationError

from osprotocol._values.problems import MAX_LISTED, Problems, first_problems, path_to, problems_of

SAMPLE_LENGTH: Final = 2 * MAX_LISTED
"""How many items of each long list or object are searched for problems first."""
_MANY_PROBLEMS: Final = 10 * SAMPLE_LENGTH


class Sample:
    """A value with only the first `length` items of each list and object.

    Attributes:
        value: the shortened copy. Its parts have the paths that they have in the original.
        cut_paths: the paths of the lists and objects that have lost items.
    """

    def __init__(self, value: Any, length: int) -> None:
        self._length = length
        self.cut_paths: set[str] = set()
        self.value = self._cut(value, "$")

    def _cut(self, part: Any, path: str) -> Any:
        if not isinstance(part, list | dict):
            return part
        if len(part) > self._length:
            self.cut_paths.add(path)
        if isinstance(part, list):
            return [self._cut(item, path_to(path, index)) for index, item in enumerate(part[: self._length])]
        return {name: self._cut(item, path_to(path, name)) for name, item in islice(part.items(), self._length)}


def sampled_problems(
    error: ValidationError, get_value: Callable[[], Any], validate: Callable[[Any], object]
) -> Problems:
    """As `problems_of`, but if a whole column is wrong, read the first problems from a sample of the value.

    Pydantic returns only all errors at once, which costs more than validating plain values. `validate` has raised the
    error, and must not run the user's code.
    """
    if error.error_count() >= _MANY_PROBLEMS:
        try:
            validate(Sample(get_value(), SAMPLE_LENGTH).value)
        except ValidationError as sampled:
            if sampled.error_count() > MAX_LISTED:  # and not merely a few that the cuts have caused
                return first_problems(sampled, error.error_count())
        except RecursionError:
            pass  # the value contains itself, and so has no sample
    return problems_of(error)
