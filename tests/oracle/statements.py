"""Writes the statements of a workflow. Each adds what it has learned to the list `seen`, which a last step records."""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from hypothesis import strategies as st

from tests.oracle.callables import FUNCTION
from tests.oracle.calls import NOTHING, CallWriter, Scope, Step
from tests.oracle.values import Kind, Storage, is_sendable, kinds

Lines = list[str]

_DEEPEST = 2
_NESTING = ("loop", "gather", "child")
_WAITING = ("race", "wait")
_SETS = (
    Kind("set[str]", ("{'ann', 'bob', 'cleo', 'dora', 'eve'}", "set()")),
    Kind("frozenset[Tag]", ("frozenset(map(Tag, 'abcd'))",)),
    Kind("set[tuple[str, int]]", ("{('a', 1), ('b', 1), ('c', 0)}",)),
    Kind("set[Color | None]", ("{Color.RED, Color.BLUE, None}",)),
    Kind("set[int]", ("{64, 8, -1, 0, 16}",)),
)
_ITERABLES = ("[{}]", "({},)", "deque([{}])", "iter([{}])", "dict(enumerate([{}])).values()")
_DECLARED = (
    ("OutOfStock", "OutOfStock('tea', missing=2)"),
    ("OutOfStock", "Discontinued('tea', missing=2)"),
    ("KeyError", "KeyError('tea')"),
    ("KeyError", "KeyError(('tea', 2))"),
    ("OSError", "FileNotFoundError(2, 'No such file', 'a.txt')"),
    ("ValueError", "invalid()"),
    ("ValueError", "UnicodeDecodeError('utf-8', b'\\xff', 0, 1, 'invalid start byte')"),
    ("subprocess.CalledProcessError", "subprocess.CalledProcessError(3, ['ls', '-l'])"),
)
_SENDABLE = kinds(Storage.KEPT).filter(is_sendable)
_DELAYS = (1, 2, 3, 5, 8)
_BETWEEN, _EARLY = 4, 20
_TIMER = re.compile(r"^ctx\.sleep|^branch|timeout=")
_ANSWER_DELAY = re.compile(r"(f'[^']*', )(?=\d)")


def indented(lines: Lines) -> Lines:
    return [f"    {line}" for line in lines]


def _caught(lines: Lines, error: str = "Exception", note: str = "seen.append(boom(error))") -> Lines:
    return ["try:", *indented(lines), f"except {error} as error:", f"    {note}"]


class StatementWriter(CallWriter):
    """Each public method writes one kind of statement.

    Args:
        statements: the names of those to choose from.
        is_retried: the program has an outage.
    """

    def __init__(
        self, draw: Callable[[st.SearchStrategy[Any]], Any], statements: Sequence[str], is_retried: bool
    ) -> None:
        super().__init__(draw)
        self._statements = statements
        self._is_retried = is_retried

    def block(self, scope: Scope, least: int = 1, most: int = 2) -> Lines:
        """Several statements."""
        barred = _NESTING * (scope.depth >= _DEEPEST) + _WAITING * (not scope.may_wait or scope.is_shifted)
        barred += ("flaky",) * (scope.may_fail and not scope.may_wait)
        names = [name for name in self._statements if name not in barred]
        chosen = st.lists(st.sampled_from(names), min_size=least, max_size=most)
        return [line for name in self.draw(chosen) for line in getattr(self, name)(scope)]

    # ------------------------------------------------------------------ steps

    def step(self, scope: Scope) -> Lines:
        """Pass a value to a step, and look at it afterwards."""
        kind, variable = self.argument(scope), self.name("value")
        code = self.pick(kind.variants)
        down = ", down=[at]" * (scope.may_fail and self.chance(3))
        step = self.define(self.name("step"), scope, kind, effect=down)
        lines = [f"{variable} = {code}", f"seen.append(await {self.call(step, variable)})"]
        if kind.is_iterator:
            return lines
        scope.variables.append(replace(kind, variants=(variable,)))
        return [*lines, f"seen.append(describe({variable}))"]

    def result(self, scope: Scope) -> Lines:
        """Get a value from a step."""
        name = self.name("step")
        return self._result(scope, name, self.stored(step=name))

    def _result(self, scope: Scope, name: str, kind: Kind) -> Lines:
        step = self.define(name, scope, NOTHING, returns=(kind.annotation, self.pick(kind.variants)))
        return self._keep(scope, kind, self.call(step, "None"))

    def _keep(self, scope: Scope, kind: Kind, operation: str) -> Lines:
        variable = self.name("value")
        scope.variables.append(replace(kind, variants=(variable,)))
        return [f"{variable} = await {operation}", f"seen.append(describe({variable}))"]

    def flaky(self, scope: Scope) -> Lines:
        """A step whose first try fails, after it has changed its argument."""
        kind, name = self.argument(scope, iterators=not self._is_retried), self.name("step")
        if kind.is_iterator and kind.is_object:  # what a try does to a live object is there for the next
            kind = NOTHING
        after = ["if attempt() == 1:", "    raise TimeoutError('busy')"]
        step = self.define(name, scope, kind, options="retry=2", after=after, effect=", flaky=True")
        if kind.is_iterator:
            self.program.spent.append(name)
        return [f"seen.append(await {self.call(step, self.pick(kind.variants))})"]

    def caught(self, scope: Scope) -> Lines:
        """A step that always fails, with an exception that it has declared or not."""
        kind, name = self.argument(scope), self.name("step")
        declared, error = self.pick(_DECLARED) if self.chance(2) else ("", f"ValueError({self.name('boom ')!r})")
        # A retry of the run may repeat a failed step, so there it has no effect.
        place = {"before" if self._is_retried else "after": [f"raise {error}"]}
        step = self.define(name, scope, kind, options=declared and f"raises=({declared},)", **place)
        call = [f"await {self.call(step, self.pick(kind.variants))}"]
        return _caught(call, declared, "seen.append(describe(error))") if declared else _caught(call)

    def tenant(self, scope: Scope) -> Lines:
        """Set a context variable."""
        return [f"TENANT.set({self.name('tenant')!r})"]

    # ------------------------------------------------------------------ many at once

    def loop(self, scope: Scope) -> Lines:
        counter = self.name("i")
        body = self.block(scope.inner(counters=(*scope.counters, counter)))
        return [f"for {counter} in range(2):", *indented(body)]

    def gather(self, scope: Scope) -> Lines:
        """Branches side by side. An outage would stop them at no certain point, so then they do not wait."""
        may_fail, collects = scope.may_fail and self.chance(2), self.chance(3)
        lines, calls = [], []
        for _ in range(self.pick((2, 1, 3))):
            name = self.name("branch")
            body = self.block(scope.inner(may_fail=may_fail, may_wait=scope.may_wait and not may_fail))
            end = f"raise ValueError({self.name('boom ')!r})" if collects and self.chance(2) else "return seen"
            lines += [f"async def {name}():", *indented(["seen = []", *body, end])]
            calls.append(f"{name}()")
        return [*lines, f"seen += map(boom, await ctx.gather({', '.join(calls)}, return_exceptions={collects}))"]

    def map(self, scope: Scope) -> Lines:
        """A step for each item of a sequence or an iterator. Some items may fail."""
        kind, name = self.argument(scope), self.name("step")
        items = self.some(kind.variants)
        ways = ("", "max_concurrency=2", "return_exceptions=True", "finish=True", "max_concurrency=1")
        way = self.pick(ways)
        before, effect, iterable = [], "", self.pick(_ITERABLES)
        if not kind.is_iterator and kind not in scope.variables:
            if scope.may_fail and self.chance(2):
                effect = f", down=[{self.pick(items)}]"
            elif way in ways[2:] and self.chance(2):
                failure = f"    raise ValueError({self.name('boom ')!r})"
                before, iterable = [f"if describe(value) == describe({self.pick(items)}):", failure], _ITERABLES[0]
        step = self.define(name, scope, kind, before=before, effect=effect)
        call = f"ctx.map({step.callable(self.pick(step.held.variants))}, {iterable.format(', '.join(items))}, {way})"
        lines = [f"seen += map(boom, await {call})"]
        if before and way == "finish=True":
            return _caught(lines, note="seen += map(boom, error.results)")
        return _caught(lines) if before else lines

    def map_set(self, scope: Scope) -> Lines:
        """A step for each item of a set, which a step has returned or not."""
        kind = self.pick(_SETS)
        if self.chance(2):
            lines, items = self._result(scope, self.name("step"), kind), scope.variables[-1].variants[0]
        else:
            items = self.name("items")
            lines = [f"{items} = {self.pick(kind.variants)}"]
        step = self.define(self.name("step"), scope, kind)
        call = (
            f"ctx.map({step.callable(self.pick(step.held.variants))}, {items}, max_concurrency={self.pick((None, 2))})"
        )
        return [*lines, f"seen += sorted(zip(map(describe, {items}), await {call}))"]

    # ------------------------------------------------------------------ children

    def child(self, scope: Scope) -> Lines:
        """A child run with an input and a result, one for each of several labels, or one that fails."""
        name, given, returned = self.name("child"), self.stored(is_input=True), self.stored()
        way = self.pick(("run", "run", "map", "fail"))
        inner = Scope(scope.depth + 1, may_wait=scope.may_wait and not scope.is_shifted, may_fail=scope.may_fail)
        if way == "map":
            inner = replace(inner, may_fail=False)
        end = f"raise ValueError({self.name('boom ')!r})" if way == "fail" else f"return {self.pick(returned.variants)}"
        parameters = "" if way == "map" else f", given: {given.annotation}"
        body = ["seen = []"] if way == "map" else ["seen = [describe(given)]", "change(given)"]
        self.workflow(name, parameters, returned.annotation, [*body, *self.block(inner, 0), self.report(), end])
        label = self._label(scope)
        if way == "map":
            return [f"seen += map(describe, await ctx.map({name}, [{label} + 'x', {label} + 'y']))"]
        variable = self.name("value")
        call = f"ctx.run({name}, {label}, {variable})"
        lines = _caught([f"await {call}"]) if way == "fail" else self._keep(scope, returned, call)
        return [f"{variable} = {self.pick(given.variants)}", *lines, f"seen.append(describe({variable}))"]

    def task(self, scope: Scope) -> Lines:
        """A task with every kind of parameter, as a child run."""
        returned = self.kept()
        return self._keep(scope, returned, f"ctx.run({self._task(scope, returned, may_fail=scope.may_fail)})")

    def start(self, scope: Scope) -> Lines:
        """A task as a run of its own."""
        return [f"seen.append(type(await ctx.start({self._task(scope, self.kept(), may_fail=False)})).__name__)"]

    def _task(self, scope: Scope, returned: Kind, *, may_fail: bool) -> str:
        """Define a task, and return the arguments of a call."""
        name, given, is_flaky = self.name("task"), self.kept(), not may_fail and self.chance(4)
        parameters = (
            f"at: str, /, given: {given.annotation}, size: int = 3, *rest: int, loud: bool = False, **more: str"
        )
        down = ", down=[at]" * (may_fail and self.chance(2))
        body = [f"effect({name!r}, at, given, size, rest, loud, more, attempt(){down})", "change(given)"]
        body += ["if attempt() == 1:", "    raise TimeoutError('busy')"] * is_flaky
        head = f"{'async ' * self.chance(2)}def {name}({parameters}) -> {returned.annotation}:"
        lines = [f"@task{'(retry=1)' * is_flaky}", head, *indented([*body, f"return {self.pick(returned.variants)}"])]
        self.definitions.append("\n".join(lines))
        call = self.pick(("{}", "given={}", "{}, 1, 2, 3", "{}, loud=True, at='x'", "size=0, given={}, other='y'"))
        return f"{name}, {self._label(scope)}, {call.format(self.pick(given.variants))}"

    def workflow(self, name: str, parameters: str, returns: str, body: Lines, options: str = "") -> None:
        """Define a workflow."""
        head = f"async def {name}(ctx: Context, at: str{parameters}) -> {returns}:"
        self.definitions.append("\n".join([f"@workflow{options}", head, *indented(body)]))

    def report(self) -> str:
        return "await ctx.step(report, at, seen)"

    def _label(self, scope: Scope) -> str:
        """An expression for a name that only this place has, in this run and this pass of its loops."""
        return f"f'{{at}}/{self.name('')}{''.join(f'.{{{counter}}}' for counter in scope.counters)}'"

    # ------------------------------------------------------------------ waits

    def sleep(self, scope: Scope) -> Lines:
        return [f"await ctx.sleep({self.pick(_DELAYS)})"]

    def wait(self, scope: Scope) -> Lines:
        """A message, a call or an approval, which comes before its deadline or not."""
        after, timeout = self.draw(st.permutations(_DELAYS))[:2]
        deadline = f", timeout={timeout}" * self.chance(2)
        if self.chance(2):
            return [f"seen.append((await {self._approval(scope, after, deadline)}).outcome)"]
        lines = [f"seen.append(describe(await {self._message(scope, after, self.draw(_SENDABLE), deadline)}))"]
        return _caught(lines, "InputExpiredError", "seen.append('expired')")

    def race(self, scope: Scope) -> Lines:
        """`ctx.first` of operations that each take another time. One of them may be over from the start."""
        lines: Lines = []
        delays = self.draw(st.permutations(_DELAYS))[: self.pick((2, 3))]
        operations = [self._runner(scope, seconds, lines) for seconds in delays]
        if scope.is_behind and _TIMER.search(operations[delays.index(min(delays))]):
            # The timer starts over in the retry. An answer that is on its way since the first attempt would beat it.
            operations = [_ANSWER_DELAY.sub(r"\1None if errors else ", one, 1) for one in operations]
        extra, key = self.pick((None, None, None, "early", "step", "kept")), self.name("key")
        awaited, place = f"ctx.wait_for_message('note', int, key={key})", self.pick((0, 1, 2))
        if extra == "step":
            operations.insert(place, self._plain_call(scope))
        elif extra is not None:
            lines.append(f"{key} = message({self._label(scope)}, {_BETWEEN}, '7')")
            lines += [f"await ctx.sleep({_EARLY})"] * (extra == "early")
            operations.insert(place, awaited)
        lines += ["index, outcome = await ctx.first(", *indented([f"{one}," for one in operations]), ")"]
        lines.append("seen.append(describe((index, getattr(outcome, 'outcome', outcome))))")
        if extra == "kept":  # a message that has lost is there for the next wait
            lines += [f"if index != {place}:", f"    seen.append(await {awaited})"]
        return lines

    def _runner(self, scope: Scope, seconds: int, lines: Lines) -> str:
        """An operation that takes that long. Adds to `lines` what has to be defined for it."""
        way = self.pick(("sleep", "message", "message", "approval", "sleep", "deadline", "child", "branch"))
        if way == "sleep" or (way == "child" and self.rejects):  # after a rejection nearby, nobody would cancel it
            return f"ctx.sleep({seconds})"
        if way == "message":
            return self._message(scope, seconds, Kind("int", (str(seconds),)))
        if way == "approval":
            return self._approval(scope, seconds)
        if way == "deadline":
            return self._approval(scope, None, f", timeout={seconds}")
        name = self.name(way)
        if way == "branch":
            body = [f"await ctx.sleep({seconds - 0.5})", "await ctx.sleep(0.5)", f"await {self._plain_call(scope)}"]
            lines += [f"async def {name}():", *indented(body)]
            return f"{name}()"
        self.workflow(name, "", "str", ["seen = []", f"await ctx.sleep({seconds})", self.report(), "return at"])
        self.program.needs_worker = True
        return f"ctx.run({name}, {self._label(scope)})"

    def _plain_call(self, scope: Scope) -> str:
        return self.call(self.define(self.name("step"), scope, NOTHING, form=(FUNCTION, NOTHING)), "None")

    def _message(self, scope: Scope, after: int, kind: Kind, deadline: str = "") -> str:
        sent = f"{self._label(scope)}, {after}, {self.pick(kind.variants)!r}"
        if self.chance(2):
            return f"serve(ctx, {sent}, {kind.annotation}{deadline})"
        return f"ctx.wait_for_message('note', {kind.annotation}, key=message({sent}){deadline})"

    def _approval(self, scope: Scope, after: int | None, deadline: str = "") -> str:
        approves = scope.is_behind or not self.chance(3)  # a retry asks again for one that was rejected
        return f"ctx.wait_for_approval(question({self._label(scope)}, {after}, {approves}){deadline})"

    # ------------------------------------------------------------------ around a retry

    def collect(self, scope: Scope) -> Lines:
        """The same call with several values, held or passed. The outage makes some fail, and `errors` gets those."""
        form, held = self.form()
        argument = self.argument(replace(scope, variables=[]), iterators=False)
        varied = argument if held is NOTHING or self.chance(3) else held
        values = self.draw(st.permutations(varied.variants))[:3]
        down = [values[0] if self.chance(2) else self.pick(values), *self.some(values, 0, 1)]
        values += self.some(values, 0, 1)
        step = self.define(self.name("step"), scope, argument, form=(form, held), effect=f", down=[{', '.join(down)}]")
        return self._each(step, argument, varied is argument, f"[{', '.join(values)}]", collects=True)

    def provisional(self, scope: Scope) -> Lines:
        """The same call with several values, which depend on whether something has failed."""
        form, held = self.form()
        is_child = self.chance(5)
        argument = self.kept() if is_child else self.argument(scope)
        varied = argument if is_child or held is NOTHING or self.chance(2) else held
        lists = [f"[{', '.join(self.some(varied.variants))}]" for _ in range(2)]
        values = " if errors else ".join(lists)
        if not is_child:
            step = self.define(self.name("step"), scope, argument, form=(form, held), varies=True)
            return self._each(step, argument, varied is argument, values)
        name = self.name("child")
        body = ["seen = [describe(given)]", self.report(), "return describe(given)"]
        self.workflow(name, f", given: {argument.annotation}", "str", body)
        return [f"for item in {values}:", f"    seen.append(await ctx.run({name}, at, item))"]

    def conditional(self, scope: Scope) -> Lines:
        """Statements that run only before the retry, or only in it."""
        return [self.pick(("if errors:", "if not errors:")), *indented(self.block(scope.inner()))]

    def _each(self, step: Step, argument: Kind, is_passed: bool, values: str, *, collects: bool = False) -> Lines:
        if is_passed:
            call = self.call(step, "item")
        else:
            call = f"ctx.step({step.callable('item')}, {self.pick(argument.variants)}, at=at)"
        lines = [f"seen.append(await {call})"]
        return [
            f"for item in {values}:",
            *indented(_caught(lines, note="errors.append(outage(error))") if collects else lines),
        ]
