"""Buyers who hold units throughout a test, and the check that the cluster has lost none of their holds."""

import json
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPException, HTTPSConnection
from itertools import count, cycle
from threading import Event
from typing import Any

from guides import Shell
from processes import TIMEOUT_SECONDS, wait_until

# Enough to reach several shards.
PRODUCTS = [f"shoe-{size}" for size in range(38, 46)]
SECONDS_BETWEEN_BUYERS = 0.2
REQUEST_TIMEOUT_SECONDS = 20


class Sale:
    def __init__(self, cleanup: ExitStack, operator: Shell, addresses: list[str], service_token: str) -> None:
        self.operator = operator
        self.addresses = cycle(addresses)
        self.token = service_token
        self.context = ssl.create_default_context(cafile=operator.directory / operator.env["FLASHSALE_CA"])
        self.holds: dict[str, str] = {}
        self.ended = Event()

        terms = "--price=100 --currency=usd --stock=1000000 --payment=external --hold-seconds=24h"
        for product in PRODUCTS:
            operator.run(f"flashsale product put {product} --name=Shoe {terms}")

        self.buyers = cleanup.enter_context(ThreadPoolExecutor()).submit(self.buy)
        cleanup.callback(self.ended.set)

    def buy(self) -> None:
        for number in count():
            if self.ended.wait(SECONDS_BETWEEN_BUYERS):
                return
            buyer = f"buyer-{number}"
            product = PRODUCTS[number % len(PRODUCTS)]
            self.holds[buyer] = self.request(f"/v1/products/{product}/reservations", buyer, {"quantity": 1})["id"]

    def request(self, path: str, buyer: str | None, body: object = None) -> Any:
        """Retries on the next address with the same key, as a client must while a node is down."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        if buyer:
            headers |= {"Buyer-Id": buyer, "Idempotency-Key": buyer}

        def send() -> Any:
            assert not self.ended.is_set(), "the test has ended"
            connection = HTTPSConnection(next(self.addresses), timeout=REQUEST_TIMEOUT_SECONDS, context=self.context)
            with closing(connection):
                try:
                    connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
                    response = connection.getresponse()
                    text = response.read().decode()
                except HTTPException as error:
                    raise ConnectionError(error) from error

            if response.status in (503, 504):
                raise ConnectionError(text)
            assert response.status in (200, 201), f"{path}: {response.status} {text}"
            return json.loads(text)

        return wait_until(send)

    def hold_in_bulk(self, thousands: int) -> None:
        """Gives the shards enough data that a replica takes a while to catch up."""
        for batch in range(thousands):
            attempt = {"product_id": PRODUCTS[batch % len(PRODUCTS)], "idempotency_key": "bulk", "quantity": 1}
            attempts = [attempt | {"buyer_id": f"bulk-{batch}-{number}"} for number in range(1000)]
            self.request("/v1/reservations/batch", None, {"attempts": attempts})

    def wait_for_buyers(self) -> None:
        """Waits until every product has got another hold."""
        wanted = len(self.holds) + len(PRODUCTS) + 1
        wait_until(lambda: self.buyers.done() or len(self.holds) >= wanted)
        if self.buyers.done():
            self.buyers.result()

    def check(self) -> None:
        """Checks that the sale goes on, that every node has caught up, and that every acknowledged hold exists."""
        self.wait_for_buyers()
        # With --strict, each answer covers all nodes but the named one.
        for node in (1, 2):
            self.operator.run(f"flashsale cluster can-stop {node} --strict --within {TIMEOUT_SECONDS - 10}")

        for buyer, hold in self.holds.copy().items():
            status = self.request(f"/v1/reservations/{hold}", buyer)["status"]
            assert status == "held", f"the hold {hold} of {buyer} is {status}"
        self.operator.run("flashsale audit")
