"""Runs external_checkout.py against a node and the Stripe simulator. FLASHSALE names a test build of the binary."""

import hmac
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

from external_checkout import Api, Rejected, Shop, WebhookServer, ignoring

HOLD_MINUTES = 10
GRACE_MINUTES = 15
DECLINED = "pm_card_chargeDeclined"
# The first refund takes effect but its response is lost, so that the shop has to retry.
FAULTS = '[[fault]]\nkind = "reset_after"\nstep = "refund"\ntimes = 1\n'


@contextmanager
def running(*args, **env):
    command = [os.environ["FLASHSALE"], *args, "--json"]
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(command, env=os.environ | env, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        try:
            ready = process.stdout.readline()
            if not ready:
                log.seek(0)
                raise RuntimeError(log.read())
            yield json.loads(ready)
        finally:
            process.send_signal(signal.SIGINT)
            process.wait()


def wait_until(condition, between=lambda: time.sleep(0.05)):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        between()


@contextmanager
def losing_response(api, suffix):
    call = api.call

    def lose(method, path, *args, **options):
        result = call(method, path, *args, **options)
        if path.endswith(suffix):
            raise OSError("the response was lost")
        return result

    with patch.object(api, "call", lose):
        yield


class ExternalCheckout(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.data = work / "cluster"
        cls.clock = work / "clock"
        cls.clock.write_text("0")
        cls.node = cls.enterClassContext(ExitStack())
        url = cls.start_node()
        cls.admin = Api(url, (cls.data / "admin.token").read_text().strip())
        cls.service = Api(url, (cls.data / "service.token").read_text().strip())
        (work / "faults.toml").write_text(FAULTS)
        simulator = running("simulator", "--port=0", "--data", work / "stripe", "--faults", work / "faults.toml")
        # `main` has the first account to itself.
        cls.stripe = Api(cls.enterClassContext(simulator)["url"], "sk_test_flashsale_0002", takes_forms=True)

    @classmethod
    def start_node(cls):
        up = running("up", "--nodes=1", "--http-port=0", "--data", cls.data, FLASHSALE_WALL_CLOCK_OFFSET=cls.clock)
        return cls.node.enter_context(up)["nodes"][0]["http"]

    def setUp(self):
        self.shop = self.open_shop()
        # The provider's own deliveries wait at `webhooks`, so that a test decides when events reach `server`.
        self.webhooks = self.enterContext(WebhookServer(self.shop))
        self.webhooks.timeout = 1
        self.server = self.enterContext(WebhookServer(self.shop))
        self.stripe.call("POST", f"/v1/webhook_endpoints/{self.server.endpoint['id']}", {"disabled": "true"})
        self.product = self.create_product(uuid4())
        self.hold = self.shop.reserve("alice", "cart-1", self.product, 1)

    def open_shop(self):
        shop = Shop(self.service, self.stripe, self.data.with_name("shop.sqlite"))
        self.addCleanup(shop.db.close)
        return shop

    def create_product(self, product, stock=1):
        body = {"name": "Sneaker", "price": {"amount": 9900, "currency": "usd"}, "payment": "external"}
        return self.admin.call("PUT", f"/v1/products/{product}", body | {"stock": stock, "max_per_buyer": stock})["id"]

    def read(self, path):
        return self.admin.call("GET", f"/v1/{path}")

    def status(self, hold=None):
        with ignoring("not_found"):
            return self.read(f"reservations/{hold or self.hold}")["status"]

    def orders(self):
        return self.read(f"products/{self.product}/orders?consistent=true")["data"]

    def refunds(self, intent):
        return [refund["amount"] for refund in self.stripe.call("GET", f"/v1/refunds?payment_intent={intent}")["data"]]

    def advance_clock(self, minutes):
        # Log time follows a jump of the wall clock only after a restart.
        self.node.close()
        self.clock.write_text(str(int(self.clock.read_text()) + minutes * 60_000))
        self.admin.url = self.service.url = self.start_node()

    def expire(self):
        self.advance_clock(HOLD_MINUTES + GRACE_MINUTES)
        wait_until(lambda: self.status() == "expired")

    def forget(self):
        self.advance_clock(25 * 60)
        # An idle shard drops old records only with its next command.
        self.create_product(f"{self.product}.other")
        wait_until(lambda: self.status() is None)

    def pay(self, card="pm_card_visa", intent=None):
        intent = intent or self.shop.start_payment(self.hold)["id"]
        body = {"payment_method": card, "return_url": "https://shop.example/thanks"}
        with ignoring("card_declined"):
            self.stripe.call("POST", f"/v1/payment_intents/{intent}/confirm", body)
        return intent

    def receive_webhook(self, intent):
        wait_until(lambda: self.shop.payment(intent)["status"] != "open", self.webhooks.handle_request)

    def event(self, intent, kind="succeeded"):
        events = self.stripe.call("GET", f"/v1/events?type=payment_intent.{kind}")["data"]
        return next(json.dumps(event) for event in events if event["data"]["object"]["id"] == intent)

    def sign(self, event, age=0, secret=None):
        timestamp = int(time.time()) - age
        secret = secret or self.server.endpoint["secret"]
        digest = hmac.digest(secret.encode(), f"{timestamp}.{event}".encode(), "sha256")
        return {"Stripe-Signature": f"t={timestamp},v1=00,v1={digest.hex()}"}

    def deliver(self, event, status=204, headers=None):
        with closing(HTTPConnection(*self.server.server_address)) as connection:
            connection.request("POST", "/", event, self.sign(event) if headers is None else headers)
            self.server.handle_request()
            self.assertEqual(connection.getresponse().status, status)

    def assert_ordered(self, intent):
        [order] = self.orders()
        self.assertEqual((order["payment_id"], order["amount"]), (intent, 10395))
        self.assertEqual(order["charges"], [{"type": "shipping", "amount": 495}])
        self.assertEqual(self.shop.payment(intent)["order_id"], order["id"])
        self.assertEqual(self.refunds(intent), [])

    def assert_refunded(self, intent):
        self.assertEqual(self.orders(), [])
        self.assertEqual(self.refunds(intent), [10395])

    def test_the_script_buys_a_unit(self):
        script = Path(__file__).with_name("external_checkout.py")
        options = ["--data", self.data, "--url", self.admin.url, "--stripe", self.stripe.url]
        command = [sys.executable, script, self.create_product(uuid4()), *options]
        run = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(run.stdout, f"{DECLINED}: cancelled\npm_card_visa: ordered\n", run.stderr)

    def test_a_cart_gets_a_new_hold_only_after_its_hold_ended(self):
        for end in [lambda: self.shop.give_up(self.hold), self.expire]:
            self.assertEqual(self.shop.reserve("alice", "cart-1", self.product, 1), self.hold)
            end()
            with losing_response(self.service, "/reservations"):
                self.assertRaises(OSError, self.shop.reserve, "alice", "cart-1", self.product, 1)
            self.hold = self.shop.reserve("alice", "cart-1", self.product, 1)
            self.assertEqual(self.status(), "held")

    def test_a_payment_keeps_the_charges_of_its_hold(self):
        for is_included, is_late, total in [(False, False, 11781), (False, True, 11781), (True, False, 9900)]:
            self.product = self.create_product(uuid4())
            rates = {"tax_rates": {"DE": 19}, "tax_included": is_included}
            self.admin.call("PATCH", f"/v1/groups/{self.product}", rates)
            self.hold = self.shop.reserve("alice", "cart-2", self.product, 1)
            charges = self.read(f"reservations/{self.hold}")["charges"]
            intent = self.pay()
            if is_late:
                self.expire()
            self.deliver(self.event(intent))

            [order] = self.orders()
            self.assertEqual((order["amount"], order["charges"]), (total, charges))
            self.shop.refund_line(order["id"], self.product)
            self.assertEqual(self.refunds(intent), [total])

    def test_a_repeated_event_creates_one_order(self):
        intent = self.pay()
        self.receive_webhook(intent)
        self.deliver(self.event(intent))
        self.assert_ordered(intent)

    def test_a_second_attempt_has_the_grace_period(self):
        self.receive_webhook(self.pay(DECLINED))
        self.assertEqual(self.status(), "held")
        intent = self.shop.start_payment(self.hold)["id"]
        unpaid = self.shop.reserve("bob", "cart-2", self.create_product(f"{self.product}.other"), 1)
        self.advance_clock(HOLD_MINUTES)
        wait_until(lambda: self.status(unpaid) == "expired")
        self.receive_webhook(self.pay(intent=intent))
        self.assertEqual(self.status(), "paid")
        self.assert_ordered(intent)

    def test_a_late_failure_does_not_end_the_next_attempt(self):
        declined = self.pay(DECLINED)
        self.shop.start_payment(self.hold)
        self.deliver(self.event(declined, "payment_failed"))
        self.assertEqual(self.status(), "paying")

    def test_a_payment_keeps_its_hold_until_its_event_arrives(self):
        intent = self.pay(DECLINED)
        self.pay(intent=intent)
        self.deliver(self.event(intent, "payment_failed"))
        self.assertRaisesRegex(Rejected, "conflict", self.shop.give_up, self.hold)
        self.assertRaisesRegex(Rejected, "conflict", self.shop.start_payment, self.hold)
        self.deliver(self.event(intent))
        self.assert_ordered(intent)

    def test_an_interrupted_attempt_does_not_block_the_next(self):
        with losing_response(self.service, "/checkout"):
            self.assertRaises(OSError, self.shop.start_payment, self.hold)
        intent = self.pay()
        self.receive_webhook(intent)
        self.assert_ordered(intent)

    def test_giving_up_frees_the_unit_and_ends_the_payment(self):
        intent = self.pay(DECLINED)
        self.shop.give_up(self.hold)
        self.shop.give_up(self.hold)
        self.assertEqual(self.status(), "cancelled")
        self.assertRaisesRegex(Rejected, "unexpected_state", self.pay, intent=intent)

    def test_a_late_payment_orders_a_free_unit_once(self):
        intent = self.pay()
        self.expire()
        with losing_response(self.service, "/confirm"):
            self.deliver(self.event(intent), 503)
        self.deliver(self.event(intent))
        self.assert_ordered(intent)
        self.assertEqual(self.status(), "expired")

    def test_a_refunded_payment_never_orders_a_unit_that_came_back(self):
        intent = self.pay()
        self.expire()
        other = self.shop.reserve("bob", "cart-2", self.product, 1)
        with losing_response(self.stripe, "/refunds"):
            self.deliver(self.event(intent), 503)
        self.shop.give_up(other)
        self.server.shop = self.open_shop()
        self.deliver(self.event(intent))
        self.assert_refunded(intent)

    def test_a_forgotten_reservation_keeps_its_order(self):
        intent = self.pay()
        with losing_response(self.service, "/confirm"):
            self.deliver(self.event(intent), 503)
        self.forget()
        self.deliver(self.event(intent))
        self.assert_ordered(intent)

    def test_a_forgotten_reservation_without_an_order_is_refunded(self):
        intent = self.pay()
        self.expire()
        self.forget()
        self.deliver(self.event(intent))
        self.assert_refunded(intent)

    def test_wrong_settings_refund_nothing(self):
        intent = self.pay()
        for setting, value in [("token", "wrong"), ("url", f"{self.service.url}/v1")]:
            with patch.object(self.service, setting, value):
                self.deliver(self.event(intent), 503)
        self.deliver(self.event(intent))
        self.assert_ordered(intent)

    def test_only_an_authentic_event_of_a_known_payment_counts(self):
        intent = self.pay()
        event = self.event(intent)
        for headers in [
            {},
            {"Stripe-Signature": "t=nan,v1=00"},
            {"Stripe-Signature": f"t={int(time.time())},v1=é"},
            self.sign(event, secret="whsec_other"),
            self.sign(event, age=600),
            self.sign(event, age=-600),
            self.sign(event + " "),
        ]:
            self.deliver(event, 400, headers)
        self.deliver("", 400, {"Content-Length": "1000000"})
        self.deliver(event.replace(intent, "pi_other"))
        self.assertEqual(self.status(), "paying")

    def test_a_line_is_refunded_and_restocked_once(self):
        group = uuid4()
        kept = self.create_product(f"{group}.42", stock=2)
        refunded = self.create_product(f"{group}.43", stock=2)
        self.admin.call("PATCH", f"/v1/groups/{group}", {"carts": True})
        lines = [{"product_id": product, "quantity": 2} for product in [kept, refunded]]
        self.hold = self.service.call("POST", f"/v1/groups/{group}/reservations", {"lines": lines}, buyer="bob")["id"]
        intent = self.pay()
        self.receive_webhook(intent)
        order_id = self.shop.payment(intent)["order_id"]

        with losing_response(self.stripe, "/refunds"):
            self.assertRaises(OSError, self.shop.refund_line, order_id, refunded)
        self.shop.refund_line(order_id, refunded)
        self.shop.refund_line(order_id, refunded)
        order = self.read(f"orders/{order_id}")
        self.assertEqual(self.refunds(intent), [19800])
        self.assertEqual(order["refunded_amount"], 19800)
        self.assertEqual([line["refunded_quantity"] for line in order["lines"]], [0, 2])
        self.assertEqual([line["returned_quantity"] for line in order["lines"]], [0, 2])


if __name__ == "__main__":
    unittest.main(buffer=True)
