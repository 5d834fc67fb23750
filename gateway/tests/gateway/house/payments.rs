//! Fake payment provider with two accounts.

use std::time::Instant;

use axum::body::Bytes;
use engine::saga::{Finding, Report};
use engine::{AccountName, BuyerId, Command, Currency, Proposal, ReservationId};
use gateway::port::{Amounts, Heard, PaymentAccount, Payments, Unaccepted};

use super::{Fault, House};

/// Settings and recorded calls of the fake provider.
pub(crate) struct Till {
    pub(crate) is_configured: bool,
    /// Result to return for webhooks.
    pub(crate) heard: Result<Heard, Unaccepted>,
    /// Signature and body of each accepted webhook.
    pub(crate) received: Vec<(String, Bytes)>,
}

impl Default for Till {
    fn default() -> Till {
        Till { is_configured: true, heard: Ok(Heard::Noted), received: Vec::new() }
    }
}

impl Payments for House {
    fn is_configured(&self) -> bool {
        self.till(|till| till.is_configured)
    }

    fn account_of(&self, buyer: &BuyerId) -> Option<PaymentAccount> {
        let name = if buyer.len().is_multiple_of(2) { "even" } else { "odd" };
        let name = AccountName::new(name).expect("valid name");
        let publishable_key = format!("pk_test_{name}");
        self.is_configured().then_some(PaymentAccount { name, publishable_key })
    }

    fn amounts(&self, currency: Currency) -> Option<Amounts> {
        let taken = |least, step| Some(Amounts { least, most: 99_999_999, step });
        match currency.as_bytes() {
            b"usd" | b"eur" => taken(50, 1),
            b"isk" => taken(100, 100),
            _ => None,
        }
    }

    async fn receive(&self, signature: &str, body: Bytes, _deadline: Instant) -> Result<Heard, Unaccepted> {
        if let Some(Fault::Hang) = self.next_fault() {
            std::future::pending::<()>().await;
        }
        self.till(|till| {
            if till.heard.is_ok() {
                till.received.push((signature.to_owned(), body));
            }
            till.heard.clone()
        })
    }
}

impl House {
    /// Runs `f` on the provider state.
    pub(crate) fn till<T>(&self, look: impl FnOnce(&mut Till) -> T) -> T {
        look(&mut self.till.lock().expect("lock is not poisoned"))
    }

    /// Reports a provider result for the reservation's first payment attempt.
    pub(crate) fn finds(&self, reservation: &str, finding: Finding) {
        let reservation: ReservationId = reservation.parse().expect("valid id");
        let command = Command::Report(Report { reservation, attempt: 1, noticed: 0, finding });
        self.apply(reservation.shard(), vec![Proposal::of(command)]);
    }
}
