"""The benchmark's own arithmetic: what the relay counts, who gets a turn, and what the tables say."""

import re
import socket
import sys
import time
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.patience import PATIENCE_S

with pytest.MonkeyPatch.context() as patch:
    patch.syspath_prepend(Path(__file__).parent.parent / "benchmarks")
    from limits.mock_api import Quota
    from server.streams import Stream
    from shapes.shape import Row
    from suite import (
        bridge_part,
        comparisons,
        deployed_part,
        headline,
        limits_part,
        page,
        queues_part,
        release_part,
        report,
        servers,
        shapes_part,
        tasks_part,
        turns,
    )
    from suite.figures import Figure
    from suite.machine import Machine
    from suite.part import Plan, in_turn
    from suite.places import PAGE, README
    from suite.relay import HOST, Relay
    from suite.results import Results

DELAY_MS = 4
DEPLOYED_ROWS = [row for comparison in deployed_part.COMPARISONS.values() for row in comparison.rows]


@pytest.fixture
def relayed():
    with (
        socket.create_server((HOST, 0)) as listener,
        Relay(listener.getsockname()[1], DELAY_MS, is_postgres=True) as relay,
        socket.create_connection((HOST, relay.port), PATIENCE_S) as client,
        listener.accept()[0] as server,
    ):
        server.settimeout(PATIENCE_S)
        yield relay, client, server


def pass_on(source, target, data):
    source.sendall(data)
    with target.makefile("rb") as received:
        assert received.read(len(data)) == data


def message(kind, body):
    return kind + (4 + len(body)).to_bytes(4) + body


def results_of(figures_by_contender):
    results = Results()
    for contender, figures in figures_by_contender.items():
        results.add_cycle({contender: {name: [value] for name, value in figures.items()}})
    return results


def test_a_round_trip_takes_at_least_the_delay(relayed):
    _, client, server = relayed
    began = time.perf_counter()
    pass_on(client, server, b"?")
    pass_on(server, client, b"!")
    assert time.perf_counter() - began >= DELAY_MS / 1_000


def test_what_is_sent_before_an_answer_is_one_round_trip(relayed):
    relay, client, server = relayed
    for _ in range(2):
        pass_on(client, server, b"one")
        pass_on(client, server, b"two")
        pass_on(server, client, message(b"Z", b"I"))
    assert relay.round_trips == 2


def test_every_completed_statement_counts_wherever_the_stream_is_cut(relayed):
    relay, client, server = relayed
    stream = message(b"C", b"BEGIN\0") + message(b"D", b"CCCCC") + message(b"C", b"SELECT 1\0") + message(b"Z", b"T")
    for start in range(0, len(stream), 3):
        pass_on(server, client, stream[start : start + 3])
    assert relay.statements == 2


def test_the_relay_delivers_what_was_sent_before_a_close(relayed):
    _, client, server = relayed
    client.sendall(b"bye")
    client.close()
    with server.makefile("rb") as received:
        assert received.read() == b"bye"


def test_each_round_begins_with_another_contender():
    assert ["".join(in_turn("abc", number)) for number in range(3)] == ["abc", "bca", "cab"]


CONTENDER = """
import os, subprocess, sys, time
from workload.turns import serve

def act():
    {}
    return {{"at": [time.monotonic_ns()]}}

serve([act], {{}})
"""


def contender(statement="pass", *, polls=False):
    return nullcontext(turns.Program([sys.executable, "-c", CONTENDER.format(statement)], polls))


def two_turns(**programs):
    results = Results()
    turns.interleave(programs, [turns.Stage("act", 2)], results)
    return results


def test_contenders_take_turns():
    results = two_turns(a=contender(), b=contender())
    instants = sorted((instant, name) for name, figures in results.values.items() for instant in figures["at"])
    assert "".join(name for _, name in instants) == "abba"


@pytest.mark.parametrize(
    ("statement", "reason"),
    [
        ("raise ValueError('wrong result')", "ValueError: wrong result"),
        ("subprocess.Popen(['sleep', '600']); os._exit(1)", "its process ended"),
        ("return (", "SyntaxError"),
    ],
    ids=["raises", "leaves a worker", "does not start"],
)
def test_a_contender_that_dies_is_reported_and_the_others_continue(statement, reason):
    results = two_turns(dies=contender(statement), lives=contender())
    [failure] = results.failures["dies"].values()
    assert reason in failure
    assert len(results.values["lives"]["at"]) == 2


def test_a_contender_that_hangs_is_reported(monkeypatch):
    monkeypatch.setattr(turns, "LIMIT_S", 0.1)
    [failure] = two_turns(hangs=contender("time.sleep(600)")).failures["hangs"].values()
    assert "did not answer" in failure


def test_a_contender_that_polls_is_suspended_in_the_turns_of_others(tmp_path, monkeypatch):
    monkeypatch.setattr(turns, "LIMIT_S", PATIENCE_S)
    pid_file = repr(str(tmp_path / "pid"))
    poller = contender(f"open({pid_file}, 'w').write(str(os.getpid()))", polls=True)
    state = f"subprocess.check_output(['ps', '-o', 'state=', '-p', open({pid_file}).read()])"
    assert two_turns(poller=poller, other=contender(f"while b'T' not in {state}: pass")).failures == {}


def test_a_ratio_of_turns_is_not_moved_by_drift_or_an_outlier():
    results = Results()
    results.add_cycle({"new": {"ms": [500]}, "old": {"ms": [1]}})
    for slowdown in range(1, 12):
        results.add_cycle({"new": {"ms": [3 * slowdown]}, "old": {"ms": [4 * slowdown]}})
    assert report.ratio(results.ratio("new", "old", "ms")) == "0.750 ± 0.000"


def test_a_percentile_is_of_the_samples_of_all_turns():
    results = Results()
    for first in (0, 50):
        results.add_cycle({"we": {"ms": list(range(first, first + 50))}})
    assert results.value("we", "ms_p95") == 95


@pytest.mark.parametrize(("ids", "gaps"), [((1, 2, 3), 0), ((1, 3, 4), 1)])
@pytest.mark.parametrize("chunk_bytes", [3, 100])
def test_a_stream_counts_its_gaps_wherever_it_is_cut(ids, gaps, chunk_bytes):
    data = b"".join(b"id: %d\ndata: {}\n\n" % number for number in ids)
    stream = Stream()
    for start in range(0, len(data), chunk_bytes):
        stream.feed(data[start : start + chunk_bytes])
    assert (stream.events, stream.gaps) == (3, gaps)


def test_the_table_of_the_graph_marks_losses_by_the_same_rule():
    section = PAGE.read_text(encoding="utf-8").partition("## A long conversation in a graph")[2].partition("\n## ")[0]
    _, peer, *rows = [line.strip(" |").split(" | ")[1:] for line in section.splitlines() if line.startswith("| ")]
    assert rows
    for row in rows:
        for cell, theirs in zip(row, peer, strict=True):
            ours = cell.split()[-1]
            assert cell == report.marked(ours, float(ours), [float(theirs)], more_is_better=False)


def losses(table):
    return re.findall(rf"{report.LOSS} (\S+)", table)


@pytest.mark.parametrize(
    ("more_is_better", "theirs", "is_loss"),
    [(True, 5, True), (True, 3, False), (False, 3, True), (False, 5, False), (False, 4, False), (None, 3, False)],
)
def test_our_figure_is_marked_where_an_alternative_is_better(more_is_better, theirs, is_loss):
    results = results_of({"we": {"x": 4}, "they": {"x": theirs}})
    cells = report.cells(results, Figure("x", "", "", more_is_better), ["we", "they", "absent"], "we")
    assert cells == ["▼ 4.00" if is_loss else "4.00", f"{theirs}.00", "–"]


def test_a_figure_has_three_significant_digits():
    assert [report.number(one) for one in (18_586, 99.97, 0.50432, 0)] == ["18,600", "100", "0.504", "0"]


def test_a_peer_in_one_process_is_compared_with_ours_in_one_process():
    contenders = [queues_part.OURS, queues_part.OURS_ALONE, queues_part.CELERY, queues_part.CONTENDERS[-1]]
    rates = zip(contenders, (100, 400, 500, 300), strict=True)
    results = results_of({one.key(0): {"rate_1": rate} for one, rate in rates})
    assert losses(queues_part.tables(results, contenders)[0]) == ["100"]


def test_throughput_is_held_against_each_peer():
    contenders = [queues_part.OURS, queues_part.PROCRASTINATE, queues_part.CELERY]
    rates = zip(contenders, (900, 100, 300), strict=True)
    results = results_of({one.key(0): {"rate_1": rate} for one, rate in rates})
    assert list(comparisons.missed(results, queues_part.targets(contenders))) == [
        "1-step runs/s vs. Celery on Redis, no delay: at least 5 ×, not 3.00 ×"
    ]


def test_draining_is_held_against_celery():
    results = results_of({"osprotocol": {"drain": 800}, "Celery on Redis": {"drain": 1_000}})
    assert list(comparisons.missed(results, tasks_part.TARGETS)) == [
        "drain a backlog vs. Celery on Redis: at least 1 ×, not 0.800 ×"
    ]


@pytest.mark.parametrize(("times", "is_missed"), [((100, 110), False), ((104, 106), True)])
def test_a_ratio_to_the_release_misses_only_beyond_its_confidence_interval(times, is_missed):
    results = Results()
    for ours in times * 10:
        results.add_cycle({release_part.OURS: {"command": [ours]}, release_part.VERSION: {"command": [100]}})
    assert any(comparisons.missed(results, release_part.COMPARISONS["release-help"].rows)) == is_missed


def test_a_target_of_a_deployment_is_for_the_ratio_if_there_is_a_baseline():
    rates = {"plain": {"rate": 1_000}, "on_failed": {"rate": 700}, "large": {"rate": 700}}
    results = results_of(rates | {"readers": {"delay": 0.6, "lost": 0}, "file-osp": {"result": 5}})
    assert list(comparisons.missed(results, DEPLOYED_ROWS)) == [
        "2 ms round trip: `on_failed` vs. plain tasks, tasks/s: at least 0.8 ×, not 0.700 ×",
        "20 ms round trip: token delay for 200 readers, s: at most 0.5, not 0.600",
    ]


def test_the_bridge_is_held_against_celery_on_each_engine():
    rates = zip(bridge_part.SETUPS, (1_000, 800, 700), strict=True)
    results = results_of({title: {"drain": rate} for title, rate in rates})
    assert list(comparisons.missed(results, bridge_part.TARGETS)) == [
        "bridge on PostgreSQL: drain vs. Celery on Redis: at least 0.8 ×, not 0.700 ×"
    ]


def test_a_peer_without_its_server_is_named_as_left_out(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    section = queues_part.measure(Plan("quick", 1, tmp_path, frozenset({"celery"})))
    assert f"Left out: Celery on Redis, because `{servers.REDIS}` is not installed." in section.text


@pytest.mark.parametrize(
    ("row", "cells", "is_missed"),
    [
        (Row("a", "ms", 1.5, [3, 90, 2], [2, 2, 1]), ["a", "3 ms", "2 ms", "1.50 ×"], False),
        (Row("a", "ms", 1.3, [3], [2]), ["a", "3 ms", "2 ms", "1.50 ×"], True),
        (Row("a", "", 6, [6.5]), ["a", "6.50", "", ""], True),
        (Row("a", "", None, [6.5]), ["a", "6.50", "", ""], False),
    ],
)
def test_the_medians_of_a_shape_are_held_against_its_target(row, cells, is_missed):
    assert (shapes_part.cells(row), shapes_part.is_missed(row)) == (cells, is_missed)


def test_a_part_replaces_only_its_own_section(tmp_path):
    document = tmp_path / "page.md"
    other = "<!-- measured: b -->\nkept\n<!-- end of b -->\n"
    document.write_text(f"<!-- measured: a -->\nold\n<!-- end of a -->\n{other}")
    page.replace(document, "a", "new")
    assert document.read_text() == f"<!-- measured: a -->\n\nnew\n\n<!-- end of a -->\n{other}"


def published_on(tmp_path, *measurements):
    """Return a page after each (section, hardware) was published in turn."""
    document = tmp_path / "page.md"
    document.write_text("".join(f"<!-- measured: {name} --><!-- end of {name} -->" for name in ("a", "b", "machines")))
    for name, hardware in measurements:
        page.publish(document, name, title="Title", facts="One round", machine=Machine(hardware, 0.1), tables="| 1 |")
    return document.read_text()


def test_a_machine_is_described_once(tmp_path):
    text = published_on(tmp_path, ("a", "Xeon"), ("b", "Xeon"))
    assert (text.count("Xeon"), text.count("on machine 1 ")) == (1, 2)


def test_each_section_names_its_own_machine(tmp_path):
    text = published_on(tmp_path, ("a", "Xeon"), ("b", "EPYC"))
    assert page.section(text, "machines") == "- Machine 1: Xeon.\n- Machine 2: EPYC."
    assert "on machine 2 " in page.section(text, "b")


def test_a_machine_without_figures_is_no_longer_described(tmp_path):
    assert "Xeon" not in published_on(tmp_path, ("a", "Xeon"), ("a", "EPYC"))


def test_the_readme_has_the_published_figures():
    shown = page.section(README.read_text(encoding="utf-8"), headline.SECTION)
    assert shown == headline.table(PAGE.read_text(encoding="utf-8")), "in benchmarks/, run: python -m suite.headline"


def test_the_headline_uses_titles_that_the_benchmarks_write():
    used = {*headline.ROW_BY_ENGINE.values(), *headline.TASK_QUEUES}
    used |= {figure for _, figure, _ in headline.WORKFLOW_FIGURES + headline.TASK_FIGURES}
    written = {contender.title for contender in queues_part.CONTENDERS + tasks_part.CONTENDERS}
    written |= {figure.label for figure in queues_part.FIGURES + tasks_part.FIGURES}
    assert used <= written


def test_the_headline_marks_losses_to_those_that_were_measured():
    workflows = report.table(["", "10-step runs/s"], [["osprotocol, 1 workflow", "1,200"], ["DBOS queue", "90.0"]])
    tasks = report.table(["", *headline.TASK_QUEUES], [["enqueue, ms", "▼ 10.0", "3.00", "2.00"]])
    text = f"<!-- measured: queues -->{workflows}<!-- end of queues -->"
    text += f"<!-- measured: tasks -->{tasks}<!-- end of tasks -->"
    assert "| throughput, runs/s | 1,200 | 90.0 | – |" in headline.table(text)
    assert "| enqueue, ms | ▼ 10.0 | 3.00 | 2.00 |" in headline.table(text)


def test_the_bridge_is_marked_on_the_engine_where_celery_beats_it():
    titles = list(bridge_part.SETUPS)
    figures = [{"drain": 500, "enqueue": 9}, {"drain": 600, "enqueue": 4}, {"drain": 400, "enqueue": 5}]
    results = results_of(dict(zip(titles, figures, strict=True)))
    assert losses(bridge_part.table(results, titles[1:])) == ["400"]


def test_a_deployment_loses_only_to_an_alternative():
    alternatives = {"file-osp": {"result": 8, "webs": 400}, "file-huey": {"result": 50, "webs": 800}}
    results = results_of(alternatives | {"plain": {"rate": 900}, "on_failed": {"rate": 700}})
    assert losses(comparisons.table_of_figures(results, DEPLOYED_ROWS)) == ["400"]


def test_the_mock_api_rejects_the_eleventh_call_of_a_second():
    quota = Quota()
    statuses = [quota.answer(number / 100).status for number in range(11)]
    assert (statuses, quota.over_rate) == ([200, 200, 200, 500] * 2 + [200, 200, 429], 1)


def test_the_mock_api_counts_the_calls_after_the_one_that_learned_of_its_outage():
    quota = Quota()
    answers = [quota.answer(second) for second in range(66)]
    assert ([answer.retry_after_s for answer in answers[60:]], quota.during_outage) == ([5, 4, 3, 2, 1, None], 4)


def test_every_round_with_a_limit_is_held_against_the_targets():
    fine, late = limits_part.Outcome(0, 0, 4, 30), limits_part.Outcome(0, 0, 5, 30)
    rounds = {"limit-sqlite": [fine, fine, late], "retries-sqlite": [limits_part.Outcome(20, 268, 48, 20)]}
    assert list(limits_part.missed(rounds)) == ["SQLite, with a limit: 5 calls during Retry-After; at most 4"]
