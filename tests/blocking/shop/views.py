from django.http import HttpResponse
from django.urls import path

import osprotocol
from tests.blocking.shop.models import Order
from tests.blocking.shop.workflows import ship


def checkout(request):
    order = Order.objects.create(name="tea")
    run_id = osprotocol.start(ship, order.pk)
    assert Order.objects.get().state == "new"
    if "fail" in request.POST:
        raise RuntimeError("the card was declined")
    return HttpResponse(run_id)


urlpatterns = [path("checkout", checkout)]
