//! Rehearses each path of a payment in a sandbox, with the requests that a sale builds. It uses Stripe's test payment
//! methods, because Stripe refuses card numbers from most accounts. Every payment ends refunded or cancelled.

use engine::types::saga::{IntentOptions, PaymentTask, PaymentTaskStep, ShopId};
use engine::types::text::{IntentId, PaymentMethod};
use engine::{Money, OrderId, RefundId, ReservationId, ShardId, UnixMillis};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Finding, Preflight, Step};
use crate::amount_limits;
use crate::client::{CallOutcome, Endpoint, Intent, IntentStatus, Page, ProviderCall, Refund};

const GOOD_CARD: &str = "pm_card_visa";
const DECLINED_CARD: &str = "pm_card_visa_chargeDeclined";
const AUTHENTICATED_CARD: &str = "pm_card_authenticationRequired";
/// No cluster has this shard, so the nodes ignore the webhooks of these payments.
const SHARD: ShardId = ShardId(0x0fff);

/// A step ends at its first finding that is not ok.
type StepResult = Result<Finding, Finding>;

struct TestPayment {
    task: PaymentTask,
    method: PaymentMethod,
    intent: IntentId,
}

struct Rehearsal<'a> {
    preflight: &'a Preflight<'a>,
    /// The number of ids issued so far.
    id_count: u64,
    captured: Vec<TestPayment>,
}

#[derive(Deserialize)]
struct ConfirmationToken {
    id: String,
}

impl Preflight<'_> {
    pub(super) async fn rehearse_payments(&self, steps: &mut Vec<Step>) {
        let mut record =
            |name, result: StepResult| steps.push(result.unwrap_or_else(|finding| finding).named(name));
        let mut rehearsal = Rehearsal { preflight: self, id_count: 0, captured: Vec::new() };

        let default_prices = [Money { amount: 100, currency: constant("usd") }];
        for price in if self.prices.is_empty() { &default_prices } else { self.prices } {
            record("payment", rehearsal.pay(*price, constant(GOOD_CARD), false).await);
        }
        let Some(price) = rehearsal.captured.first().map(|payment| payment.task.price) else {
            return record("other_paths", Err(Finding::not_checked("they need a captured payment")));
        };

        record("confirmation_token", rehearsal.pay_with_token(price).await);
        record("decline", rehearsal.decline(price).await);
        record("three_d_secure", rehearsal.abandon_authentication(price).await);
        match rehearsal.refund_part().await {
            Ok((call, refund)) => {
                record("partial_refund", Ok(Finding::ok(format!("created {:?}", refund.id))));
                record("replayed_key", rehearsal.replay(&call, &refund).await);
            }
            Err(finding) => record("partial_refund", Err(finding)),
        }
        record("full_refund", rehearsal.refund_all().await);
    }
}

impl Rehearsal<'_> {
    async fn pay(&mut self, price: Money, method: PaymentMethod, is_token: bool) -> StepResult {
        let payment = self.create(price, method, is_token).await?;
        let order = self.next_id(OrderId::new);
        let capture = async {
            let authorized = self.confirm(&payment).await;
            let authorized = authorized.map_err(|outcome| Finding::of_needed_call("authorize", &outcome))?;
            expect_status(&authorized, &IntentStatus::RequiresCapture)?;

            let call = ProviderCall::capture_intent(&payment.task, &payment.intent, order, 0);
            expect_status(&self.send("capture", &call).await?, &IntentStatus::Succeeded)
        };
        if let Err(finding) = capture.await {
            // The finding matters more, and an authorization that stays expires by itself.
            drop(self.cancel(&payment).await);
            return Err(finding);
        }

        let detail = format!("authorized and captured {}: {}", describe_price(price), payment.intent);
        self.captured.push(payment);
        Ok(Finding::ok(detail))
    }

    /// Pays as the sale page does. A test helper stands in for Stripe.js.
    async fn pay_with_token(&mut self, price: Money) -> StepResult {
        let path = ["test_helpers", "confirmation_tokens"];
        let account = &self.preflight.account.name;
        let call =
            ProviderCall::for_check(account, Endpoint::CreateIntent, &path, &[("payment_method", GOOD_CARD)]);
        let token = self.preflight.send::<ConfirmationToken>(&call).await;
        let token =
            token.map_err(|outcome| Finding::of_optional_call("the use of test helpers", &outcome))?;
        self.pay(price, parse_id(&token.id)?, true).await
    }

    async fn decline(&mut self, price: Money) -> StepResult {
        let payment = self.create(price, constant(DECLINED_CARD), false).await?;
        let confirmed = self.confirm(&payment).await;
        self.cancel(&payment).await?;

        match confirmed {
            Err(CallOutcome::Declined(decline)) => {
                Ok(Finding::ok(format!("declined with {:?}, and cancelled", decline.code)))
            }
            Err(outcome) => Err(Finding::of_needed_call("try a bad card", &outcome)),
            Ok(_) => {
                Err(Finding::warning(format!("{DECLINED_CARD} was not declined; try a decline in a browser")))
            }
        }
    }

    async fn abandon_authentication(&mut self, price: Money) -> StepResult {
        let payment = self.create(price, constant(AUTHENTICATED_CARD), false).await?;
        let confirmed = self.confirm(&payment).await;
        self.cancel(&payment).await?;

        let intent = confirmed.map_err(|outcome| Finding::of_needed_call("start 3-D Secure", &outcome))?;
        expect_status(&intent, &IntentStatus::RequiresAction)?;
        if intent.next_action.is_none() || intent.client_secret.is_none() {
            return Err(Finding::warning(
                "Stripe named no action for the buyer; try 3-D Secure in a browser",
            ));
        }
        Ok(Finding::ok("required, abandoned and cancelled"))
    }

    /// Refunds a third of the first payment, so that there is room for a replay to be paid again by mistake.
    async fn refund_part(&mut self) -> Result<(ProviderCall, Refund), Finding> {
        let id = self.next_id(RefundId::new);
        let TestPayment { task, intent, .. } = &self.captured[0];
        let step = amount_limits(task.price.currency).map_or(1, |limits| limits.step);
        let amount = task.price.amount / 3 / step * step;
        if amount == 0 {
            return Err(Finding::not_checked("the price is too low to divide"));
        }

        let call = ProviderCall::create_refund(task, id, intent, amount, 0);
        let refund = self.refund(&call).await?;
        Ok((call, refund))
    }

    async fn replay(&self, call: &ProviderCall, first: &Refund) -> StepResult {
        if self.send::<Refund>("repeat a refund", call).await?.id == first.id {
            return Ok(Finding::ok("the repeated refund was paid once"));
        }
        Err(Finding::failed(
            "the repeated refund was paid twice; make sure that no proxy removes the `Idempotency-Key` header",
        ))
    }

    /// Refunds what is left of each payment, and reads it back as a sync does.
    async fn refund_all(&mut self) -> StepResult {
        let mut first_problem = None;
        for payment in std::mem::take(&mut self.captured) {
            // Go on after a problem, because `reconcile` lists a payment that stays.
            first_problem = first_problem.or(self.refund_rest(&payment).await.err());
        }
        first_problem.map_or(Ok(Finding::ok("every test payment is refunded")), Err)
    }

    async fn refund_rest(&mut self, TestPayment { task, intent, .. }: &TestPayment) -> Result<(), Finding> {
        let list = ProviderCall::list_refunds(&task.account, intent, None);
        let refunds = self.send::<Page<Refund>>("list refunds", &list).await?.data;
        let refunded: u64 =
            refunds.iter().filter(|refund| refund.has_not_failed()).filter_map(|refund| refund.amount).sum();

        let rest = task.price.amount.saturating_sub(refunded);
        let id = self.next_id(RefundId::new);
        self.refund(&ProviderCall::create_refund(task, id, intent, rest, 0)).await?;

        let read: Intent =
            self.send("read a payment", &ProviderCall::get_intent(&task.account, intent)).await?;
        if read.expanded_charge().and_then(|charge| charge.amount_refunded) == Some(task.price.amount) {
            return Ok(());
        }
        Err(Finding::warning(format!("Stripe does not show {intent} as refunded in full; see its dashboard")))
    }

    async fn create(
        &mut self,
        price: Money,
        method: PaymentMethod,
        is_token: bool,
    ) -> Result<TestPayment, Finding> {
        let mut options = IntentOptions::default();
        options.payment.is_confirmation_token = is_token;
        options.item.0 = Some((1, constant("flashsale config check")));
        options.extension.shop = Some(ShopId(self.preflight.random));
        let task = PaymentTask {
            reservation: self.next_id(ReservationId::new),
            attempt: 1,
            account: self.preflight.account.name.clone(),
            product: constant("config-check"),
            buyer: constant("config-check"),
            price,
            step_started_at: UnixMillis(self.preflight.now_ms),
            deadline: UnixMillis::NEVER,
            pending_event: None,
            intent_options: Some(Box::new(options)),
            extension: Default::default(),
            step: PaymentTaskStep::Create { method: method.clone() },
        };

        let action = format!("create a payment of {}", describe_price(price));
        let intent: Intent = self.send(&action, &ProviderCall::create_intent(&task, &method, 0)).await?;
        Ok(TestPayment { task, method, intent: parse_id(&intent.id)? })
    }

    async fn confirm(
        &self,
        TestPayment { task, method, intent }: &TestPayment,
    ) -> Result<Intent, CallOutcome> {
        self.preflight.send(&ProviderCall::confirm_intent(task, intent, method, None, 0)).await
    }

    async fn cancel(&self, payment: &TestPayment) -> Result<(), Finding> {
        let call = ProviderCall::cancel_intent(&payment.task, &payment.intent, 0);
        expect_status(&self.send("cancel a payment", &call).await?, &IntentStatus::Canceled)
    }

    async fn refund(&self, call: &ProviderCall) -> Result<Refund, Finding> {
        let refund: Refund = self.send("refund", call).await?;
        if refund.has_not_failed() {
            return Ok(refund);
        }
        Err(Finding::failed(format!("the refund {:?} failed; Stripe's dashboard has the reason", refund.id)))
    }

    async fn send<T: DeserializeOwned>(&self, action: &str, call: &ProviderCall) -> Result<T, Finding> {
        self.preflight.send(call).await.map_err(|outcome| Finding::of_needed_call(action, &outcome))
    }

    fn next_id<T>(&mut self, new: fn(ShardId, u64, u64) -> T) -> T {
        self.id_count += 1;
        new(SHARD, self.preflight.now_ms, self.preflight.random.wrapping_add(self.id_count))
    }
}

/// Another status is no definite failure: a Radar rule can ask for 3-D Secure, and stripe-mock keeps no state.
fn expect_status(intent: &Intent, expected: &IntentStatus) -> Result<(), Finding> {
    if intent.status == *expected {
        return Ok(());
    }
    Err(Finding::warning(format!(
        "the request was accepted, but the payment is {:?} instead of {:?}; try this path in a browser",
        intent.status.as_str(),
        expected.as_str()
    )))
}

fn describe_price(Money { amount, currency }: Money) -> String {
    format!("{amount} {currency} (minor units)")
}

fn parse_id<T: std::str::FromStr>(id: &str) -> Result<T, Finding> {
    id.parse()
        .map_err(|_| Finding::warning(format!("{id:?} is not an id of Stripe's; check `payment.base_url`")))
}

fn constant<T: std::str::FromStr>(text: &'static str) -> T {
    text.parse().ok().expect("the constant is valid")
}
