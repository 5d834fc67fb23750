//! Limits the access codes that a buyer or a client can guess.
//!
//! Each request with a code takes a token before it is sent, so that concurrent guesses count too. The token is put
//! back unless the code was wrong.

use std::net::IpAddr;

use engine::BuyerId;

use super::client_concurrency::{NETWORK_FACTORS, networks};
use super::rate::Rate;
use super::token_buckets::TokenBuckets;
use crate::http::metrics::Metrics;
use crate::http::problem::Problem;

/// A client has this multiple of a buyer's rate, because many buyers may share its address.
const CLIENT_FACTOR: u32 = 20;

pub(crate) struct WrongCodeLimit {
    by_buyer: TokenBuckets,
    by_network: [TokenBuckets; NETWORK_FACTORS.len()],
}

/// Who presents a code. A caller that is exempt from the limits per address has no `client_ip`.
#[derive(Clone, Copy)]
pub(crate) struct Guesser<'a> {
    pub(crate) buyer: Option<&'a BuyerId>,
    pub(crate) client_ip: Option<IpAddr>,
}

impl WrongCodeLimit {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> WrongCodeLimit {
        let name = "wrong_codes";
        let detail = "too many wrong access codes; retry later";
        let buckets = |rate| TokenBuckets::new(name, rate, detail, metrics.refusal_counter(name));
        let by_network = NETWORK_FACTORS.map(|factor| buckets(rate.scaled_by(factor * CLIENT_FACTOR)));
        WrongCodeLimit { by_buyer: buckets(rate), by_network }
    }

    pub(crate) fn take(&self, guesser: Guesser<'_>) -> Result<(), Problem> {
        guesser.buyer.map(|buyer| self.by_buyer.take_token(buyer)).transpose()?;
        for (taken_count, (buckets, network)) in self.buckets_of(guesser).enumerate() {
            if let Err(problem) = buckets.take_token(&network) {
                self.return_tokens(guesser, taken_count);
                return Err(problem);
            }
        }
        Ok(())
    }

    pub(crate) fn put_back(&self, guesser: Guesser<'_>) {
        self.return_tokens(guesser, self.by_network.len());
    }

    fn return_tokens(&self, guesser: Guesser<'_>, network_count: usize) {
        if let Some(buyer) = guesser.buyer {
            self.by_buyer.return_token(buyer);
        }
        for (buckets, network) in self.buckets_of(guesser).take(network_count) {
            buckets.return_token(&network);
        }
    }

    fn buckets_of(&self, guesser: Guesser<'_>) -> impl Iterator<Item = (&TokenBuckets, IpAddr)> {
        self.by_network.iter().zip(guesser.client_ip.into_iter().flat_map(networks))
    }
}
