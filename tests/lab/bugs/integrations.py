"""Bugs that were real, in PostgreSQL's store, Celery, the agent adapters, Django, the HTTP client and the CLI.

Each undoes one fix of the commit that is named beside it.
"""

from tests.lab.bugs.shape import Bug, Node

_DJANGO_PROJECT = Node("tests/django/test_atomic_and_fixture.py::test_the_suite_of_a_django_project_passes")

BUGS = (
    Bug(  # 7cd9d4a0
        "only the first commit in doubt is remembered",
        "after two broken connections, a start that was committed is reported as failed",
        "_postgres/store.py",
        "if failed_try.is_sent:\n                retry_state",
        "if failed_try.is_sent and not retry_state.commits_in_doubt:\n                retry_state",
        Node("tests/postgres/test_cuts.py::test_a_commit_whose_connection_is_cut_happens_once[lost2]"),
        r"tries in a row conflicted with other processes",
    ),
    Bug(  # e0338e9e
        "a call that writes nothing does not wait for the standby",
        "a repeated start or vote is acknowledged, and lost in a failover",
        "_postgres/store.py",
        "if earlier_commit is not None or transaction.depends_on_reads(current_try.operations):",
        "if False:",
        Node("tests/postgres/test_replication.py::test_a_repeated_start_waits_on_its_own_connection"),
        r"Task finished .*Client\.start\(\) done",
    ),
    Bug(  # a8f8ae7a
        "a Celery worker gives up a send during an outage",
        "a task has had its effect, and the rest of its chain is lost",
        "celery/_transport.py",
        "if is_atomic or not self.is_in_worker:",
        "if True:",
        Node("tests/celery/test_runs.py::test_a_chain_outlasts_an_outage_at_the_first_send_of_its_process[sqlite]"),
        r"state='FAILURE', value='runs: cannot connect'",
    ),
    Bug(  # a8f8ae7a
        "Celery is not told of a skipped task",
        "the run completes, and the rest of its chain never runs",
        "celery/_tasks.py",
        'outcome = {"state": SKIPPED, "value": outcome}',
        "return outcome",
        Node("tests/celery/test_runs.py::test_the_value_for_a_skipped_task_continues_its_chain[sqlite]"),
        r"waited in vain for the end of",
    ),
    Bug(  # 64739fdb
        "an empty policy allows every tool",
        "an agent pays without asking anyone",
        "agents/pydantic_ai.py",
        "ALLOW_ALL if policy is None else policy",
        "policy or ALLOW_ALL",
        Node("tests/agents/test_pydantic_ai.py::test_an_empty_policy_asks_about_every_tool"),
        r"'completed'> != <RunStatus.AWAITING",
    ),
    Bug(  # 059bead2
        "a ToolNode runs its finished calls again",
        "an approved payment is repeated after each further approval",
        "agents/_langgraph/nodes.py",
        "_with_records(node).ainvoke",
        "node.ainvoke",
        Node("tests/agents/test_langgraph_calls.py::test_each_approved_call_pays_once_with_its_own_key[node-{}]"),
        r"diff: \[\d(?:, \d){3,}\] != \[7, 7, 8\]",
    ),
    Bug(  # 92166878
        "a start survives the rollback to a savepoint",
        "an order that was rolled back is shipped",
        "django/transactions.py",
        "return is_earlier or savepoint in self._of_blocks",
        "return savepoint in self._of_blocks",
        _DJANGO_PROJECT,
        r"FAILED \S*::test_a_rollback_to_a_savepoint_drops_the_starts_since_then",
    ),
    Bug(  # 92166878
        "a start waits behind the application's on_commit callbacks",
        "when one of them raises, the order is committed and its run never starts",
        "django/transactions.py",
        "index = bisect_left(entries, True, key=lambda entry: not isinstance(entry[1], AfterCommit))",
        "pass",
        _DJANGO_PROJECT,
        r"FAILED \S*::test_an_earlier_callback_that_raises_loses_no_start",
    ),
    Bug(  # 761622ca
        "a start over HTTP does not inherit the starters",
        "despite four_eyes, a person approves a payment that their own run has started",
        "_http/engine.py",
        "        if inherited is None or not inherited.names:\n",
        "        if True:\n",
        Node(
            "tests/conformance/test_http.py::test_the_engine_over_http_keeps_the_sentence"
            "[a_run_that_a_step_starts_inherits_the_starters]"
        ),
        r"assert 'ann' in ",
    ),
    Bug(  # 037f0c3e
        "a call gives up while the server restarts",
        "the caller gets an error for a call that the run has handled, and sends it again",
        "_http/engine.py",
        "if timeout_s is not None and monotonic_s() >= began_s + timeout_s:\n                    raise\n",
        "if True:\n                    raise\n",
        Node("tests/http/test_retries.py::test_a_call_waits_for_the_server_until_its_timeout"),
        r"UnreachableError: .*Server disconnected",
    ),
    Bug(  # 896a5513
        "Ctrl-C fails the step whose program it ends",
        "a run that was left for a worker has failed for good",
        "cli/interrupt.py",
        "        self._note_interruption()\n",
        "",
        Node("tests/cli/interactive/test_terminal.py::test_ctrl_c_fails_no_step_whose_program_it_ends[run]"),
        r"step sleep_outside failed \(try 1\)|assert 1 == 130|'failed' == 'in-progress'",  # by when it fails
    ),
    Bug(  # 19955673
        "a repeated filter keeps only its last value",
        "after a cancel of two workflows, the runs of the first go on",
        "cli/registry.py",
        "cls=kind or _Command",
        "cls=kind",
        Node("tests/cli/commands/test_on_call.py::test_no_command_drops_a_repeated_value"),
        r"list -w a --workflow=b",
    ),
)
