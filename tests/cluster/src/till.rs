//! Simulated customers that pay by card through the payment provider.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};

use reqwest::Method;
use reqwest::redirect::Policy;
use serde_json::{Value, json};

use crate::api::Api;
use crate::chance::Chance;
use crate::deal::{Deal, Fate};
use crate::door::Errand;
use crate::local::Cluster;
use crate::order::moment;
use crate::story::Story;
use crate::visit;

/// Default time allowed for a payment, including faults and elections.
const PAID_WITHIN: Duration = Duration::from_secs(90);
/// Interval at which a customer polls the payment status.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Return URL for 3-D Secure redirects. It is never requested.
const BACK: &str = "http://127.0.0.1:9/back";

/// A test card and its holder's response to a 3-D Secure challenge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Card {
    pub method: &'static str,
    /// Challenge outcome to submit, or `None` to abandon the payment.
    pub answer: Option<&'static str>,
    /// Whether the holder responds only after the hold's expiry time.
    pub dawdles: bool,
}

impl Card {
    /// Succeeds.
    pub const GOOD: Card = Card::of("pm_card_visa", None);
    /// Is declined for insufficient funds.
    pub const EMPTY: Card = Card::of("pm_card_visa_chargeDeclinedInsufficientFunds", None);
    /// Requires authentication, which succeeds.
    pub const APPROVED: Card = Card::of("pm_card_authenticationRequired", Some("succeed"));
    /// Requires authentication, which fails.
    pub const STOLEN: Card = Card::of("pm_card_authenticationRequired", Some("fail"));
    /// Requires authentication, which the holder abandons.
    pub const ABANDONED: Card = Card::of("pm_card_authenticationRequired", None);
    /// Passes authentication and is then declined.
    pub const APPROVED_AND_EMPTY: Card =
        Card::of("pm_card_threeDSecureRequiredChargeDeclined", Some("succeed"));

    /// Succeeds. Its refunds report success and fail five seconds later.
    pub const FAILS_LATER: Card = Card::of("pm_card_refundFail", None);
    /// Succeeds. Its refunds stay pending for five seconds.
    pub const TAKES_TIME: Card = Card::of("pm_card_pendingRefund", None);

    /// Creates a card from a payment method id and a challenge outcome.
    pub const fn of(method: &'static str, answer: Option<&'static str>) -> Card {
        Card { method, answer, dawdles: false }
    }

    /// Makes the holder pass a challenge, even if the card does not normally require one.
    pub const fn approved(self) -> Card {
        Card { answer: Some("succeed"), ..self }
    }

    /// Makes the holder respond to the challenge only after the hold's expiry time.
    pub const fn dawdling(self) -> Card {
        Card { dawdles: true, ..self }
    }

    fn form(self) -> Value {
        json!({ "payment_method": self.method, "return_url": BACK })
    }
}

/// A buyer and the cards that they try, in order.
#[derive(Clone, Debug)]
pub struct Customer {
    pub product: String,
    pub buyer: String,
    /// Whether the customer reserves and pays in one request instead of two.
    pub at_once: bool,
    pub cards: Vec<Card>,
}

impl Customer {
    /// Creates a customer that reserves and pays in separate requests.
    pub fn new(product: &str, number: usize, cards: &[Card]) -> Customer {
        let (product, buyer) = (product.to_owned(), format!("customer-{number}"));
        Customer { product, buyer, at_once: false, cards: cards.to_vec() }
    }

    /// Makes the customer reserve and pay in one request.
    pub fn at_once(self) -> Customer {
        Customer { at_once: true, ..self }
    }

    fn key(&self) -> String {
        format!("attempt-{}", self.buyer)
    }

    /// Builds the customer's reservation or purchase request.
    pub fn attempt(&self) -> Errand {
        let (route, mut body) = match self.cards.first().filter(|_| self.at_once) {
            Some(card) => ("purchases", card.form()),
            None => ("reservations", json!({})),
        };
        body["quantity"] = json!(1);
        let path = format!("/v1/products/{}/{route}", self.product);
        Errand::new(Method::POST, path).by(&self.buyer).key(self.key()).body(body)
    }

    fn pay(&self, reservation: &str, number: usize, card: Card) -> Errand {
        let path = format!("/v1/reservations/{reservation}/payment");
        let key = format!("pay-{}-{number}", self.buyer);
        Errand::new(Method::POST, path).by(&self.buyer).key(key).body(card.form())
    }
}

/// Result of paying with one card.
enum Payment {
    Through(String),
    Declined,
    /// The hold expired.
    Expired,
    /// The customer abandoned the 3-D Secure challenge.
    Open,
    Unknown,
}

/// Runs customers through reservation and payment. Clones share counters.
#[derive(Clone, Debug)]
pub struct Till {
    api: Api,
    story: Story,
    seed: u64,
    patience: Duration,
    browser: reqwest::Client,
    under_way: Arc<AtomicU64>,
    paid: Arc<AtomicU64>,
}

impl Till {
    /// Creates a checkout for `cluster`.
    pub fn open(cluster: &Cluster) -> Till {
        let browser = reqwest::Client::builder().no_proxy().redirect(Policy::none()).build();
        Till {
            api: cluster.api.clone(),
            story: cluster.story.clone(),
            seed: cluster.seed,
            patience: PAID_WITHIN,
            browser: browser.expect("HTTP client builds"),
            under_way: Arc::default(),
            paid: Arc::default(),
        }
    }

    /// Sets the time allowed for each payment.
    pub fn patient(self, patience: Duration) -> Till {
        Till { patience, ..self }
    }

    /// Returns the number of successful payments.
    pub fn paid(&self) -> u64 {
        self.paid.load(Relaxed)
    }

    /// Returns the number of payments whose result is still being polled.
    pub fn under_way(&self) -> u64 {
        self.under_way.load(Relaxed)
    }

    /// Runs all customers, `concurrency` at a time, until each has finished or abandoned its payment.
    pub async fn serve_all(self, customers: Vec<Customer>, at_once: usize) -> Vec<Deal> {
        use futures_util::StreamExt;
        let served = customers.into_iter().enumerate().map(|(number, customer)| {
            let till = self.clone();
            async move { till.serve(&customer, number as u64).await }
        });
        futures_util::stream::iter(served).buffer_unordered(at_once).collect().await
    }

    /// Runs one customer. `number` selects the customer's random stream.
    pub async fn serve(&self, customer: &Customer, number: u64) -> Deal {
        let mut chance = Chance::new(self.seed, number);
        let sent = self.api.settle(chance.pick(&self.api.door.members()), &customer.attempt()).await;
        let mut deal = Deal {
            product: customer.product.clone(),
            buyer: customer.buyer.clone(),
            key: customer.key(),
            began: sent.began,
            ended: sent.ended,
            sends: sent.sends,
            unsure: sent.unsure,
            outcome: visit::outcome(&sent),
            fate: Fate::Kept,
        };
        if let Some(reservation) = deal.reservation().map(str::to_owned) {
            deal.fate = self.pay(customer, &reservation, &mut chance).await;
        }
        deal
    }

    /// Tries the customer's cards in order until one is not declined.
    async fn pay(&self, customer: &Customer, reservation: &str, chance: &mut Chance) -> Fate {
        for (number, &card) in customer.cards.iter().enumerate() {
            if number > 0 || !customer.at_once {
                let errand = customer.pay(reservation, number, card);
                let sent = self.api.settle(chance.pick(&self.api.door.members()), &errand).await;
                let status = sent.answer.as_ref().map(|answer| answer.status);
                if status == Some(410) {
                    return Fate::Expired;
                }
                if status != Some(202) {
                    self.story.tell(format!("{reservation} cannot be paid: {sent:?}"));
                    return Fate::Unknown;
                }
            }
            self.under_way.fetch_add(1, Relaxed);
            let payment = self.payment(customer, reservation, card, chance).await;
            self.under_way.fetch_sub(1, Relaxed);
            match payment {
                Payment::Through(order) => {
                    self.paid.fetch_add(1, Relaxed);
                    return Fate::Paid { order };
                }
                Payment::Declined => {}
                Payment::Expired => return Fate::Expired,
                Payment::Open => return Fate::Paying,
                Payment::Unknown => return Fate::Unknown,
            }
        }
        Fate::Kept
    }

    /// Polls a payment until it has a result, responding to a 3-D Secure challenge if there is one.
    async fn payment(
        &self,
        customer: &Customer,
        reservation: &str,
        card: Card,
        chance: &mut Chance,
    ) -> Payment {
        let (began, mut is_answered) = (Instant::now(), false);
        let path = format!("/v1/reservations/{reservation}");
        let look = Errand::new(Method::GET, path).by(&customer.buyer);
        let mut seen = Value::Null;
        while began.elapsed() < self.patience {
            tokio::time::sleep(LOOK_EVERY).await;
            let sent = self.api.settle(chance.pick(&self.api.door.members()), &look).await;
            let Some(answer) = sent.answer else { continue };
            let action = &answer.body["payment"]["next_action"]["redirect_to_url"]["url"];
            match (answer.text("status"), action.as_str()) {
                ("paid", _) => return Payment::Through(answer.text("order_id").to_owned()),
                ("held", _) if answer.body["payment"]["status"] == "declined" => return Payment::Declined,
                ("expired", _) => return Payment::Expired,
                ("paying", Some(_)) if card.dawdles && !is_over(&answer.body) => {}
                ("paying", Some(url)) if !is_answered => {
                    let Some(outcome) = card.answer else { return Payment::Open };
                    is_answered = self.answer(url, outcome).await;
                }
                ("paying", _) => {}
                _ => {
                    self.story.tell(format!("{reservation} is neither paid nor declined: {answer:?}"));
                    return Payment::Unknown;
                }
            }
            seen = answer.body;
        }
        self.story.tell(format!("{reservation} is not paid within {:?}: {seen}", self.patience));
        Payment::Unknown
    }

    /// Submits the outcome of a 3-D Secure challenge. Returns whether it was accepted.
    async fn answer(&self, url: &str, outcome: &str) -> bool {
        let form = format!("outcome={outcome}");
        let request = self.browser.post(url).header("Content-Type", "application/x-www-form-urlencoded");
        let answer = request.body(form).send().await;
        answer.is_ok_and(|answer| answer.status().is_success() || answer.status().is_redirection())
    }
}

/// Returns whether a reservation's `expires_at` has passed.
fn is_over(reservation: &Value) -> bool {
    moment(reservation, "expires_at").is_some_and(|end| SystemTime::now() > end)
}
