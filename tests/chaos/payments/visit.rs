//! One buyer's session: a payment with an optional refund, or an abandoned payment that is polled until it
//! ends.

use std::time::{Duration, SystemTime};

use reqwest::Method;
use serde_json::{Value, json};

use cluster::{ADMIN, Api, Card, Chance, Customer, Deal, Errand, Fate, NODES, PRICE, Story, Till, moment};

/// Percentage of orders that are fully or partly refunded.
const REFUND_PERCENT: u64 = 30;
/// Interval at which an abandoned payment is polled.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Time allowed for an abandoned payment to end: the two-minute payment window, plus a cancellation whose
/// responses are lost.
const OVER_WITHIN: Duration = Duration::from_secs(420);

/// Result of a buyer's session.
#[derive(Clone, Debug)]
pub(crate) struct Visit {
    pub(crate) deal: Deal,
    pub(crate) refund: Option<Asked>,
    pub(crate) left: Option<LeftAlone>,
}

/// A refund that the cluster accepted.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) refund: String,
    /// Whether the units are restocked if the refund succeeds.
    pub(crate) restock: bool,
}

impl Visit {
    /// Returns whether a refund with restocking was requested.
    pub(crate) fn restocks(&self) -> bool {
        self.refund.as_ref().is_some_and(|asked| asked.restock)
    }
}

/// Observations of an abandoned payment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeftAlone {
    /// Start of the last poll that found the payment authorizable. `last_paying` is the same for the `paying`
    /// status.
    pub(crate) last_payable: SystemTime,
    pub(crate) last_paying: SystemTime,
}

/// Runs buyer sessions against a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Shop {
    pub(crate) api: Api,
    pub(crate) till: Till,
    pub(crate) story: Story,
    pub(crate) seed: u64,
}

impl Shop {
    /// Runs a customer's checkout and randomly refunds the order.
    pub(crate) async fn serve(&self, customer: &Customer, number: usize) -> Visit {
        let mut chance = Chance::new(self.seed, (2 << 32) + number as u64);
        let deal = self.till.serve(customer, number as u64).await;
        let refund = match &deal.fate {
            // Always refund these rare cards, so that the run includes a refund that fails after restocking.
            Fate::Paid { order } if pays_with(customer, Card::FAILS_LATER) => {
                self.give_back(order, chance.pick(&NODES), None, true).await
            }
            Fate::Paid { order } if chance.below(100) < REFUND_PERCENT => {
                let (amount, restock) = match chance.below(4) {
                    0 => (Some(PRICE / 4), false),
                    1 => (None, false),
                    _ => (None, true),
                };
                self.give_back(order, chance.pick(&NODES), amount, restock).await
            }
            _ => None,
        };
        Visit { deal, refund, left: None }
    }

    /// Requests a refund through `node`, in full unless `amount` is given. Returns `None` if it is refused
    /// with 409.
    async fn give_back(&self, order: &str, node: u64, amount: Option<u64>, restock: bool) -> Option<Asked> {
        let errand = Errand::new(Method::POST, format!("/v1/orders/{order}/refunds")).token(ADMIN);
        let errand = errand.key(format!("back-{order}"));
        let errand = errand.body(json!({ "amount": amount, "restock": restock }));
        let sent = self.api.settle(node, &errand).await;
        let answer = sent
            .answer
            .unwrap_or_else(|| panic!("no definite response to the refund of {order}: {:?}", sent.heard));
        if answer.status == 409 {
            self.story.tell(format!("cannot refund {order}: {answer:?}"));
            return None;
        }
        assert_eq!(answer.status, 202, "{answer:?}");
        Some(Asked { refund: answer.text("id").to_owned(), restock })
    }

    /// Polls the session's payment until it ends, if it was abandoned.
    pub(crate) async fn watch(&self, mut visit: Visit) -> Visit {
        let (Fate::Paying, Some(reservation)) = (&visit.deal.fate, visit.deal.reservation()) else {
            return visit;
        };
        let look = Errand::new(Method::GET, format!("/v1/reservations/{reservation}")).by(&visit.deal.buyer);
        let began = SystemTime::now();
        let mut seen = LeftAlone { last_payable: began, last_paying: began };
        for node in NODES.into_iter().cycle() {
            let now = SystemTime::now();
            let Some(answer) = self.api.settle(node, &look).await.answer else { continue };
            if answer.text("status") != "paying" {
                break;
            }
            let waited = now.duration_since(began).unwrap_or_default();
            assert!(waited < OVER_WITHIN, "abandoned payment did not end: {answer:?}");
            seen.last_paying = now;
            if is_payable(&answer.body) {
                seen.last_payable = now;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        visit.left = Some(seen);
        visit
    }
}

/// Returns whether the customer's last card has the same payment method as `card`.
fn pays_with(customer: &Customer, card: Card) -> bool {
    customer.cards.last().is_some_and(|last| last.method == card.method)
}

/// Returns whether an authorization would still create an order.
fn is_payable(reservation: &Value) -> bool {
    let status = reservation["payment"]["status"].as_str();
    status.is_some_and(|status| matches!(status, "queued" | "processing" | "requires_action"))
}

/// Returns a reservation's authorization deadline and the deadline for releasing its units.
pub(crate) fn deadlines(reservation: &Value) -> Option<(SystemTime, SystemTime)> {
    const GRACE: Duration = Duration::from_secs(15 * 60);
    Some((moment(&reservation["payment"], "pay_by")?, moment(reservation, "expires_at")? + GRACE))
}
