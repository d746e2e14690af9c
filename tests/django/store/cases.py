"""Tests as `manage.py test` runs them."""

from django.db import transaction
from django.test import TestCase, TransactionTestCase

from osprotocol import task, testing
from tests.django.store import tasks
from tests.django.store.models import Item


@task
def add_item() -> int:
    Item.objects.create()
    return Item.objects.count()


class Facts:
    def setUp(self):
        self.enterContext(testing.blocking())

    def test_a_task_and_its_test_see_the_same_rows(self):
        Item.objects.create()
        run = add_item.delay()
        assert Item.objects.count() == run.result() == 2

    def test_a_task_waits_for_the_end_of_atomic(self):
        with transaction.atomic():
            add_item.delay()
            assert Item.objects.count() == 0
        assert Item.objects.count() == 1

    def test_a_django_task_is_executed(self):
        assert tasks.add.get_result(tasks.add.enqueue(1, 2).id).return_value == 3


class InTransaction(Facts, TestCase):
    pass


class WithCommits(Facts, TransactionTestCase):
    pass


class ForWholeClass(Facts, TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.enterClassContext(testing.blocking())

    def setUp(self):
        pass
