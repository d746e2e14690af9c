"""A worker takes from its queues in turn."""

from tests.celery.conftest import once_in_ci


@once_in_ci
def test_backlogs_share_a_worker_and_hold_up_no_other_queue(new_site):
    site = new_site()
    send = "[echo.apply_async(queue=queue).id for _ in range(count)]"
    older = site.evaluate(send, queue="older", count=30)
    newer = site.evaluate(send, queue="newer", count=30)
    urgent = site.send("echo", queue="urgent")
    site.start(concurrency=1, queues=["older", "newer", "urgent", *(f"idle{number}" for number in range(16))])
    site.noted("task_prerun", times=21)
    begun = [note.id for note in site.notes("task_prerun")][:21]
    assert urgent in begun[:3]
    assert [id for id in begun if id in older] == older[:10]
    assert [id for id in begun if id in newer] == newer[:10]
