//! Per-source limit on connections that have not completed the handshake.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex};

use crate::blocking::lock;

/// Limits unauthenticated connections per source address, so that a host that opens idle connections cannot
/// lock out peers. The server's connection limit bounds the total.
#[derive(Debug)]
pub(super) struct PendingHandshakes {
    per_source_max: usize,
    counts_by_source: Arc<SourceCounts>,
}

type SourceCounts = Mutex<HashMap<IpAddr, usize>>;

/// Permit for one pending handshake. Dropped when the handshake completes, fails or times out.
#[derive(Debug)]
pub(super) struct HandshakePermit {
    source: IpAddr,
    counts_by_source: Arc<SourceCounts>,
}

impl PendingHandshakes {
    pub(super) fn new(per_source_max: usize) -> Self {
        Self { per_source_max, counts_by_source: Arc::default() }
    }

    /// Returns `None` if the source is at its limit.
    pub(super) fn try_acquire(&self, address: IpAddr) -> Option<HandshakePermit> {
        let source = source_key(address);
        let mut counts = lock(&self.counts_by_source);
        let count = counts.entry(source).or_default();
        if *count >= self.per_source_max {
            return None;
        }
        *count += 1;
        Some(HandshakePermit { source, counts_by_source: Arc::clone(&self.counts_by_source) })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut counts = lock(&self.counts_by_source);
        let remaining = counts.get(&self.source).map_or(0, |count| count.saturating_sub(1));
        if remaining == 0 {
            counts.remove(&self.source);
        } else {
            counts.insert(self.source, remaining);
        }
    }
}

/// Returns the key under which `address` is counted. IPv6 addresses are grouped by /64, which one host
/// typically controls.
fn source_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_applies_per_source() {
        let pending = PendingHandshakes::new(2);
        let acquire = |text: &str| pending.try_acquire(text.parse().expect("valid address"));
        let first = acquire("10.0.0.1");
        let second = acquire("::ffff:10.0.0.1");
        assert!(first.is_some() && second.is_some() && acquire("10.0.0.1").is_none());
        let others = [acquire("2001:db8::1"), acquire("2001:db8::2"), acquire("2001:db8:0:1::1")];
        assert!(others.iter().all(Option::is_some) && acquire("2001:db8::3").is_none());
        drop(first);
        assert!(acquire("10.0.0.1").is_some());
        drop((second, others));
        assert!(lock(&pending.counts_by_source).is_empty());
    }
}
