"""A program with an edit and with the times of its deploy and its cancel; how one is generated, and made smaller."""

import difflib
import math
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from random import Random

from tests.oracle.deploys.edits import AFFECTED, ARBITRARY, LATE, OF_DEFINITIONS, OF_WAITS, PATCHED, UNGUARDED, Edit
from tests.oracle.deploys.plain import Plain
from tests.oracle.deploys.source import source_of
from tests.oracle.deploys.trees import HOSTS, WITH_VALUES, Block, Grower, is_valid, kinds_in, rewritten, unwrapped, walk

_EDITS = (*ARBITRARY * 6, *("wrap", "delete") * 3, *PATCHED * 3, *OF_WAITS, *OF_WAITS, *OF_DEFINITIONS)
_EDITS += (*LATE * 3, *AFFECTED, *AFFECTED, *UNGUARDED, "pass by keyword")
_MOST_STATEMENTS = 18
_plain = lru_cache(maxsize=8)(Plain)


@dataclass(frozen=True)
class Story:
    """What happens to one run. If the outage makes it fail, it is retried with the new code.

    Attributes:
        deploy: how many waits end before the deploy. If the run fails earlier, the deploy comes before its retry.
        cancel: how many waits end before the run is cancelled.
        parks: the run leaves memory at every wait.
        is_late: the next answer arrives before the new worker does.
        kills: the deploy kills the old worker. Otherwise it stops it cleanly, with no time for running steps.
    """

    old: Block
    edit: Edit
    deploy: int = 0
    cancel: int | None = None
    parks: bool = False
    is_late: bool = False
    kills: bool = False

    @cached_property
    def new(self) -> Block | None:
        return self.edit.tree(self.old)

    @cached_property
    def sources(self) -> tuple[str, str]:
        return source_of(self.old), self.edit.text(source_of(self.new, earlier=self.old))

    @cached_property
    def cancel_ms(self) -> int | None:
        moments = [] if self.cancel is None else _plain(self.old, is_down=True, cancel_ms=None).moments[self.cancel :]
        return moments[0] - 500 if moments else None

    @cached_property
    def undisturbed(self) -> Plain:
        """What the old code does without a deploy."""
        return _plain(self.old, is_down=True, cancel_ms=self.cancel_ms)

    @cached_property
    def deploy_ms(self) -> float:
        """A millisecond before a wait ends, or a second before the cancel that comes in its place."""
        moments = sorted([*self.undisturbed.moments, *([self.cancel_ms - 999] if self.cancel_ms else [])])
        return moments[self.deploy] - 1 if self.deploy < len(moments) else math.inf

    @property
    def is_possible(self) -> bool:
        """Whether both programs are valid, and the edit changes the code under a waiting or failed run."""
        if self.new is None or not (is_valid(self.old) and is_valid(self.new)):
            return False
        if self.edit.kind == "change an argument" and "outage" in kinds_in(self.old):
            return False  # past the failure, a retry rightly takes other arguments for another call
        if self._hides_a_killed_step or self._has_late_patch_that_a_failure_skipped:
            return False  # documented limits: no record shows which way the run went, so the patch is false
        has_run = self.deploy_ms < math.inf or self.undisturbed.status == "failed"
        return has_run and (self.edit.kind == "none" or len(set(self.sources)) == 2)

    @property
    def is_safe(self) -> bool:
        """Whether the manual promises that the run continues without a person."""
        edit = self.edit
        if edit.kind == "rename the workflow":  # in hosted code, a group is known by the names of its functions
            hosted = [node for node, around in walk(self.old) if any(outer.kind in HOSTS for outer in around)]
            groups = [node.number for node in hosted if node.kind in ("gather", "first")]
            return not any(self.has_begun(number) or not self.undisturbed.is_certain for number in groups)
        if edit.kind in UNGUARDED:
            affected = [node.number for node, _ in walk(self.old) if node.kind in AFFECTED[edit.kind]]
            return self.undisturbed.is_certain and not any(map(self.has_begun, affected))
        if edit.kind not in (*ARBITRARY, *OF_WAITS, "patched move") or edit.kind == "duration":
            return True
        if not self.undisturbed.is_certain:
            return False
        if edit.kind in OF_WAITS:
            return all(ended > self.deploy_ms for _, ended in self.undisturbed.spans[edit.target])
        return not (self.has_begun(edit.target) or self.has_begun(edit.other))

    def has_begun(self, number: int) -> bool:
        """Whether the run has reached a statement before the deploy."""
        return any(began < self.deploy_ms for began, _ in self.undisturbed.spans[number])

    @property
    def _hides_a_killed_step(self) -> bool:
        """Whether the new code reaches a patch in place of a killed step, and its old arm is not the killed code."""
        old = self.undisturbed
        slow = [span for node, _ in walk(self.old) if node.kind == "slow" for span in old.spans[node.number]]
        running = {began for began, ended in slow if began < self.deploy_ms < ended or not old.is_certain}
        if not (self.kills and running):
            return False
        if self.edit.kind in LATE:
            return any(began in running for began, _ in old.spans[self.edit.target])
        if self.edit.kind not in ARBITRARY or self.is_safe:
            return False
        new = _plain(self.new, is_down=True, cancel_ms=self.cancel_ms)
        patches = [node.number for node, _ in walk(self.new) if node.kind == "patched"]
        return any(began in running for number in patches for began, _ in new.spans[number])

    @property
    def _has_late_patch_that_a_failure_skipped(self) -> bool:
        """Whether only the retry reaches a late patch, while steps of the failed run are left over."""
        failed = self.undisturbed
        has_leftovers = any(failed.failed_ms <= one.at_ms < self.deploy_ms for one in failed.effects)
        if self.edit.kind not in LATE or not has_leftovers:
            return False
        spans = _plain(self.old, is_down=False, cancel_ms=None).spans[self.edit.target]
        return len(spans) > len(failed.spans[self.edit.target])

    def smaller(self) -> Iterator[Story]:
        """Stories that lack one thing of this one."""
        simpler = [{"edit": Edit("none")}, {"cancel": None}, {"parks": False}, {"is_late": False}, {"kills": False}]
        stories = [replace(self, **change) for change in simpler]
        for node, _ in walk(self.old):
            for rest in dict.fromkeys(((), *node.blocks, unwrapped(node))):
                old = rewritten(self.old, node.number, lambda _, rest=rest: rest)
                for fewer in range(max(self.deploy, self.cancel or 0) + 1):
                    cancel = self.cancel and max(0, self.cancel - fewer)
                    stories.append(replace(self, old=old, deploy=max(0, self.deploy - fewer), cancel=cancel))
        return (story for story in stories if story != self and story.is_possible)

    def __str__(self) -> str:
        lines = difflib.ndiff(*(source.splitlines() for source in self.sources))
        when = f"at {self.deploy_ms} ms" if self.deploy_ms < math.inf else "before the retry"
        facts = f"# edit {self.edit.kind!r}, deployed {when}; {self.cancel_ms=}, {self.parks=}, {self.is_late=}"
        facts += f", {self.kills=}"
        return "\n".join([*(line.rstrip() for line in lines if line[0] != "?"), facts.replace("self.", "")])


def story_of(seed: int) -> Story:
    """The story of a number. One in six has no edit."""
    random = Random(seed)
    kind = random.choice(_EDITS) if seed % 6 else "none"
    fate = random.choice(("waits", "waits", "waits", "fails", "fails", "is cancelled"))
    fate = "waits" if (kind, fate) == ("change an argument", "fails") else fate
    interrupts = random.random() < 0.25
    kills = random.random() < (0.5 if interrupts else 0.1)
    favorites = AFFECTED.get(kind) or random.choice(((), WITH_VALUES))
    favorites += ("slow",) * interrupts * max(1, len(favorites))
    while True:
        grower = Grower(random, random.randrange(1, 900), favorites)  # the numbers decide how long the waits take
        old = grower.failing() if fate == "fails" else grower.block(3, 3, waits=True)
        numbers = [node.number for node, _ in walk(old)]
        if len(numbers) > _MOST_STATEMENTS or not is_valid(old):
            continue
        if kind == "remove a patch" and "patched" not in kinds_in(old):
            continue
        waits = len(Story(old, Edit("none")).undisturbed.moments)
        cancel = random.randrange(waits) if waits and fate == "is cancelled" else None
        deploy = waits if fate == "fails" and random.random() < 0.7 else random.randrange(waits or 1)
        story = Story(old, Edit("none"), deploy, cancel, random.random() < 0.5, random.random() < 0.25, kills)
        spans = story.undisturbed.spans
        current = [one for one in numbers if any(began < story.deploy_ms < ended for began, ended in spans[one])]
        if interrupts and not any(node.kind == "slow" and node.number in current for node, _ in walk(old)):
            continue
        for _ in range(5):
            target = random.choice(current if current and random.random() < 0.4 + 0.5 * (kind in OF_WAITS) else numbers)
            other = random.choice(numbers) if kind in ("move", "reorder", "patched move") else 0
            story = replace(story, edit=Edit(kind, target, other, random.randrange(1_000_000)))
            if story.is_possible:
                return story
