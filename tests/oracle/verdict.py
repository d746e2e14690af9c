"""Compares what an engine did with what plain Python does, and knows the few differences that are allowed."""

import difflib
import itertools
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from tests.oracle.cases import Program
from tests.oracle.driver import Effect, Ending, History
from tests.oracle.reference import Expected

_SHOWN = 600


@dataclass
class _Call:
    """An effect with its repetitions after kills. `first` and `last` are their places in the ledger."""

    effect: Effect
    first: int
    last: int


def difference(program: Program, expected: Expected, history: History) -> str | None:
    """The first way in which an engine departed from plain Python without the right to, or None."""
    lost = [name for name in program.lossy if any(name in warning for warning in history.warnings)]

    def kept(text: str) -> str:
        for name in lost:
            text = re.sub(rf"\b{name}=[^,)]*|(, )?\\*'{name}\\*'", "", text)
        return text

    for ending, result in zip(history.endings, expected.results, strict=False):
        if ending.status != "completed" and not _is_allowed(program, ending, history):
            return f"the run ended as {ending.status}: {ending.text[:_SHOWN]}"
        if ending.status == "completed" and kept(ending.text) != kept(result):
            return f"the result differs\n{_contrast(kept(result), kept(ending.text))}"
    calls = _calls(history)
    wanted = Counter(map(kept, expected.effects.elements()))
    done = Counter(kept(call.effect.entry) for call in calls)
    is_complete = all(ending.status == "completed" for ending in history.endings)
    if extra := done - wanted:
        return _extra(next(iter(extra)), wanted, done)
    if not is_complete:
        return None
    if missing := wanted - done:
        return f"an effect is missing: {next(iter(missing))[:_SHOWN]}"
    if history.is_retried != expected.is_retried:
        return f"the outage made {'a' if history.is_retried else 'no'} run fail"
    return next(filter(None, (_disorder(chain, calls, kept) for chain in expected.chains)), None)


def _is_allowed(program: Program, ending: Ending, history: History) -> bool:
    """Whether the run said what the program is known to make it say."""

    def named(steps: list[str]) -> list[str]:
        return [name for name in steps if re.search(rf"(?<!\w){name}(?!\w)", ending.text)]

    if ending.status == "attention":
        return history.is_retried and bool(named(program.doubtful))
    if ending.status == "failed" and named(program.spent) and "not tried again" in ending.text:
        return True
    if ending.status == "stuck" or not ending.names_rejection:
        return False
    called = {effect.entry.partition("(")[0] for effect in history.ledger}
    if unsupported := named(program.unsupported):
        return called.isdisjoint(unsupported)
    return program.rejectable


def _calls(history: History) -> list[_Call]:
    """The ledger, with a step counted once if it ran again under the same key after its worker was killed."""
    calls: list[_Call] = []
    latest: dict[tuple[str, str, bool], _Call] = {}
    for place, effect in enumerate(history.ledger):
        identity = effect.entry, effect.key, effect.is_retried
        call = latest.get(identity)
        if call is not None and call.effect.worker in history.killed and call.effect.worker < effect.worker:
            call.effect, call.last = effect, place
        else:
            latest[identity] = _Call(effect, place, place)
            calls.append(latest[identity])
    return calls


def _extra(entry: str, wanted: Counter[str], done: Counter[str]) -> str:
    if wanted[entry]:
        return f"an effect happened {done[entry]} times instead of {wanted[entry]}: {entry[:_SHOWN]}"
    nearest = difflib.get_close_matches(entry, wanted - done, 1, 0.0) or ["nothing"]
    return f"an effect of {entry.partition('(')[0]} differs\n{_contrast(nearest[0], entry)}"


def _contrast(expected: str, found: str) -> str:
    same = itertools.takewhile(lambda pair: pair[0] == pair[1], zip(expected, found, strict=False))
    start = max(0, len(list(same)) - _SHOWN // 4)
    return f"plain Python: {expected[start : start + _SHOWN]}\nthe engine:   {found[start : start + _SHOWN]}"


def _disorder(chain: list[str], calls: list[_Call], kept: Callable[[str], str]) -> str | None:
    """Each effect of a chain begins after the last repetition of the one before it."""
    place = -1
    for entry in chain:
        ends = [call.last for call in calls if call.first > place and kept(call.effect.entry) == kept(entry)]
        if not ends:
            return f"an effect happened out of order: {entry[:_SHOWN]}"
        place = min(ends)
    return None
