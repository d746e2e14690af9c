"""Bugs in the checkpoints and idle timeouts of steps."""

from __future__ import annotations

from tests.lab.bugs.shape import Bug, Cases, Node

_IMPORTS = Node("tests/lab/test_step_checkpoints.py::test_the_rules_hold_for_long_imports")
_CROSSINGS = Cases("simulation", 99, 300)

BUGS = (
    Bug(
        "a checkpoint survives a step that followed the failure",
        "a `finally` step drops the table, and the retry imports only the second half",
        "_runtime/replay/undone_checkpoints.py",
        "            if _follows(other, call):\n",
        "            if False:\n",
        Cases("simulation", 1, 724),
        r"and its table lacks",
    ),
    Bug(
        "a checkpoint survives the cleanup of a parent",
        "the parent drops the table, and the retry of its child imports only the second half",
        "_runtime/replay/undone_checkpoints.py",
        "        return _reason_in_parents(reader, first, last, call.at)\n",
        "        return None\n",
        _IMPORTS,
        r"and its table lacks",
    ),
    Bug(
        "a checkpoint survives a cleanup that was cut off",
        "a cancel runs out of time just after the table is dropped, and the retry imports only the second half",
        "_runtime/replay/undone_checkpoints.py",
        "    if _may_hide_cleanup(events, call):\n",
        "    if False:\n",
        _IMPORTS,
        r"and its table lacks",
    ),
    Bug(
        "a branch beside a step discards its checkpoint",
        "an import in a gather starts over after each deploy",
        "_runtime/replay/undone_checkpoints.py",
        "if is_same or are_concurrent(other.position, call.position):",
        "if is_same:",
        _IMPORTS,
        r"finished items after",
    ),
    Bug(
        "the last checkpoint is not stored when a try fails",
        "the retry of a run repeats the items of the last half second",
        "_runtime/operations/steps/step_try.py",
        "            if outcome is None or self.is_cancelled:\n",
        "            if False:\n",
        _CROSSINGS,
        r"finished items after",
    ),
    Bug(
        "the last checkpoint is not stored when a run leaves its worker",
        "each deploy repeats the items of the last half second",
        "_runtime/core/eviction.py",
        "                claim.owner.store_last_checkpoints(claim)\n",
        "                pass\n",
        _IMPORTS,
        r"finished items after a deploy",
    ),
    Bug(
        "checkpoints are stored only when a try ends",
        "a kill repeats the whole import",
        "_runtime/core/pools/running_steps.py",
        "        self.store_checkpoints()\n",
        "",
        _IMPORTS,
        r"finished items after the loss of its run",
    ),
    Bug(
        "a save does not postpone the idle timeout",
        "a healthy import times out",
        "_runtime/core/pools/running_steps.py",
        "        self.active_at = self.run.owner.clock.now()\n        return True\n",
        "        return True\n",
        _CROSSINGS,
        r"was declared idle",
    ),
    Bug(
        "an idle timeout is over after the first save",
        "an import that hangs in its middle hangs forever",
        "_runtime/operations/steps/timeouts.py",
        "            self._count_from(step.active_at)",
        "            pass",
        _IMPORTS,
        r"has hung beyond its idle timeout",
    ),
    Bug(
        "a completed step keeps its checkpoint",
        "`osp show` lists the checkpoints of finished steps",
        "_runtime/operations/steps/execute.py",
        "                call.checkpoints.delete()\n",
        "                pass\n",
        _CROSSINGS,
        r"its checkpoint is still stored",
    ),
    Bug(
        "a completed run keeps the checkpoints of its unfinished steps",
        "the losers of races fill the table of checkpoints",
        "_engine/worker/completer.py",
        "        delete_leftovers(attempt.journal)\n        self._finish(",
        "        self._finish(",
        _IMPORTS,
        r"is left of the completed run",
    ),
)
