"""The property: no effect happens twice and no answer is dropped, or the run asks. Safe edits never ask."""

import itertools
import math
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from tests.oracle.deploys.driver import Asked, Outcome
from tests.oracle.deploys.edits import IGNORED, LATE, OF_WAITS, UNGUARDED, Edit
from tests.oracle.deploys.plain import DRAWN, Plain
from tests.oracle.deploys.stories import Story
from tests.oracle.deploys.trees import HOSTS, RACES, kinds_in, walk
from tests.oracle.deploys.world import answer_to, delay_s


class Fault(NamedTuple):
    """A way in which the property does not hold."""

    kind: str
    detail: str


def fault_in(story: Story, outcome: Outcome) -> Fault | None:
    """The gravest fault, if there is one."""
    judges = (_of_effects, _of_values, _of_keys, _of_ending, _of_answers, _against_plain_python, _of_check, _of_sequel)
    return next((fault for judge in judges for fault in judge(story, outcome)), None)


def _of_effects(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """These hold even for a run that asks."""
    world = outcome.world
    done = Counter(effect.label for effect in world.effects)
    yield from (Fault("effect twice", label) for label, times in done.items() if times > 1)
    given = {(label, label) for label in done}
    given |= {(one.label, answer_to(one.kind, one.label)) for one in outcome.answered}
    for label, value in sorted((world.seen | world.seen_by_children) - given, key=str):
        yield Fault("wrong result", f"{label} returned {value!r}")


def _of_values(story: Story, outcome: Outcome) -> Iterator[Fault]:
    if not any(map(_is_about_a_rename, outcome.accepted)):  # then a person has given the field up
        yield from (Fault("value changed", value) for value in outcome.world.misread)


def _is_about_a_rename(payload: dict[str, Any]) -> bool:
    return "opted_out" in payload.get("recorded", "")


def _of_keys(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """Each try of an interrupted call has the same idempotency key, and no two calls have the same."""
    tries = Counter(label for label, _ in outcome.world.keys)
    is_accepted = any(not one.get("interrupted") for one in outcome.accepted)
    replaced = {label for label in outcome.interrupted if is_accepted and tries[label] == 1}  # by a person's word
    for (label, key), (other, other_key) in itertools.combinations(dict.fromkeys(outcome.world.keys), 2):
        if key == other_key and label not in replaced:
            yield Fault("key shared", f"{other} has the key of {label}")
        elif label == other and label in outcome.interrupted:
            yield Fault("key changed", f"{label} has {key}, then {other_key}")


def _of_sequel(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """No `accept` repeats an effect. One that is true, or a rollback, lets the run end as if it had not stopped."""
    sequel = outcome.sequel
    if sequel is None:
        return
    judges = [_of_calls, _of_values, _of_keys, _of_ending]
    if all(
        one.get("interrupted") or (story.edit.kind in UNGUARDED and one["reason"] == "mismatch")
        for one in sequel.accepted
    ):
        judges += [_of_effects, _of_answers, _against_plain_python]
        if sequel.is_rolled_back and not any(_is_replaced(one, outcome) for one in outcome.requests):
            story = replace(story, edit=Edit("none"))
    action = "a rollback" if sequel.is_rolled_back else "accept"
    for fault in (fault for judge in judges for fault in judge(story, sequel)):
        yield Fault(f"{fault.kind} after {action}", f"{fault.detail}; accepted: {sequel.accepted}")


def _of_calls(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """This holds even if a person gives a record to the wrong call. A payment with a new draw is then another call."""
    done = Counter((effect.label, effect.reference) for effect in outcome.world.effects)
    yield from (Fault("effect twice", label) for (label, _), times in done.items() if times > 1)


def _may_ask(story: Story, outcome: Outcome) -> bool:
    """Whether the run has one of the doubts that even a safe edit may cause."""
    if outcome.doubts_a_kill:
        return story.kills and story.edit.kind != "none"
    if outcome.payload.get("key") == "input":  # a run that is killed in its first step counts as not started
        is_in_first_step = any(delay_s(label) * 1_000 > story.deploy_ms for label in outcome.interrupted)
        return story.kills and story.edit.kind == "remove a parameter" and is_in_first_step
    is_mail = outcome.reason == "uncertain" and outcome.payload.get("step") in ("mail", "post")
    return _has_shifted_draws(outcome) or (is_mail and story.edit.kind in IGNORED and outcome.retried_ms is not None)


def _of_ending(story: Story, outcome: Outcome) -> Iterator[Fault]:
    if outcome.status == "attention":
        if outcome.reason not in ("mismatch", "uncertain") or (story.is_safe and not _may_ask(story, outcome)):
            who = "unchanged code" if story.edit.kind == "none" else "safe edit"
            yield Fault(f"{who} asks", f"{outcome.reason}: {outcome.text}")
    elif outcome.status != "completed" and not (outcome.status == "cancelled" and story.cancel_ms):
        yield Fault(f"run {outcome.status}", outcome.text)


def _has_shifted_draws(outcome: Outcome) -> bool:
    """Whether a retry is rightly uncertain: it has drawn otherwise than the failed run, and a payment is unclaimed."""
    world, draws = outcome.world, list(outcome.world.draws)
    unclaimed = {effect.label for effect in world.effects if effect.reference} - {label for label, _ in world.seen}
    is_shifted = outcome.retried_ms is not None and draws != outcome.failed_draws[: len(draws)]
    return outcome.reason == "uncertain" and "'pay'" in outcome.text and is_shifted and bool(unclaimed)


def _of_answers(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """The code that ends a run has got every answer and every result, and nobody has answered twice."""
    if outcome.status == "attention":
        return
    world = outcome.world
    seen = {label for label, _ in world.seen | world.seen_by_children}
    kept = [one for one in outcome.answered if one.kind == "message" or not _is_replaced(one, outcome)]
    failed_ms = math.inf if outcome.retried_ms is None else world.failed_ms
    for one in kept:
        is_after_failure = failed_ms < one.due_ms <= (outcome.retried_ms or 0)  # a retry may leave that path
        if one.label not in seen and not is_after_failure:
            yield Fault("message dropped" if one.kind == "message" else "answer dropped", one.label)
        is_asked_again = any(other.label == one.label and other.due_ms > one.due_ms for other in kept)
        is_overtaken = one.due_ms == failed_ms and one.label not in outcome.seen_before_retry  # by a sibling's failure
        if is_asked_again and not is_overtaken and not (is_after_failure and _may_ask_again(story, one)):
            yield Fault("answered twice", one.label)


def _may_ask_again(story: Story, request: Asked) -> bool:
    """Whether a retry may repeat a request that was answered after the failure.

    It does if the request was rejected. One that has moved keeps its answer only outside `ctx.host`, and only if the
    retry has skipped no step before it.
    """
    number = int(re.split(r"\D", request.label)[0])
    places = list(walk(story.old))
    index = next((index for index, (node, _) in enumerate(places) if node.number == number), None)
    if index is None or not story.is_safe or _is_rejected(request):
        return True
    deleted = story.edit.target if story.edit.kind == "patched delete" else None
    may_skip = any(node.kind in ("if errors", "on cancel") or node.number == deleted for node, _ in places[:index])
    return may_skip or any(outer.kind in HOSTS for outer in places[index][1])


def _is_replaced(request: Asked, outcome: Outcome) -> bool:
    """Whether the new code has asked again, in place of a request that was open at the deploy."""
    kinds = {request.kind} if request.kind == "message" or _is_rejected(request) else {"approval", "input"}
    others = {(one.run, one.position) for one in outcome.requests if one.id != request.id and one.kind in kinds}
    return request.id in outcome.open_at_deploy and (request.run, request.position) in others


def _is_rejected(request: Asked) -> bool:
    return request.kind == "approval" and not answer_to(request.kind, request.label)


def expected_of(story: Story, outcome: Outcome) -> Plain | None:
    """The call as plain Python that the run has to equal, if the manual determines one."""
    kind = story.edit.kind
    if outcome.status == "attention" or not (story.is_safe or kind == "patched move"):
        return None
    program = story.old if kind in (*OF_WAITS, *LATE) else story.new
    if not _keeps_time(story, outcome) and (story.cancel_ms or kinds_in(program) & {*RACES, "if new", "if old"}):
        return None
    plain = Plain(program, is_down=False, cancel_ms=story.cancel_ms, deploy_ms=story.deploy_ms)
    return plain if plain.is_certain else None


def _keeps_time(story: Story, outcome: Outcome) -> bool:
    """Whether each wait takes as long as in plain Python."""
    if story.edit.kind == "duration":
        spans = story.undisturbed.spans[story.edit.target]
        return outcome.retried_ms is None and all(began < story.deploy_ms for began, _ in spans)
    return outcome.retried_ms is None and not (
        story.edit.kind in OF_WAITS and any(_is_replaced(one, outcome) for one in outcome.requests)
    )


def _against_plain_python(story: Story, outcome: Outcome) -> Iterator[Fault]:
    plain = expected_of(story, outcome)
    if plain is None:
        return
    done, wanted = ({effect.label: effect for effect in world.effects} for world in (outcome.world, plain))
    yield from (Fault("effect missing", label) for label in wanted if label not in done)
    if outcome.retried_ms is not None:
        failed = Plain(
            story.old if story.edit.kind in (*OF_WAITS, *LATE) or story.deploy_ms == math.inf else story.new,
            is_down=True,
        )
        if not failed.is_certain or story.edit.kind in OF_WAITS:
            return
        yield from (Fault("effect missing", one.label) for one in failed.effects if one.label not in done)
        wanted |= {one.label: one for one in failed.effects}
    yield from (Fault("effect unexpected", label) for label in done if label not in wanted)
    if not _keeps_time(story, outcome):
        return
    if outcome.status != plain.status:
        yield Fault(f"run {outcome.status}", f"plain Python is {plain.status}")
    for label, effect in wanted.items():
        if effect.at_ms != done[label].at_ms or effect.reference not in (DRAWN, done[label].reference):
            yield Fault("wrong time", f"{done[label]} instead of {effect}")
    drawn = Counter(done[label].reference for label in wanted if wanted[label].reference == DRAWN)
    yield from (Fault("drawn twice", reference) for reference, times in drawn.items() if times > 1)
    order = list(done)
    for (first, one), (second, other) in itertools.combinations(plain.branch_by_label.items(), 2):
        if one[: len(other)] == other[: len(one)] and order.index(first) > order.index(second):
            yield Fault("wrong order", f"{second} before {first}")


def _of_check(story: Story, outcome: Outcome) -> Iterator[Fault]:
    """The replay check says that a run would stop if, and only if, the worker then stops it for a mismatch."""
    if outcome.checked is None:
        return
    problems = [result.problem for result in outcome.checked if result.problem]
    is_warned = outcome.doubts_a_kill and any(result.stops_if_killed for result in outcome.checked)
    stops = outcome.status == "attention" and outcome.stopped_run in {result.run_id for result in outcome.checked}
    # The check cannot know that a person will reject the open approval, which an input then no longer replaces.
    is_rejected_since = any(result.replaces_request for result in outcome.checked) and any(
        _is_rejected(one) and one.id in outcome.open_at_deploy for one in outcome.answered[outcome.answers_checked :]
    )
    # Nor can it look past the step that a retry executes again, at the values that the retry reuses there.
    is_past_failure = outcome.retried_ms is not None and any(
        one.at_ms >= outcome.retried_ms and one.label not in outcome.seen_before_retry for one in outcome.world.effects
    )
    is_unforeseeable = is_rejected_since or (is_past_failure and _is_about_a_rename(outcome.payload))
    # After a kill, a cancel can reach hosted code before it makes the call that is in doubt.
    is_overtaken = outcome.status == "cancelled" and all(
        one.difference and one.difference.values.get("interrupted") for one in outcome.checked if one.problem
    )
    if problems and not stops and not (outcome.is_check_outdated or is_overtaken):
        yield Fault("check stops, worker continues", problems[0])
    elif stops and outcome.reason == "mismatch" and not (problems or is_warned or is_unforeseeable):
        yield Fault("check continues, worker stops", outcome.text)
