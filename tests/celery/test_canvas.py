"""Chains, groups, chords and callbacks."""

from uuid import uuid4

import pytest

from tests.celery.conftest import once_in_ci

CANVASES = {
    "chain": ("add.s(1, 2) | add.s(3) | add.s(4)", 10),
    "immutable": ("add.s(1, 2) | add.si(3, 4)", 7),
    "group": ("group(add.s(n, n) for n in range(20))", list(range(0, 40, 2))),
    "chord": ("chord([add.s(n, n) for n in range(5)], total.s())", 20),
    "empty-chord": ("chord([], total.s())", 0),
    "fan-out-and-in": ("add.s(1, 1) | group(add.s(1), add.s(2)) | total.s() | add.s(1)", 8),
    "nested-chords": ("chord([chord([echo.s(1), echo.s(2)], total.s()), echo.s(3) | add.s(1)], total.s())", 7),
    "map": ("total.map([[1, 2], [3]])", [3, 3]),
    "starmap": ("add.starmap([(1, 2), (3, 4)])", [3, 7]),
    "chunks": ("add.chunks([(1, 1), (2, 2), (3, 3)], 2)", [[2, 4], [6]]),
    "retry-in-chain": ("flaky.s(2) | add.s(1)", 3),
    "retry-in-chord": ("chord([flaky.s(2), flaky.s(1)], total.s())", 3),
    "replace": ("become.s(add.s(1, 2))", 3),
    "replace-by-chain": ("become.s(add.s(1, 2) | add.s(3)) | add.s(4)", 10),
    "replace-by-group": ("become.s(group(echo.s(1), echo.s(2))) | total.s()", 3),
}


@pytest.mark.parametrize(("canvas", "result"), CANVASES.values(), ids=CANVASES)
def test_a_canvas_returns_its_result(site, canvas, result):
    assert site.evaluate(f"({canvas}).apply_async().get()") == result


def test_a_callback_gets_the_result(site):
    site.evaluate("echo.apply_async([label], link=mark.s()).id", label=(label := str(uuid4())))
    site.noted("mark", label)


def test_an_errback_gets_the_error(site):
    assert site.noted("errback", site.send("fail.s().on_error(errback.s())")).error == "ValueError"


def test_a_failure_ends_its_chain(site):
    last = site.send("echo.s(1) | fail.s() | echo.s()")
    assert (site.outcome(last).error, site.tries(last)) == ("ValueError", 0)


def test_a_failure_in_a_chord_fails_its_body(site):
    body = site.send("chord([echo.s(1), fail.s()], total.s().on_error(errback.s()))")
    assert (site.outcome(body).state, site.tries(body)) == ("FAILURE", 0)
    site.noted("errback", body)


def test_a_stamp_reaches_the_task(site):
    code = "signature = context.s(); signature.stamp(batch='b7'); signature.delay().id"
    assert site.result(site.evaluate(code))["stamps"] == {"batch": "b7"}


@once_in_ci
def test_a_chord_finishes_with_results_in_a_database(new_site):
    site = new_site(result_backend="db+sqlite:///results.db?timeout=200")
    site.stored("none")  # creates the tables
    body = site.send("chord([add.s(1, 2), add.s(3, 4)], total.s())")
    site.start()
    assert site.result(body) == 10
