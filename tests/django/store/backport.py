"""Uses `django_tasks` as Wagtail does: it is no app, and on Django 6 the project's tasks use `django.tasks`."""

import json
import sys

import django
import django_tasks
from django_tasks import exceptions, signals

from osprotocol import testing

django.setup()


@django_tasks.task(takes_context=True)
def index(context):
    return isinstance(context, django_tasks.TaskContext)


facts = {"signals": 0}
for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
    signal.connect(lambda **_: facts.update(signals=facts["signals"] + 1), weak=False)
with testing.blocking():
    result = index.get_result(index.enqueue().id)
    facts["classes"] = result.return_value and result.status is django_tasks.TaskResultStatus.SUCCESSFUL
    try:
        index.get_result("missing")
    except exceptions.TaskResultDoesNotExist:
        facts["caught"] = True
sys.stdout.write(json.dumps(facts))
