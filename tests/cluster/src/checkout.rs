//! Simulated customers that pay by card through the payment provider.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use reqwest::redirect::Policy;
use serde_json::{Value, json};

use crate::api::{Api, ReservationRequest, abandon_payment_request};
use crate::client::{ApiRequest, http_client_builder};
use crate::failure_report::Timeline;
use crate::local_cluster::Cluster;
use crate::order::timestamp_field;
use crate::payment_provider::PaymentProviderSimulator;
use crate::product::Product;
use crate::reservation_attempt::{HoldState, ReservationAttempt};
use crate::rng::TestRng;
use crate::settings::ClusterSettings;
use crate::stock_sampler::StockSampler;

/// Default time allowed for a payment, including faults and elections.
const PAYMENT_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval at which a customer polls the payment status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Return URL for 3-D Secure redirects. It is never requested.
const RETURN_URL: &str = "http://127.0.0.1:9/back";

/// A test card and the cardholder's response to a 3-D Secure challenge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TestCard {
    pub payment_method: &'static str,
    /// Challenge outcome to submit, or `None` to abandon the payment.
    pub challenge_outcome: Option<&'static str>,
    /// Whether the cardholder responds only after the reservation's expiry time.
    pub responds_late: bool,
    /// Whether the cardholder cancels the payment through the API instead of responding.
    pub cancels_challenge: bool,
}

impl TestCard {
    pub const GOOD: TestCard = TestCard::new("pm_card_visa", None);
    pub const INSUFFICIENT_FUNDS: TestCard =
        TestCard::new("pm_card_visa_chargeDeclinedInsufficientFunds", None);
    pub const AUTH_SUCCEEDS: TestCard = TestCard::new("pm_card_authenticationRequired", Some("succeed"));
    pub const AUTH_FAILS: TestCard = TestCard::new("pm_card_authenticationRequired", Some("fail"));
    pub const AUTH_ABANDONED: TestCard = TestCard::new("pm_card_authenticationRequired", None);
    pub const AUTH_CANCELLED: TestCard = TestCard { cancels_challenge: true, ..TestCard::AUTH_ABANDONED };
    pub const DECLINED_AFTER_AUTH: TestCard =
        TestCard::new("pm_card_threeDSecureRequiredChargeDeclined", Some("succeed"));

    /// The payment succeeds. Its refunds report success and fail five seconds later.
    pub const REFUND_FAILS: TestCard = TestCard::new("pm_card_refundFail", None);
    /// The payment succeeds. Its refunds stay pending for five seconds.
    pub const REFUND_PENDS: TestCard = TestCard::new("pm_card_pendingRefund", None);

    const fn new(payment_method: &'static str, challenge_outcome: Option<&'static str>) -> TestCard {
        TestCard { payment_method, challenge_outcome, responds_late: false, cancels_challenge: false }
    }

    /// Makes the cardholder pass a challenge, even if the card does not normally require one.
    pub const fn passing_challenge(self) -> TestCard {
        TestCard { challenge_outcome: Some("succeed"), ..self }
    }

    /// Makes the cardholder respond to the challenge only after the reservation's expiry time.
    pub const fn responding_late(self) -> TestCard {
        TestCard { responds_late: true, ..self }
    }

    fn to_json(self) -> Value {
        json!({ "payment_method": self.payment_method, "return_url": RETURN_URL })
    }
}

/// A buyer and the cards that they try, in order.
#[derive(Clone, Debug)]
pub struct Customer {
    pub product: String,
    pub buyer: String,
    /// Whether the customer reserves and pays in one request instead of two.
    pub pays_when_reserving: bool,
    pub cards: Vec<TestCard>,
}

impl Customer {
    /// Creates a customer that reserves and pays in separate requests.
    pub fn new(product: &str, customer_number: usize, cards: &[TestCard]) -> Customer {
        let (product, buyer) = (product.to_owned(), format!("customer-{customer_number}"));
        Customer { product, buyer, pays_when_reserving: false, cards: cards.to_vec() }
    }

    /// Makes the customer reserve and pay in one request.
    pub fn paying_when_reserving(self) -> Customer {
        Customer { pays_when_reserving: true, ..self }
    }

    fn idempotency_key(&self) -> String {
        format!("attempt-{}", self.buyer)
    }

    /// Builds the customer's reservation or purchase request.
    pub fn reservation_request(&self) -> ApiRequest {
        let (route, mut body) = match self.cards.first().filter(|_| self.pays_when_reserving) {
            Some(card) => ("purchases", card.to_json()),
            None => ("reservations", json!({})),
        };
        body["quantity"] = json!(1);
        let path = format!("/v1/products/{}/{route}", self.product);
        ApiRequest::post(path).buyer(&self.buyer).idempotency_key(self.idempotency_key()).body(body)
    }

    fn payment_request(&self, reservation: &str, card_index: usize, card: TestCard) -> ApiRequest {
        let path = format!("/v1/reservations/{reservation}/payment");
        let key = format!("pay-{}-{card_index}", self.buyer);
        ApiRequest::post(path).buyer(&self.buyer).idempotency_key(key).body(card.to_json())
    }
}

/// Result of paying with one card. `Paid` holds the order id.
enum PaymentResult {
    Paid(String),
    Declined,
    Expired,
    /// The customer abandoned the 3-D Secure challenge.
    Abandoned,
    Unknown,
}

/// Runs customers through reservation and payment. Clones share the count of payments in flight.
#[derive(Clone, Debug)]
pub struct CheckoutClient {
    api: Api,
    timeline: Timeline,
    seed: u64,
    payment_timeout: Duration,
    browser: reqwest::Client,
    in_flight_payments: Arc<AtomicU64>,
}

impl CheckoutClient {
    pub fn new(cluster: &Cluster) -> CheckoutClient {
        let browser = http_client_builder().redirect(Policy::none()).build();
        CheckoutClient {
            api: cluster.api.clone(),
            timeline: cluster.timeline.clone(),
            seed: cluster.seed,
            payment_timeout: PAYMENT_TIMEOUT,
            browser: browser.expect("HTTP client builds"),
            in_flight_payments: Arc::default(),
        }
    }

    /// Sets the time allowed for each payment.
    pub fn with_timeout(self, payment_timeout: Duration) -> CheckoutClient {
        CheckoutClient { payment_timeout, ..self }
    }

    /// Returns the number of payments whose result is still being polled.
    pub fn payments_in_flight(&self) -> u64 {
        self.in_flight_payments.load(Relaxed)
    }

    /// Runs all customers, `concurrency` at a time, until each has finished or abandoned its payment.
    pub async fn run_all(self, customers: Vec<Customer>, concurrency: usize) -> Vec<ReservationAttempt> {
        use futures_util::StreamExt;
        let runs = customers.into_iter().enumerate().map(|(number, customer)| {
            let checkout = self.clone();
            async move { checkout.run(&customer, number as u64).await }
        });
        futures_util::stream::iter(runs).buffer_unordered(concurrency).collect().await
    }

    /// Reserves and pays as `customer`. `customer_number` and the test's seed determine which nodes get the
    /// requests.
    pub async fn run(&self, customer: &Customer, customer_number: u64) -> ReservationAttempt {
        let mut rng = TestRng::new(self.seed, customer_number);
        let result = self
            .api
            .send_with_retry(rng.pick(&self.api.client.members()), &customer.reservation_request())
            .await;
        let reservation_request =
            ReservationRequest::new(&customer.product, &customer.buyer, customer.idempotency_key());
        let mut record = ReservationAttempt::new(reservation_request, &result);
        if let Some(reservation) = record.reservation().map(str::to_owned) {
            record.hold_state = self.pay(customer, &reservation, &mut rng).await;
        }
        record
    }

    /// Tries the customer's cards in order until one is not declined.
    pub async fn pay(&self, customer: &Customer, reservation: &str, rng: &mut TestRng) -> HoldState {
        for (card_index, &card) in customer.cards.iter().enumerate() {
            if card_index > 0 || !customer.pays_when_reserving {
                let request = customer.payment_request(reservation, card_index, card);
                let result = self.api.send_with_retry(rng.pick(&self.api.client.members()), &request).await;
                let status = result.response.as_ref().map(|response| response.status);
                if status == Some(410) {
                    return HoldState::Expired;
                }
                if status != Some(202) {
                    self.timeline.record(format!("{reservation} cannot be paid: {result:?}"));
                    return HoldState::Unknown;
                }
            }
            self.in_flight_payments.fetch_add(1, Relaxed);
            let payment = self.poll_payment(customer, reservation, card, rng).await;
            self.in_flight_payments.fetch_sub(1, Relaxed);
            match payment {
                PaymentResult::Paid(order) => return HoldState::Paid { order },
                PaymentResult::Declined => {}
                PaymentResult::Expired => return HoldState::Expired,
                PaymentResult::Abandoned => return HoldState::Paying,
                PaymentResult::Unknown => return HoldState::Unknown,
            }
        }
        HoldState::Held
    }

    /// Polls a payment until it has a result, responding to a 3-D Secure challenge if there is one.
    async fn poll_payment(
        &self,
        customer: &Customer,
        reservation: &str,
        card: TestCard,
        rng: &mut TestRng,
    ) -> PaymentResult {
        let (started_at, mut is_challenge_submitted) = (Instant::now(), false);
        let path = format!("/v1/reservations/{reservation}");
        let poll_request = ApiRequest::get(path).buyer(&customer.buyer);
        let mut last_body = Value::Null;
        while started_at.elapsed() < self.payment_timeout {
            tokio::time::sleep(POLL_INTERVAL).await;
            let result = self.api.send_with_retry(rng.pick(&self.api.client.members()), &poll_request).await;
            let Some(response) = result.response else { continue };
            let challenge_url = &response.body["payment"]["next_action"]["redirect_to_url"]["url"];
            match (response.str_field("status"), challenge_url.as_str()) {
                ("paid", _) => return PaymentResult::Paid(response.str_field("order_id").to_owned()),
                ("held", _) if response.body["payment"]["status"] == "declined" => {
                    return PaymentResult::Declined;
                }
                ("held", _) if response.body["payment"]["error"]["code"] == "payment_cancelled" => {
                    return PaymentResult::Declined;
                }
                ("expired", _) => return PaymentResult::Expired,
                ("paying", Some(_)) if card.responds_late && !is_past_expiry(&response.body) => {}
                ("paying", Some(_)) if card.cancels_challenge => {
                    // The result is ignored. If the request fails, the next poll still shows the challenge
                    // and this branch runs again.
                    let request = abandon_payment_request(reservation, &customer.buyer);
                    self.api.send_with_retry(response.node, &request).await;
                }
                ("paying", Some(url)) if !is_challenge_submitted => {
                    let Some(outcome) = card.challenge_outcome else { return PaymentResult::Abandoned };
                    is_challenge_submitted = self.submit_challenge(url, outcome).await;
                }
                ("paying", _) => {}
                _ => {
                    self.timeline.record(format!("{reservation} is neither paid nor declined: {response:?}"));
                    return PaymentResult::Unknown;
                }
            }
            last_body = response.body;
        }
        self.timeline
            .record(format!("{reservation} is not paid within {:?}: {last_body}", self.payment_timeout));
        PaymentResult::Unknown
    }

    /// Submits the outcome of a 3-D Secure challenge. Returns whether it was accepted.
    async fn submit_challenge(&self, url: &str, outcome: &str) -> bool {
        let form = format!("outcome={outcome}");
        let request = self.browser.post(url).header("Content-Type", "application/x-www-form-urlencoded");
        let response = request.body(form).send().await;
        response.is_ok_and(|response| response.status().is_success() || response.status().is_redirection())
    }
}

/// Returns whether a reservation's `expires_at` has passed.
fn is_past_expiry(reservation: &Value) -> bool {
    timestamp_field(reservation, "expires_at").is_some_and(|expires_at| SystemTime::now() > expires_at)
}

/// The id of the product that every [`CardPaymentFixture`] sells.
pub const PRODUCT_ID: &str = "shoe";

/// A cluster with one product on sale, a simulated payment provider, a checkout client, and a background task
/// that samples the stock on every node.
pub struct CardPaymentFixture {
    pub cluster: Cluster,
    pub payment_simulator: PaymentProviderSimulator,
    pub checkout_client: CheckoutClient,
    pub stock_sampler: StockSampler,
}

impl CardPaymentFixture {
    /// Starts a sale of `stock` units. `fault_script` lists the faults that the provider simulator injects.
    pub async fn start(stock: u64, fault_script: &str) -> CardPaymentFixture {
        CardPaymentFixture::start_with(ClusterSettings::with_payment_provider(), stock, |_| {
            fault_script.to_owned()
        })
        .await
    }

    /// Starts a sale with custom settings and a fault script derived from the test's seed.
    pub async fn start_with(
        settings: ClusterSettings,
        stock: u64,
        fault_script: impl FnOnce(u64) -> String,
    ) -> CardPaymentFixture {
        let mut cluster = Cluster::prepare(settings);
        let payment_simulator = PaymentProviderSimulator::start(&cluster, &fault_script(cluster.seed)).await;
        cluster.start_all().await;
        cluster.api.put_product(&Product::new(PRODUCT_ID, stock).with_provider_payment()).await;
        let stock_sampler = StockSampler::start(&cluster.api, stock, || PRODUCT_ID.to_owned());
        let checkout_client = CheckoutClient::new(&cluster);
        CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler }
    }
}
