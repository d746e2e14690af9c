"""The code versions on the Workers page."""

from osprotocol._engine.views.worker_details import WorkerDetails
from osprotocol._runtime.peers import Definition
from osprotocol.protocol.events import WorkerInfo
from osprotocol.server.console.summaries.workers import worker_rows
from tests.server.console.histories import START


def worker(status="alive", **code_by_workflow):
    info = WorkerInfo(id="w", name="host:1", status=status, started_at=START, seen_at=START, workflows=(), runs=0)
    definitions = {name: Definition(code, code) for name, code in code_by_workflow.items()}
    return info, WorkerDetails(definitions, capacity=None, is_stopping=False, ended_at=None)


def test_workers_have_the_same_code_version_only_with_the_same_code():
    first, same, changed = worker_rows([worker(a="1", b="2"), worker(b="2", a="1"), worker(a="1", b="3")])
    assert first.code == same.code != changed.code


def test_a_worker_names_the_workflows_for_which_a_newer_worker_has_other_code():
    rows = worker_rows([worker(a="new", b="same"), worker(a="old", b="same", c="only")])
    assert [row.differing for row in rows] == [(), ("a",)]


def test_the_code_of_a_stopped_worker_is_not_compared():
    """After a rollback, the newest worker has stopped."""
    rows = worker_rows([worker("stopped", a="new"), worker(a="old")])
    assert [row.differing for row in rows] == [(), ()]
