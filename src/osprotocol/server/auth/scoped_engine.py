"""`SeenEngine`: an engine as somebody may see it.

Routes and pages read through `Here`, so none of them can forget that runs of other workflows do not exist for a limited
user or token, and that secrets are blacked out.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import aclosing, suppress
from dataclasses import replace
from inspect import iscoroutinefunction
from typing import Any, TypeVar, cast

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs.request_files import read_file
from osprotocol._engine.views.events import events_with_value
from osprotocol._engine.views.statistics import count, count_owned
from osprotocol._ids import check_id
from osprotocol._lifecycle.eligibility import identity
from osprotocol._values.large import WHOLE_BYTES, found_in
from osprotocol._values.redaction import PieceRedactor, has_token, redact, redact_json, redact_text
from osprotocol.engine import EventHead, Filter, Listener, RequestFilter, Update
from osprotocol.errors import (
    AmbiguousRunIdError,
    InvalidOptionError,
    NotPermittedError,
    RequestNotFoundError,
    RunNotFoundError,
    ValueNotFoundError,
)
from osprotocol.protocol._previews import Holder, whole_bytes
from osprotocol.protocol.events import Event, LogLine, Page, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import Failures, Histogram
from osprotocol.protocol.request import Request
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot, in_words
from osprotocol.protocol.statistics import Statistics
from osprotocol.server.auth.permissions import Principal, right_to_answer, sees_redacted
from osprotocol.server.auth.redaction import clean, clean_event, clean_model, clean_request, clean_result, clean_update
from osprotocol.server.auth.scope import Scope

T = TypeVar("T", RunSnapshot, Request)

_PAGES_AT_ONCE = 20
_TOKEN_CHARACTERS = 1_000
"""The beginning of a token, by which it is known, is shorter."""


class SeenEngine:
    """The engine for one principal: its other answers are cleaned by what they are.

    Args:
        engine: what is read.
        who: for whom. Requests and results are exact for those who do more than look: they are there to be decided on
            and worked with.
    """

    def __init__(self, engine: EmbeddedEngine, who: Principal) -> None:
        self._engine = engine
        self._who = who
        self._fully = sees_redacted(who)
        self._scope = Scope(engine, who)

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._engine, name)
        if not iscoroutinefunction(found):
            return found

        async def seen(*arguments: Any, **named: Any) -> Any:
            answer = await found(*arguments, **named)
            return await self._update(answer) if isinstance(answer, Update) else clean(answer, fully=self._fully)

        return seen

    async def _update(self, update: Update, asked: str | None = None) -> Update:
        """An update as it may be seen.

        Raises:
            RunNotFoundError: its run is not there for this principal.
        """
        if self._who.workflows is None:
            seen: Update = clean(update, fully=self._fully)
            return seen
        run = update.read()
        if not self._who.sees(run.workflow):
            raise RunNotFoundError(asked or run.id)
        return clean_update(update, await self._scope.run(run), fully=self._fully)

    # ------------------------------------------------------------------ one run

    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        """As of the engine.

        Raises:
            RunNotFoundError: there is none, or none for this principal.
        """
        check_id(run_id)
        try:
            update = await self._engine.get(run_id)
        except AmbiguousRunIdError:
            if self._who.workflows is not None:
                raise RunNotFoundError(run_id) from None  # the error would name runs that are not there for them
            raise
        seen = await self._update(update, run_id)
        if listener is not None and not self._fully:  # who may only look waits for nothing, and gets nothing uncleaned
            seen = await self._update(await self._engine.get(update.run_id, listener))
        return seen

    async def find_request(self, request_id: str) -> Request:
        """As of the engine.

        Raises:
            RequestNotFoundError: there is none, or none for this principal.
        """
        check_id(request_id, "request id")
        try:
            request = await self._engine.find_request(request_id)
        except AmbiguousRunIdError:
            if self._who.workflows is None:
                raise
        else:
            if self._who.sees(request.workflow):
                seen: Request = clean(request, fully=self._fully)
                return seen
        raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)

    def recent_logs(self, run_id: str) -> list[str]:
        """As of the engine."""
        lines = self._scope.without_child_errors(self._engine.recent_logs(run_id))
        return [redact_text(line, fully=self._fully) for line in lines]

    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        """As of the engine."""
        lines = self._scope.without_child_errors(await self._engine.logs(run_id, after, limit))
        return [clean(line, fully=self._fully) for line in lines]

    async def steps(self, run_id: str) -> list[StepRecord]:
        """As of the engine."""
        return [clean(self._scope.step(step), fully=self._fully) for step in await self._engine.steps(run_id)]

    async def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        """As of the engine."""
        workflow = await self._workflow_of(run_id)
        async for event in self._engine.events(run_id, after):
            yield clean_event(await self._scope.event(event), fully=self._fully, workflow=workflow)

    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        """As of the engine."""
        workflow = await self._workflow_of(run_id)
        events = await self._engine.read_events(run_id, after, limit)
        return [clean_event(await self._scope.event(event), fully=self._fully, workflow=workflow) for event in events]

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        """As of the engine."""
        heads = await self._engine.read_heads(run_id, after, limit)
        if self._who.workflows is not None:
            heads = [await self._scope.head(head) for head in heads]
        # There may be thousands, which have few names, and most of them tell no more than when they began.
        names = {name: redact_text(name, fully=self._fully) for name in {head.name for head in heads} if name}
        seen = []
        for head in heads:
            name = names.get(head.name or "")
            data = redact(head.data, fully=self._fully) if head.data.keys() - {"startedAt"} else head.data
            is_same = name is head.name and data is head.data
            seen.append(head if is_same else head._replace(name=name, data=data))
        return seen

    async def parts(self, run_id: str) -> AsyncIterator[Part]:
        """As of the engine. Texts that a step sends one after the other are cleaned as one text."""
        texts: dict[str, PieceRedactor] = {}
        async with aclosing(cast("AsyncGenerator[Part]", self._engine.parts(run_id))) as parts:
            async for part in parts:
                seen = clean_model(part, fully=self._fully)
                if part.ended:
                    texts.pop(part.key, None)
                elif isinstance(part.data, str):
                    text = texts.setdefault(part.key, PieceRedactor(fully=self._fully)).add(part.data)
                    seen = seen.model_copy(update={"data": text})
                yield seen

    async def whole(self, holder: Holder) -> Holder:
        """As of the engine. The whole value is redacted as a small one is."""
        if not whole_bytes(holder):
            return holder
        found = await self._engine.whole(holder)
        if isinstance(found, Event):
            workflow = None
            with suppress(RunNotFoundError):  # deleted meanwhile: without the schema, all of a result is redacted
                workflow = await self._workflow_of(found.run_id)
            return await asyncio.to_thread(clean_event, found, fully=self._fully, workflow=workflow)
        seen: Holder = await asyncio.to_thread(clean, found, fully=self._fully)
        return seen

    async def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        """As of the engine, and as everywhere: a result is exact, in what steps and people gave tokens are blacked out.

        Raises:
            NotPermittedError: a viewer asks for anything but a result of up to 1 MiB, which its schema can redact.
        """
        update = await self.get(run_id)
        if self._who.workflows is not None and await self._is_of_hidden_child(update.run_id, digest):
            raise ValueNotFoundError(run_id, digest)
        result = None if update.result is None else found_in(update.result)
        is_result = result is not None and result[0] == digest
        if self._fully:
            if result is None or not is_result or result[1] > WHOLE_BYTES:
                advice = "viewers can download only results up to 1 MiB; use the role operator, approver or admin"
                raise NotPermittedError(self._who.name, "download this value", advice)
            data = b"".join([part async for part in self._engine.read_value(update.run_id, digest)])
            yield await asyncio.to_thread(clean_result, data, update.read().workflow)
            return
        if not is_result and await self._has_token(update.run_id, digest):
            data = b"".join([part async for part in self._engine.read_value(update.run_id, digest)])
            try:
                yield await asyncio.to_thread(redact_json, data, fully=False)
            except ValueError:  # not JSON but a file, which has a route of its own
                raise ValueNotFoundError(update.run_id, digest) from None
            return
        async for part in self._engine.read_value(update.run_id, digest):
            yield part

    async def _is_of_hidden_child(self, run_id: str, digest: str) -> bool:
        """Whether a run has a large value only as the result of a child in another workflow."""
        uses = await self._engine.readers.ask(lambda reading: events_with_value(reading, run_id, digest))
        return bool(uses) and all(kind == "child.completed" and not self._who.sees(name) for kind, name in uses)

    async def read_file(self, request_id: str, digest: str) -> bytes:
        """As of the engine; see `file_of`."""
        return await self.file_of(await self.find_request(request_id), digest)

    async def file_of(self, request: Request, digest: str) -> bytes:
        """The content of a file of a request that `find_request` has returned.

        Raises:
            NotPermittedError: a viewer asks. Secrets in a file cannot be blacked out.
        """
        if self._fully:
            raise NotPermittedError(self._who.name, "open files", "use the role operator, approver or admin")
        return await read_file(self._engine, request, digest)

    async def _has_token(self, run_id: str, digest: str) -> bool:
        before = ""
        async for part in self._engine.read_value(run_id, digest):
            text = before + part.decode("utf-8", "replace")
            if await asyncio.to_thread(has_token, text):
                return True
            before = text[-_TOKEN_CHARACTERS:]
        return False

    async def _workflow_of(self, run_id: str | None) -> str | None:
        if run_id is None or not self._fully:
            return None
        return (await self._engine.get(run_id)).read().workflow

    # -------------------------------------------------------------------- lists

    def workflows(self) -> list[WorkflowInfo]:
        """As of the engine."""
        return [info for info in self._engine.workflows() if self._who.sees(info.name)]

    async def workers(self) -> list[WorkerInfo]:
        """As of the engine; for a limited principal, those that have one of its workflows, with its runs only."""
        workers, sees = await self._engine.workers(), self._who.sees
        if self._who.workflows is None:
            return workers
        runs = await self._engine.readers.ask(lambda reading: count_owned(reading, sees))
        names = ("workflows", "child_workflows")
        limited = (
            one.model_copy(update={name: tuple(filter(sees, getattr(one, name))) for name in names}) for one in workers
        )
        return [
            one.model_copy(update={"runs": runs[one.id]}) for one in limited if one.workflows or one.child_workflows
        ]

    async def schedules(self) -> list[ScheduleInfo]:
        """As of the engine."""
        there = [one for one in await self._engine.schedules() if self._who.sees(one.workflow)]
        return [clean(one, fully=self._fully) for one in there]

    async def statistics(self) -> Statistics:
        """As of the engine."""
        if self._who.workflows is None:
            return await self._engine.statistics()
        now = self._engine.clock.now()
        return await self._engine.readers.ask(lambda reading: count(reading, now, self._who.workflows))

    async def failures(self, filter: Filter, columns: int) -> Failures:
        """As of the engine. Its messages have no secrets."""
        return self._scope.without_child_errors(await self._engine.failures(self._counted(filter), columns))

    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        """As of the engine."""
        return await self._engine.histogram(self._counted(filter), columns)

    def _counted(self, filter: Filter) -> Filter:
        """The filter for what this principal counts.

        Raises:
            NotPermittedError: it names another workflow. InvalidOptionError: it has a secret.
        """
        if filter.workflow is not None and not self._who.sees(filter.workflow):
            self._who.check_unlimited("count the runs of this workflow")
        if filter.labels and redact(filter.labels, fully=self._fully) is not filter.labels:
            raise InvalidOptionError("label", "is a secret, and cannot be used to count runs")
        return self._limited(filter)

    def _limited(self, filter: Filter) -> Filter:
        only = self._who.workflows
        if only is None or filter.workflow in only:
            return filter
        if filter.workflow is None and len(only) == 1:  # an index has the runs of one workflow in order
            return replace(filter, workflow=next(iter(only)))
        return replace(filter, workflows=only)

    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        """As of the engine; a page may have fewer items than `limit` before the end."""
        if filter.workflow is not None and not self._who.sees(filter.workflow):
            return Page(items=())
        chosen = self._limited(filter)

        async def shown(run: RunSnapshot) -> RunSnapshot | None:
            seen = clean_model(await self._scope.run(run), fully=self._fully)
            # Found by what is blacked out, it is left out: else a secret could be guessed, and letter by letter.
            return seen if seen is run or _fits(seen, filter) else None

        return await _page(cursor, lambda at: self._engine.list_runs(chosen, limit, at), shown)

    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        """As of the engine; of those for this principal, what the roles let them answer. Otherwise as `list_runs`."""
        chosen = replace(filter, strict=self._who.strict, workflows=self._who.workflows)
        is_own = filter.person is not None and identity(filter.person) == identity(self._who.name)

        async def shown(request: Request) -> Request | None:
            is_theirs = not is_own or self._who.may(right_to_answer(request.kind))
            return clean_request(request, fully=self._fully) if is_theirs else None

        return await _page(cursor, lambda at: self._engine.requests(chosen, limit, at), shown)


async def _page(
    cursor: str | None, read: Callable[[str | None], Awaitable[Page[T]]], shown: Callable[[T], Awaitable[T | None]]
) -> Page[T]:
    """The next page of which something is shown."""
    for _ in range(_PAGES_AT_ONCE):
        page = await read(cursor)
        items = [seen for item in page.items if (seen := await shown(item)) is not None]
        cursor = page.next_cursor
        if items or cursor is None:
            return Page(items=tuple(items), next_cursor=cursor)
    return Page(items=(), next_cursor=cursor)


def _fits(run: RunSnapshot, filter: Filter) -> bool:
    """Whether a run fits the labels and the text of a filter as it is seen."""
    parts = [run.id, run.title, run.workflow, in_words(run.workflow), run.progress.message or ""]
    parts += [*run.labels, *run.labels.values()]
    if run.error is not None:
        parts += [run.error.type, run.error.message]
    has_labels = all(run.labels.get(name) == value for name, value in (filter.labels or {}).items())
    return has_labels and any((filter.text or "").lower() in part.lower() for part in parts)
