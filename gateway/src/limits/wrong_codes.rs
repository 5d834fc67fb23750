//! Limits the access codes that a buyer or a client can guess.
//!
//! Each request with a code takes a token before it is sent, so that concurrent guesses count too. The token is put
//! back unless the code was wrong.

use std::net::IpAddr;

use engine::BuyerId;

use super::rate::Rate;
use super::token_buckets::TokenBuckets;
use crate::metrics::Metrics;
use crate::problem::Problem;

/// A client has this multiple of a buyer's rate, because many buyers may share its address.
const CLIENT_FACTOR: u32 = 20;

pub(crate) struct WrongCodeLimit {
    by_buyer: TokenBuckets,
    by_client: TokenBuckets,
}

/// Who presents a code. A caller that is exempt from the limits per address has no `client_ip`.
#[derive(Clone, Copy)]
pub(crate) struct Guesser<'a> {
    pub(crate) buyer: Option<&'a BuyerId>,
    pub(crate) client_ip: Option<IpAddr>,
}

impl WrongCodeLimit {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> WrongCodeLimit {
        let (name, detail) = ("wrong_codes", "too many wrong access codes; retry later");
        let buckets = |rate| TokenBuckets::new(name, rate, detail, metrics.refusal_counter(name));
        WrongCodeLimit { by_buyer: buckets(rate), by_client: buckets(rate.scaled_by(CLIENT_FACTOR)) }
    }

    pub(crate) fn take(&self, guesser: Guesser<'_>) -> Result<(), Problem> {
        guesser.buyer.map(|buyer| self.by_buyer.take_token(buyer)).transpose()?;
        let taken = guesser.client_ip.map(|client| self.by_client.take_token(&client)).transpose();
        taken.map(drop).inspect_err(|_| self.put_back(Guesser { client_ip: None, ..guesser }))
    }

    pub(crate) fn put_back(&self, Guesser { buyer, client_ip }: Guesser<'_>) {
        buyer.into_iter().for_each(|buyer| self.by_buyer.return_token(buyer));
        client_ip.iter().for_each(|client| self.by_client.return_token(client));
    }
}
