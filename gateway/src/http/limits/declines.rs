//! Limits the declined payments of a buyer and of a client, against card testing.
//!
//! A payment counts from its start, so that neither concurrency nor ignoring the result avoids the limit. An
//! authorized payment makes up for a decline. An address that many honest buyers share therefore gets more room, and
//! one that tests cards does not.

use std::net::IpAddr;
use std::time::Duration;

use engine::BuyerId;
use prometheus_client::metrics::counter::Counter;
use tokio::time::Instant;

use super::client_concurrency::{NETWORK_FACTORS, networks};
use super::rate::Rate;
use super::rate_limit_headers::ceil_secs;
use crate::http::expiry_table::{ExpiryTable, HashedKey, KeyHasher};
use crate::http::metrics::Metrics;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

const DECLINES_POLICY: &str = "declines";
const OPEN_PAYMENTS_POLICY: &str = "open_payments";
/// A client has this multiple of a buyer's rate, because several buyers may share its address.
const CLIENT_FACTOR: u32 = 5;
/// Credit is at most this multiple of the burst, so that a busy address does not become a free pass.
const CREDIT_FACTOR: u32 = 4;
/// How long credit lasts after the last payment.
const CREDIT_LIFETIME_MS: u64 = 3_600_000;
/// Most payments end within this time.
const OPEN_PAYMENTS_RETRY_SECS: u64 = 2;

/// Who starts a payment. A caller that is exempt from the limits per address has no `client_ip`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payer {
    pub buyer: BuyerId,
    pub client_ip: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PaymentOutcome {
    Authorized,
    Declined,
    /// The payment did not start, or failed through no fault of the buyer.
    Neutral,
}

pub(crate) struct DeclineLimit {
    rate: Rate,
    balances: ExpiryTable<HashedKey, Balance>,
    hasher: KeyHasher,
    started_at: Instant,
    refused_for_declines: Counter,
    refused_for_open_payments: Counter,
}

/// The state of one buyer or network. Times are milliseconds since [`DeclineLimit::started_at`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Balance {
    /// The first field, because the table evicts by this order.
    expires_at: u64,
    /// When the last decline stops counting. Each one adds the rate's period.
    clear_at: u64,
    /// The authorized payments that have not made up for a decline yet.
    credit: u32,
    open_payments: u32,
}

impl DeclineLimit {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> DeclineLimit {
        DeclineLimit {
            rate,
            balances: ExpiryTable::default(),
            hasher: KeyHasher::default(),
            started_at: Instant::now(),
            refused_for_declines: metrics.refusal_counter(DECLINES_POLICY),
            refused_for_open_payments: metrics.refusal_counter(OPEN_PAYMENTS_POLICY),
        }
    }

    /// Counts a payment as open, unless its decline could exceed a limit. [`DeclineLimit::close`] must follow.
    pub(crate) fn try_open(&self, payer: &Payer) -> Result<(), Problem> {
        for (opened_count, (key, rate)) in self.limits_of(payer).enumerate() {
            let result = self.update(key, |balance, now| {
                self.check(balance, rate, now)?;
                balance.open_payments += 1;
                Ok(())
            });
            if result.is_err() {
                for (key, rate) in self.limits_of(payer).take(opened_count) {
                    self.update(key, |balance, now| balance.close(PaymentOutcome::Neutral, rate, now));
                }
                return result;
            }
        }
        Ok(())
    }

    /// Counts a payment that another node has admitted. [`DeclineLimit::close`] must follow.
    pub(crate) fn open(&self, payer: &Payer) {
        for (key, _) in self.limits_of(payer) {
            self.update(key, |balance, _| balance.open_payments += 1);
        }
    }

    pub(crate) fn close(&self, payer: &Payer, outcome: PaymentOutcome) {
        for (key, rate) in self.limits_of(payer) {
            self.update(key, |balance, now| balance.close(outcome, rate, now));
        }
    }

    fn check(&self, balance: &Balance, rate: Rate, now: u64) -> Result<(), Problem> {
        let period = period_ms(rate);
        let allowed = u64::from(rate.burst() + balance.credit);
        let owed_ms = balance.clear_at.saturating_sub(now);
        let declines = owed_ms.div_ceil(period);

        let (policy, detail, retry_secs) = if declines >= allowed {
            self.refused_for_declines.inc();
            let wait = Duration::from_millis(owed_ms - (allowed - 1) * period);
            let detail = "too many payments by this buyer or from this address were declined; retry later";
            (DECLINES_POLICY, detail, ceil_secs(wait))
        } else if declines + u64::from(balance.open_payments) >= allowed {
            self.refused_for_open_payments.inc();
            let detail =
                "too many payments by this buyer or from this address are in progress; retry shortly";
            (OPEN_PAYMENTS_POLICY, detail, OPEN_PAYMENTS_RETRY_SECS)
        } else {
            return Ok(());
        };
        let problem = Problem::new(ErrorCode::RateLimited, detail).with_retry_after(retry_secs);
        Err(problem.with_extension(ProblemExtension::NamedLimit(policy)))
    }

    fn limits_of(&self, payer: &Payer) -> impl Iterator<Item = (HashedKey, Rate)> {
        let of_buyer = (self.hasher.hash_key(&payer.buyer), self.rate);
        // The key has the factor, because a /64 and its /56 can have the same first address.
        let of_networks =
            payer.client_ip.into_iter().flat_map(networks).zip(NETWORK_FACTORS).map(|(network, factor)| {
                (self.hasher.hash_key(&(factor, network)), self.rate.scaled_by(factor * CLIENT_FACTOR))
            });
        std::iter::once(of_buyer).chain(of_networks)
    }

    fn update<R>(&self, key: HashedKey, change: impl FnOnce(&mut Balance, u64) -> R) -> R {
        let now = u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.balances.update(key, Balance { expires_at: now, ..Balance::default() }, |stored| {
            let mut balance = stored.filter(|balance| balance.expires_at > now).unwrap_or_default();
            let result = change(&mut balance, now);
            balance.expires_at = match balance {
                Balance { open_payments: 1.., .. } => u64::MAX,
                Balance { credit: 1.., .. } => now + CREDIT_LIFETIME_MS,
                Balance { clear_at, .. } => clear_at,
            };
            (result, balance)
        })
    }
}

impl Balance {
    fn close(&mut self, outcome: PaymentOutcome, rate: Rate, now: u64) {
        // A full table may have evicted the balance since the payment opened.
        self.open_payments = self.open_payments.saturating_sub(1);
        match outcome {
            PaymentOutcome::Declined if self.credit > 0 => self.credit -= 1,
            PaymentOutcome::Declined => self.clear_at = self.clear_at.max(now) + period_ms(rate),
            PaymentOutcome::Authorized if self.clear_at > now => {
                self.clear_at = self.clear_at.saturating_sub(period_ms(rate));
            }
            PaymentOutcome::Authorized => self.credit = (self.credit + 1).min(rate.burst() * CREDIT_FACTOR),
            PaymentOutcome::Neutral => {}
        }
    }
}

fn period_ms(rate: Rate) -> u64 {
    u64::try_from(rate.token_refill_period().as_millis()).unwrap_or(u64::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use prometheus_client::registry::Registry;
    use tokio::time::advance;

    use super::PaymentOutcome::{Authorized, Declined};
    use super::*;

    fn limit_and_payer() -> (DeclineLimit, Payer) {
        let metrics = Metrics::register(&mut Registry::default());
        let payer = Payer { buyer: "ann".parse().expect("an id"), client_ip: None };
        (DeclineLimit::new("10/h".parse().expect("a rate"), &metrics), payer)
    }

    /// Pays until the limit refuses, and returns the number of declines and the `Retry-After`.
    fn exhaust(limit: &DeclineLimit, payer: &Payer) -> (u32, u64) {
        for count in 0..1_000 {
            if let Err(problem) = limit.try_open(payer) {
                let response = problem.into_response();
                let retry_after = response.headers()["retry-after"].to_str().expect("text");
                return (count, retry_after.parse().expect("seconds"));
            }
            limit.close(payer, Declined);
        }
        panic!("no refusal");
    }

    fn record_elsewhere(limit: &DeclineLimit, payer: &Payer, count: u32, outcome: PaymentOutcome) {
        for _ in 0..count {
            limit.open(payer);
            limit.close(payer, outcome);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn declines_stop_counting_at_the_rate_and_an_excess_is_owed() {
        let (limit, payer) = limit_and_payer();
        assert_eq!(exhaust(&limit, &payer), (10, 360));
        advance(Duration::from_secs(359)).await;
        assert_eq!(exhaust(&limit, &payer), (0, 1));
        advance(Duration::from_secs(1)).await;
        assert_eq!(exhaust(&limit, &payer), (1, 360));

        record_elsewhere(&limit, &payer, 20, Declined);
        assert_eq!(exhaust(&limit, &payer), (0, 21 * 360));
    }

    #[tokio::test(start_paused = true)]
    async fn credit_is_bounded_and_expires() {
        let (limit, payer) = limit_and_payer();
        record_elsewhere(&limit, &payer, 500, Authorized);
        assert_eq!(exhaust(&limit, &payer).0, 50);
        record_elsewhere(&limit, &payer, 3, Authorized);
        assert_eq!(exhaust(&limit, &payer).0, 3);

        record_elsewhere(&limit, &payer, 500, Authorized);
        advance(Duration::from_millis(CREDIT_LIFETIME_MS)).await;
        assert_eq!(exhaust(&limit, &payer).0, 10);
    }
}
