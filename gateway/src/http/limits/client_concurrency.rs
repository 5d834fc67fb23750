//! Per-client concurrency limit for connections, streams or inbound webhooks.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Each part of the counts has its own lock, so that threads seldom wait for each other.
const PART_COUNT: usize = 64;

/// Mask of an IPv6 /64 prefix.
const IPV6_PREFIX_MASK: u128 = !(u64::MAX as u128);

/// Returns the address that identifies a client for limiting: its IPv4 address, or its IPv6 /64 prefix. A /64
/// is the smallest network that an ISP assigns to a customer.
pub(super) fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_PREFIX_MASK).into(),
        v4 => v4,
    }
}

/// The multiple of a client's rate that each of its [`networks`] has.
pub(super) const NETWORK_FACTORS: [u32; 3] = [1, 4, 16];

/// Iterates over the client and, for IPv6, its /56 and /48. Many ISPs give a customer one of these, and so
/// hundreds of /64s.
pub(super) fn networks(client: IpAddr) -> impl Iterator<Item = IpAddr> {
    let wider = [56, 48].into_iter().filter_map(move |length| match client {
        IpAddr::V6(address) => {
            Some(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << (128 - length))).into())
        }
        IpAddr::V4(_) => None,
    });
    std::iter::once(client).chain(wider)
}

/// Limits the number of permits that each client holds. Clients without permits have no entry in `parts`, so
/// their size is bounded by the number of permits.
pub(super) struct PerClientLimit {
    permits_max: usize,
    parts: Box<[PermitCounts]>,
    hasher: RandomState,
}

type PermitCounts = Arc<Mutex<HashMap<IpAddr, usize>>>;

/// Permit that is released on drop. The default permit is for exempt clients and is not counted.
#[derive(Debug, Default)]
pub(crate) struct ClientPermit {
    counts_and_client: Option<(PermitCounts, IpAddr)>,
    /// Whether the client already held more than half of its limit.
    pub(crate) is_over_half_limit: bool,
}

impl PerClientLimit {
    pub(super) fn new(permits_max: usize) -> PerClientLimit {
        let parts = (0..PART_COUNT).map(|_| Arc::default()).collect();
        PerClientLimit { permits_max, parts, hasher: RandomState::new() }
    }

    /// Acquires a permit, or returns `None` if the client is at its limit.
    pub(super) fn try_acquire(&self, address: IpAddr) -> Option<ClientPermit> {
        let client = client_network(address);
        let [random_byte, ..] = self.hasher.hash_one(client).to_le_bytes();
        let part = &self.parts[usize::from(random_byte) % PART_COUNT];

        let mut counts = lock(part);
        let count = counts.get(&client).copied().unwrap_or(0);
        if count >= self.permits_max {
            return None;
        }
        counts.insert(client, count + 1);
        Some(ClientPermit {
            counts_and_client: Some((Arc::clone(part), client)),
            is_over_half_limit: count > self.permits_max / 2,
        })
    }
}

impl Drop for ClientPermit {
    fn drop(&mut self) {
        let Some((counts, client)) = &self.counts_and_client else { return };
        let mut counts = lock(counts);
        match counts.get_mut(client) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(client)),
        }
    }
}

/// Ignores poisoning: no code panics while holding the lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_prefix_is_one_client() {
        let network = |text: &str| client_network(text.parse().expect("an address")).to_string();
        assert_eq!(network("203.0.113.7"), "203.0.113.7");
        assert_eq!(network("::ffff:203.0.113.7"), "203.0.113.7");
        assert_eq!(network("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
        assert_eq!(network("2001:db8:1:2:ffff::"), "2001:db8:1:2::");
        assert_eq!(network("2001:db8:1:3::6"), "2001:db8:1:3::");
    }

    #[test]
    fn permits_are_per_client_and_released_on_drop() {
        let limit = PerClientLimit::new(2);
        let try_acquire = |address: &str| limit.try_acquire(address.parse().expect("an address"));
        let first = try_acquire("2001:db8::1").expect("a permit");
        let _second = try_acquire("2001:db8::2").expect("a permit");
        assert!(try_acquire("2001:db8::3").is_none());
        let other = try_acquire("1.1.1.1").expect("another client has its own limit");
        drop((first, other));
        let client_count: usize = limit.parts.iter().map(|part| lock(part).len()).sum();
        assert_eq!(client_count, 1, "clients without permits are removed");
        assert!(try_acquire("2001:db8::3").is_some());
    }

    #[test]
    fn limit_is_exact_across_threads() {
        let limit = PerClientLimit::new(30);
        let acquire = || {
            let clients = (0..100).cycle().take(2_000);
            Vec::from_iter(clients.filter_map(|client| limit.try_acquire([10, 0, 0, client].into())))
        };

        let permits = std::thread::scope(|scope| {
            [acquire; 4].map(|work| scope.spawn(work)).map(|thread| thread.join().expect("no panic"))
        });
        assert_eq!(permits.iter().flatten().count(), 100 * 30);

        drop(permits);
        assert!(limit.parts.iter().all(|part| lock(part).is_empty()));
    }
}
