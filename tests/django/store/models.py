from django.db import models


class Item(models.Model):
    """A module that imports it needs Django to be set up."""

    id = models.AutoField(primary_key=True)
