"""The Django app. Add ``"osprotocol.django"`` to ``INSTALLED_APPS``; `Backend` executes the tasks of `django.tasks`."""
