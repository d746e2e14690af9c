"""One contender's turns: enqueue a backlog, start a worker that drains it, and then time single tasks.

python -m tasks with_celery URL SCALE FOLDER
"""

from workload.turns import serve, version_of

from tasks.producer import Producer

producer = Producer()
serve([producer.enqueue, producer.drain, producer.singles], version_of(producer.contender.PACKAGE))
