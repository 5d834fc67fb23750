//! Per-source limit on connections that have not completed the handshake.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Limits unauthenticated connections per source address, so that a host that opens idle connections cannot
/// lock out peers. The server's connection limit bounds the total.
#[derive(Debug)]
pub(super) struct Newcomers {
    most: usize,
    places: Arc<Places>,
}

#[derive(Debug, Default)]
struct Places(Mutex<HashMap<IpAddr, usize>>);

/// Permit for one pending handshake. Dropped when the handshake completes, fails or times out.
#[derive(Debug)]
pub(super) struct Newcomer {
    place: IpAddr,
    places: Arc<Places>,
}

impl Newcomers {
    pub(super) fn new(most: usize) -> Self {
        Self { most, places: Arc::default() }
    }

    /// Returns `None` if the source is at its limit.
    pub(super) fn let_in(&self, from: IpAddr) -> Option<Newcomer> {
        let place = place(from);
        let mut places = self.places.lock();
        let there = places.entry(place).or_default();
        if *there >= self.most {
            return None;
        }
        *there += 1;
        Some(Newcomer { place, places: Arc::clone(&self.places) })
    }
}

impl Places {
    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Newcomer {
    fn drop(&mut self) {
        let mut places = self.places.lock();
        let left = places.get(&self.place).map_or(0, |there| there.saturating_sub(1));
        if left == 0 {
            places.remove(&self.place);
        } else {
            places.insert(self.place, left);
        }
    }
}

/// Maps an address to its source. IPv6 addresses are grouped by /64, which one host typically controls.
fn place(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_has_so_many_newcomers_and_others_have_their_own() {
        let newcomers = Newcomers::new(2);
        let from = |text: &str| newcomers.let_in(text.parse().expect("valid address"));
        let first = from("10.0.0.1");
        let second = from("::ffff:10.0.0.1");
        assert!(first.is_some() && second.is_some() && from("10.0.0.1").is_none());
        let others = [from("2001:db8::1"), from("2001:db8::2"), from("2001:db8:0:1::1")];
        assert!(others.iter().all(Option::is_some) && from("2001:db8::3").is_none());
        drop(first);
        assert!(from("10.0.0.1").is_some());
        drop((second, others));
        assert!(newcomers.places.lock().is_empty());
    }
}
