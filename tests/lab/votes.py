"""One person, one vote: over the library, the terminal, the HTTP API, the console and links at the same time.

People open a request on several ways, press later, and press again when they hear nothing; several answers share a
commit, and some commits are lost. Meanwhile people leave groups, are disabled, go away, hand their answer on and fork
the run. The rules, the queries and the transactions are the real ones, on a database in memory. What each answer is
told follows `tests.lab.electorate`, and in the end the tables have each person and each approver once.
"""

import copy
import random
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import apsw

from osprotocol._engine.runs.retry_fork import NewRun, retry_or_fork
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.eligibility import VoterSlot
from osprotocol._lifecycle.rules import escalates_at
from osprotocol._lifecycle.state import RequestState
from osprotocol._sqlite.queries import QUERIES
from osprotocol._sqlite.transaction import LastIds, SqliteTransaction
from osprotocol._store.directory import voter_slot_in
from osprotocol._store.operations import FunctionOperation, Operation, run_operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import Acting
from osprotocol.errors import InvalidOptionError
from tests.lab.electorate import Answer, Person, Press, Question
from tests.lab.harness import Harness, Tally, Violation, main
from tests.lab.tables import opened
from tests.lifecycle.situations import start_command

START_US, SECOND = 1_700_000_000_000_000, 1_000_000
HOUR_S, WORKER = 3_600, 7
SPELLINGS = {
    "ann": ("ann", "Ann", " ANN "),
    "bo": ("bo", "BO", "\uff42o"),
    "cy": ("cy",),
    "dörte": ("dörte", "DO\u0308RTE"),
    "strauß": ("strauß", "STRAUSS"),
}
"""People, and how they write their names where nobody checks them."""
NAMES = {spelling: name for name, spellings in SPELLINGS.items() for spelling in spellings}
GROUPS = ("finance", "leads")
_TABLES = ("runs", "journal", "requests", "users", "replies", "audit", "audit_texts")
_STEPS = 40
_PAUSES_S = (1, 60, 1_800, 2 * HOUR_S)


class Channel(NamedTuple):
    """A way to answer.

    Attributes:
        signs_in: a server knows who it is.
        shows: the answer is for what was shown.
        has_key: an Idempotency-Key comes with it.
    """

    name: str
    signs_in: bool = False
    shows: bool = False
    has_key: bool = False


CHANNELS = (
    Channel("library"),
    Channel("terminal", shows=True),
    Channel("api", signs_in=True, has_key=True),
    Channel("console", signs_in=True, shows=True),
    Channel("link", signs_in=True, shows=True),
)


class Visit(NamedTuple):
    """Somebody has a request in front of them."""

    person: str
    channel: Channel
    number: int
    approved: bool
    revision: int | None
    digest: str
    value: int | None


class Act(NamedTuple):
    """Something to do in a transaction, and what has to come of it."""

    do: Callable[[Transaction], Any]
    judge: Callable[[Operation], None]


class History:
    """One request, the people who may answer it, and those who may not."""

    def __init__(self, number: int, connection: apsw.Connection, tally: Tally) -> None:
        self.chance, self.tally = random.Random(f"votes {number}"), tally
        self.connection, self.ids = connection, LastIds()
        self.now, self.run, self.request = START_US, 0, ""
        self.is_strict = self.chance.random() < 0.7
        self.question = self._draw()
        self.visits: list[Visit] = []
        self.keys, self.visited, self.counted = set[int](), 0, 0
        for table in _TABLES:
            connection.execute(f"DELETE FROM {table}")
        self.commit([Act(self._add_people, _expect_done)])
        self._begin()

    # ------------------------------------------------------------------ the question

    def _some(self, names: Iterable[str], most: int) -> frozenset[str]:
        known = sorted(names)
        return frozenset(self.chance.sample(known, self.chance.randrange(most + 1)))

    def _draw(self) -> Question:
        chance, everybody = self.chance, [*SPELLINGS, *(f"@{group}" for group in GROUPS)]
        people = {name: Person(set(self._some(GROUPS, 2))) for name in SPELLINGS}
        for name in sorted(self._some(SPELLINGS, 3)):
            people[name].deputy = chance.choice([one for one in SPELLINGS if one != name])
            people[name].back_at = START_US + chance.choice((1, 9)) * HOUR_S * SECOND
        approvers = self._some(everybody, 4)
        return Question(
            people=people,
            kind=chance.choice(("approval", "approval", "approval", "input")),
            approvers=approvers,
            later=self._some(everybody, 2) if approvers else frozenset(),
            later_at=START_US + HOUR_S * SECOND,
            not_by=self._some(SPELLINGS, 1),
            starters=frozenset((chance.choice(list(SPELLINGS)),)),
            four_eyes=chance.random() < 0.5,
            required=chance.choice((1, 1, 2, 3)),
            threshold=chance.choice((1, 2)),
            ends_at=START_US + 3 * HOUR_S * SECOND if chance.random() < 0.3 else None,
        )

    def _add_people(self, transaction: Transaction) -> None:
        for name, person in self.question.people.items():
            row = (name, _known_as(name), '["approver"]', encode(sorted(person.groups)), None, self.now)
            transaction.execute("add_user", *row)
            [(key, *_)] = transaction.rows("find_user", _known_as(name))
            transaction.execute("set_away", key, person.deputy, person.back_at)

    def _spelled(self, names: Iterable[str]) -> tuple[str, ...]:
        written = {name: self.chance.choice(spellings) for name, spellings in SPELLINGS.items()}
        return tuple(written.get(name, name.title()) for name in sorted(names))

    def _begin(self) -> None:
        """Start the run; its code asks at once."""
        policy = {"starters": self._spelled(self.question.starters)}

        def start(transaction: Transaction) -> None:
            self.run = transaction.apply(None, start_command(key=transaction.next_run_key(), policy=policy)).state.key
            self._ask(transaction)

        self.commit([Act(start, self._judge_asking)])

    def _ask(self, transaction: Transaction) -> None:
        """What the worker does: claim the run, ask, and give it back."""
        asked = self.question
        epoch = transaction.apply(self.run, c.Claim(WORKER)).state.epoch
        left_ms = None if asked.ends_at is None else (asked.ends_at - self.now) // 1_000
        command = c.OpenRequest(
            epoch, transaction.next_request_key(), asked.kind, "1", "Pay?", "0", shown_digest("Pay?", "0"),
            schema='{"type":"integer"}', timeout_ms=left_ms, approvers=self._spelled(asked.approvers),
            required=asked.required, threshold=asked.threshold, four_eyes=asked.four_eyes,
            not_by=self._spelled(asked.not_by), escalate_ms=(asked.later_at - self.now) // 1_000,
            escalate_to=self._spelled(asked.later),
        )  # fmt: skip
        self.request = transaction.apply(self.run, command).reply.id
        transaction.apply(self.run, c.Yield(epoch, transaction.state(self.run).event, release=True))

    def _judge_asking(self, operation: Operation) -> None:
        """Only a question that nobody could approve is refused."""
        if isinstance(operation.error, InvalidOptionError) and not self.question.can_be_approved:
            self.question.outcome = "never asked"
            self.tally.mark("a question that nobody could approve")
            return
        _expect_done(operation)
        if not self.question.can_be_approved:
            raise Violation("a question was asked that nobody can approve")

    # ------------------------------------------------------------------ commits

    def commit(self, acts: list[Act]) -> bool:
        """Do all of it in one transaction, or lose it; gives whether it is there."""
        is_lost = self.request != "" and self.chance.random() < 0.05
        before = copy.deepcopy((self.question, self.keys, self.counted)) if is_lost else None
        self.connection.execute("BEGIN IMMEDIATE")
        try:
            transaction = SqliteTransaction(self.connection, self.ids, {}, self.now)
            for act in acts:
                operation = FunctionOperation(act.do)
                run_operation(transaction, operation)
                act.judge(operation)
            if transaction.has_rows():
                transaction.write()
        except BaseException:
            self.connection.execute("ROLLBACK")
            raise
        if before is not None:
            self.tally.mark("a commit was lost")
            self.connection.execute("ROLLBACK")
            self.question, self.keys, self.counted = before
            return False
        self.connection.execute("COMMIT")
        transaction.committed()
        return True

    # ------------------------------------------------------------------ answers

    def look(self) -> None:
        """Somebody opens the request, over any channel; a server shows buttons to those who may answer."""
        chance, question = self.chance, self.question
        person, channel = chance.choice(list(SPELLINGS)), chance.choice(CHANNELS)
        if channel.signs_in and not question.people[person].is_active:
            return
        shown = self._stored()
        is_settled = (escalates_at(shown.rules) or self.now + 1) > self.now  # the page does not see to timers
        if channel.signs_in and question.is_open_at(self.now) and is_settled:
            seat = voter_slot_in(self._rows, self.request, person, self.now, strict=self.is_strict)
            if isinstance(seat, VoterSlot) != bool(question.seats(person, self.now, is_strict=self.is_strict)):
                raise Violation(f"the page says {seat} to {person}: {question}")
        self.visited += 1
        approved = chance.random() < 0.7
        is_change = question.kind == "approval" and approved and chance.random() < 0.05
        revision, value = shown.revision if channel.shows else None, self.visited if is_change else None
        self.visits.append(Visit(person, channel, self.visited, approved, revision, shown.digest, value))

    def _rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        return self.connection.execute(QUERIES[query], arguments).fetchall()

    def _stored(self) -> RequestState:
        return RequestState._make(self._rows("request_by_id", self.request)[0])

    def press(self, visit: Visit) -> Act:
        """Somebody answers what they have in front of them."""
        question, channel = self.question, visit.channel
        by = visit.person if channel.signs_in else self.chance.choice(SPELLINGS[visit.person])
        seen = None if visit.revision is None else f"{visit.revision}:{visit.digest}"
        request_id = None if channel.name == "library" else self.request
        key = f"key {visit.number}" if channel.has_key else None
        who = Acting(by, channel.name, key, "digest", answers=True, strict=self.is_strict) if channel.signs_in else None
        command: c.Command = c.Respond(by, "1", request_id, seen)
        if question.kind == "approval":
            value = None if visit.value is None else str(visit.value)
            command = c.Vote(by, visit.approved, request_id, seen=seen, value=value)

        def judge(operation: Operation) -> None:
            self._judge_answer(visit, operation, is_named=request_id is not None, is_strict=bool(who and who.strict))

        return Act(lambda transaction: transaction.apply(self.run, command, actor=who), judge)

    def _judge_answer(self, visit: Visit, operation: Operation, *, is_named: bool, is_strict: bool) -> None:
        question, is_known = self.question, visit.number in self.keys
        press = Press(visit.person, visit.approved, visit.revision, visit.value, is_named, is_strict, is_known)
        owners, is_again = question.expect(press, self.now), question.is_said_again(press, self.now)
        error = operation.error or operation.result.error
        if question.outcome == "open" and not question.is_open_at(self.now):
            question.outcome = "expired"
        if error is not None or is_again:
            if owners or (error is not None) is is_again:
                raise Violation(f"{press} is told {error!r}: {question}")
            self.tally.mark("said again" if is_again else f"refused: {type(error).__name__}")
            return
        given = decode(operation.result.reply.responses)[-1]
        answer = Answer(NAMES[given["by"]], NAMES[given.get("onBehalfOf", given["by"])], visit.approved)
        if answer.by != visit.person or answer.owner not in owners:
            raise Violation(f"{press} counts as {answer}, not for one of {owners}: {question}")
        question.take(answer, visit.value)
        if operation.result.reply.status != question.outcome:
            raise Violation(f"{operation.result.reply.status} after {answer}: {question}")
        self.counted += 1
        if visit.channel.has_key:
            self.keys.add(visit.number)
        self.tally.count(f"answers: {visit.channel.name}")
        if answer.owner != answer.by:
            self.tally.mark("in another's place")
        if question.later and self.now >= question.later_at:
            self.tally.mark("after an escalation")

    # ------------------------------------------------------------------ what else people do

    def hand_on(self) -> Act:
        """Somebody asks another person to answer for them."""
        question = self.question
        person, other = self.chance.sample(list(SPELLINGS), 2)

        def judge(operation: Operation) -> None:
            error = operation.error or operation.result.error
            seats = question.seats(person, self.now, is_strict=False) if question.is_open_at(self.now) else set()
            if question.outcome == "open" and not question.is_open_at(self.now):
                question.outcome = "expired"
            can_use = other not in question.excluded and all(other != one.by for one in question.answers)
            if error is None:
                if seats != {person} or not question.approvers or not can_use:
                    raise Violation(f"{person} handed an answer on to {other}: {question}")
                question.handed[person] = other
                self.tally.mark("an answer was handed on")

        command = c.Delegate(self.chance.choice(SPELLINGS[person]), other, self.request)
        return Act(lambda transaction: transaction.apply(self.run, command), judge)

    def manage(self) -> Act:
        """An admin changes a person, or the person goes away."""
        chance = self.chance
        name = chance.choice(list(SPELLINGS))
        person = self.question.people[name]
        what = chance.choice(("groups", "disabled", "away"))
        groups, is_active = set(self._some(GROUPS, 2)), not person.is_active
        deputy = chance.choice([one for one in SPELLINGS if one != name])
        back_at = self.now + chance.choice((0, HOUR_S, 9 * HOUR_S)) * SECOND

        def change(transaction: Transaction) -> None:
            [(key, *_)] = transaction.rows("find_user", _known_as(name))
            if what == "groups":
                transaction.execute("set_groups", key, encode(sorted(groups)))
            elif what == "disabled":
                transaction.execute("set_disabled", key, None if is_active else self.now)
            else:
                transaction.execute("set_away", key, deputy, back_at)

        def judge(operation: Operation) -> None:
            _expect_done(operation)
            now = self.question.people[name]
            if what == "groups":
                now.groups = groups
            elif what == "disabled":
                now.is_active = is_active
            else:
                now.deputy, now.back_at = deputy, back_at

        return Act(change, judge)

    def _ask_again(self) -> Act:
        """The type of the code does not take the answer."""

        def refuse(transaction: Transaction) -> None:
            epoch = transaction.apply(self.run, c.Claim(WORKER)).state.epoch
            transaction.apply(self.run, c.RejectAnswer(epoch, self.request, "too much"))
            transaction.apply(self.run, c.Yield(epoch, transaction.state(self.run).event, release=True))

        def judge(operation: Operation) -> None:
            _expect_done(operation)
            self.question.ask_again()
            self.tally.mark("asked again")

        return Act(refuse, judge)

    def _fork(self) -> Act:
        """Somebody makes another run of it, whose code asks the same."""
        person = self.chance.choice(list(SPELLINGS))
        new = NewRun("run2", "fork", None, again=False, by=self.chance.choice(SPELLINGS[person]), actor=None)
        question = self.question
        question.starters |= {person}
        question.answers, question.handed, question.revision, question.value = [], {}, 1, 0
        question.outcome = "open"
        if question.ends_at is not None:
            question.ends_at = self.now + HOUR_S * SECOND
        question.later_at = self.now + HOUR_S * SECOND // 2

        source = self.run

        def fork(transaction: Transaction) -> None:
            self.run = retry_or_fork(transaction, source, new).key
            self._ask(transaction)

        self.tally.mark("forked")
        return Act(fork, self._judge_asking)

    # ------------------------------------------------------------------ the story

    def play(self) -> None:
        """Everything at random."""
        chance, is_again, is_forked = self.chance, False, False
        for _ in range(_STEPS):
            if self.question.outcome == "never asked":
                return
            turn = chance.random()
            if turn < 0.45:
                self.look()
            elif turn < 0.85:
                self._press_some()
            elif turn < 0.9:
                self.now += chance.choice(_PAUSES_S) * SECOND
            elif turn < 0.92:
                self.commit([Act(lambda transaction: transaction.apply(self.run, c.TimerDue()), self._judge_timer)])
            elif self.question.outcome in ("approved", "answered") and not is_again:
                is_again = self.commit([self._ask_again()])
            elif self.question.outcome != "open" and not is_forked:
                self.judge()
                is_forked, self.visits, self.counted = True, [], 0
                fork = self._fork()
                while not self.commit([fork]):
                    pass
        if self.question.outcome != "never asked":
            self.judge()

    def _press_some(self) -> None:
        """Several answers in one commit, and what else happens then."""
        chance = self.chance
        pressing = chance.sample(self.visits, min(len(self.visits), chance.choice((1, 1, 2, 3))))
        acts = [self.press(visit) for visit in pressing]
        for what in (self.hand_on, self.manage):
            if chance.random() < 0.2:
                acts.insert(chance.randrange(len(acts) + 1), what())
        if len({visit.person for visit in pressing}) < len(pressing):
            self.tally.mark("one person on several ways in one commit")
        if self.commit(acts):
            # Whoever is not told presses again.
            told = {visit.number for visit in pressing if chance.random() < 0.8}
            self.visits = [visit for visit in self.visits if visit.number not in told]

    def _judge_timer(self, operation: Operation) -> None:
        _expect_done(operation)
        if self.question.outcome == "open" and not self.question.is_open_at(self.now):
            self.question.outcome = "expired"

    def judge(self) -> None:
        """Whatever was told: in the tables is each person once, and each approver once."""
        question, stored = self.question, self._stored()
        given = [(NAMES[one["by"]], NAMES[one.get("onBehalfOf", one["by"])]) for one in decode(stored.responses)]
        for people in zip(*given, strict=True):
            if len({*people}) < len(people) or question.excluded & {*people}:
                raise Violation(f"somebody voted twice, or who may not: {given}, {question}")
        if stored.status != question.outcome:
            raise Violation(f"it is {stored.status}, not {question.outcome}")
        run_id = self.request.rpartition("-")[0]
        told = "SELECT count(*) FROM audit WHERE run = ? AND action IN ('request.vote', 'request.respond')"
        if (recorded := self.connection.execute(told, (run_id,)).get) != self.counted:
            raise Violation(f"{recorded} answers are in the audit log, and {self.counted} counted")
        if len(given) > 1:
            self.tally.mark("several people decided")


def _known_as(name: str) -> str:
    return name.casefold()


def _expect_done(operation: Operation) -> None:
    if operation.error is not None:
        raise operation.error


_connection: apsw.Connection | None = None


def prepare(tally: Tally) -> None:
    """Make the tables once for all cases."""
    global _connection
    _connection = opened()


def case(number: int, tally: Tally) -> None:
    """One history."""
    assert _connection is not None
    History(number, _connection, tally).play()


HARNESS = Harness(
    name="votes",
    title="one person has one vote, over every channel at the same time",
    case=case,
    full=20_000,
    share=5_000,
    small=100,
    prepare=prepare,
    quotas={
        "one person on several ways in one commit": 10_000,
        "in another's place": 1_000,
        "after an escalation": 1_000,
        "an answer was handed on": 1_000,
        "a commit was lost": 5_000,
        "said again": 10_000,
        "asked again": 3_000,
        "forked": 3_000,
        "several people decided": 2_000,
        "refused: DuplicateRequestError": 20,
    },
    small_marks=("one person on several ways in one commit", "in another's place", "after an escalation", "forked"),
)

if __name__ == "__main__":
    main(HARNESS)
