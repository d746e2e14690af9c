"""Stands for the payment service: tells the shop that an order was paid, signed as Stripe does.

python examples/shop/pay.py ORDER AMOUNT < secret
"""

import hashlib
import hmac
import json
import sys
import time
import uuid
from urllib.request import Request, urlopen

ADDRESS = "http://127.0.0.1:8321/webhooks/payment"


def pay(order: str, amount: int, secret: str, address: str = ADDRESS) -> None:
    event = {"id": f"evt_{uuid.uuid4()}", "type": "payment.succeeded", "order": order, "amount": amount}
    body, now = json.dumps(event).encode(), int(time.time())
    signature = hmac.new(secret.encode(), f"{now}.".encode() + body, hashlib.sha256).hexdigest()
    headers = {"Content-Type": "application/json", "Stripe-Signature": f"t={now},v1={signature}"}
    with urlopen(Request(address, body, headers), timeout=10) as answer:
        print(answer.read().decode())


if __name__ == "__main__":
    pay(sys.argv[1], int(sys.argv[2]), sys.stdin.readline().strip(), *sys.argv[3:])
