"""Bugs that show only where two features meet."""

from tests.lab.bugs.shape import Bug, Cases, Node

_CROSSINGS = Cases("simulation", 99, 300)
"""One less than a block, which would go on until all pairs have met."""

BUGS = (
    Bug(
        "a cancel ends a run whose code does not match",
        "after a harmless deploy, a cancelled order is charged and not refunded",
        "_runtime/core/attention.py",
        'if state.cancel == "cancelling" and not has_cleanup:',
        'if state.cancel == "cancelling":',
        _CROSSINGS,
        r"after a deploy, and ended charged and not refunded",
    ),
    Bug(
        "a bulk cancel reaches children first",
        "their parents run the failure path and complete",
        "_engine/bulk.py",
        "targets = [target._replace(selected_ancestor_ids=selected_lineage(target.run.parent_id)) "
        "for target in targets]",
        "pass",
        _CROSSINGS,
        r"reached a child before its parent",
    ),
    Bug(
        "a restore does not hold the runs in line",
        "payouts behind a limit are paid again",
        "_store/restore.py",
        "    if attention_for(run, RESTORED):\n",
        "    if attention_for(run, RESTORED) or (run.line and run.placed_at is None):\n",
        _CROSSINGS,
        r"in line, happened again after a restore",
    ),
    Bug(
        "a run of a paused workflow takes a slot",
        "a paused newsletter keeps password resets waiting",
        "_engine/runs/admission.py",
        "is_queue_paused=paused_runs(transaction).should_skip(transaction, state)",
        "is_queue_paused=False",
        _CROSSINGS,
        r"took a slot during the pause of its",
    ),
    Bug(
        "a gate does not hold child runs",
        "while a run waits at a gate, its child drops the table",
        "_lifecycle/open_request.py",
        "        propagate_pause(transition)\n",
        "        pass\n",
        _CROSSINGS,
        r"after an ancestor's gate",
    ),
    Bug(
        "a fork keeps the approvals of child runs",
        "one approval pays twice",
        "_engine/runs/reapproval.py",
        "            if not self._must_ask_again(record):\n",
        '            if record.kind == "child" or not self._must_ask_again(record):\n',
        Cases("simulation", 99, 700),  # few worlds fork a run between its child's approval and the payment
        r"made payment \d+ on \d+ approvals",
    ),
    Bug(
        "an unread rejection only warns",
        "the manager rejects the order, and it is shipped",
        "_runtime/operations/requests/unread_rejections.py",
        "while is_new and _undecided(attempt, unread):",
        "while False:",
        Cases("sagas", 20),
        r"and no operator has answered",
    ),
    Bug(
        "a retry ends with a failure that it has only replayed",
        "one outage fails a step and its cleanup, and the retry never tries that step",
        "_engine/worker/completer.py",
        "if is_retryable and await self._plan_again(attempt, failure, replayed):",
        "if False:",
        Cases("sagas", 20),
        r"which it had only replayed",
    ),
    Bug(
        "an except clause counts by its spelling",
        "the loser of a race keeps its booking, because its clause names the cancel through a tuple",
        "_introspection/except_clauses.py",
        "classes = _resolve(test, frame)",
        "classes = None",
        Node("tests/introspection/test_except_clauses.py::test_a_clause_that_holds_the_cancel_gets_it"),
        r"'booked' != 'release'|\['book', 'booked'\]",
    ),
)
