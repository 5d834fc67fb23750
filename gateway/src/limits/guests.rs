//! Per-client concurrency limit for connections, streams or inbound webhooks.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::address::network;

/// Counts of the permits that each client holds. Clients without permits have no entry, so the map is bounded
/// by the number of permits.
#[derive(Clone, Debug)]
pub(crate) struct Guests {
    most: usize,
    open: Open,
}

type Open = Arc<Mutex<HashMap<IpAddr, usize>>>;

/// Permit that is released on drop. The default permit is for exempt clients and is not counted.
#[derive(Debug, Default)]
pub(crate) struct Guest(Option<(Open, IpAddr)>);

impl Guests {
    pub(super) fn new(most: usize) -> Guests {
        Guests { most, open: Arc::default() }
    }

    /// Acquires a permit, or returns `None` if the client is at its limit.
    pub(super) fn enter(&self, address: IpAddr) -> Option<Guest> {
        let client = network(address);
        let mut open = locked(&self.open);
        let count = open.get(&client).copied().unwrap_or(0);
        if count >= self.most {
            return None;
        }
        open.insert(client, count + 1);
        Some(Guest(Some((Arc::clone(&self.open), client))))
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        let Some((open, client)) = &self.0 else { return };
        let mut open = locked(open);
        match open.get_mut(client) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.remove(client)),
        }
    }
}

/// Ignores poisoning: no code panics while holding the lock.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_has_places_of_its_own_and_gets_them_back() {
        let guests = Guests::new(2);
        let enter = |address: &str| guests.enter(address.parse().expect("an address"));
        let first = enter("2001:db8::1").expect("a permit");
        let _second = enter("2001:db8::2").expect("a permit");
        assert!(enter("2001:db8::3").is_none());
        let other = enter("1.1.1.1").expect("another client has its own limit");
        drop((first, other));
        assert_eq!(locked(&guests.open).len(), 1, "clients without permits are removed");
        assert!(enter("2001:db8::3").is_some());
    }
}
