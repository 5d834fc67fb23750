//! Keyed watch channels that exist only while they have subscribers.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// Map of watch channels, each holding the latest `V` for a `K`. The mutex holds `None` once the map is
/// closed.
pub(crate) struct WatchMap<K, V>(Arc<Mutex<Option<Senders<K, V>>>>);

type Senders<K, V> = HashMap<K, watch::Sender<V>>;

/// Error returned after the channels have been closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChannelsClosed;

impl<K, V> Default for WatchMap<K, V> {
    fn default() -> WatchMap<K, V> {
        WatchMap(Arc::new(Mutex::new(Some(HashMap::new()))))
    }
}

impl<K, V> WatchMap<K, V> {
    /// Closes all channels permanently.
    pub(super) fn close(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Senders<K, V>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Clone + Eq + Hash, V> WatchMap<K, V> {
    /// Subscribes to the channel of `key`. If the channel does not exist, creates it with the value that
    /// `initial` returns. `initial` runs under the lock, so the channel misses no later update.
    pub(crate) fn subscribe(
        &self,
        key: K,
        initial: impl FnOnce() -> V,
    ) -> Result<Subscription<K, V>, ChannelsClosed> {
        let mut guard = self.lock();
        let channels = guard.as_mut().ok_or(ChannelsClosed)?;
        let sender = channels.entry(key.clone()).or_insert_with(|| watch::Sender::new(initial()));
        let receiver = sender.subscribe();
        Ok(Subscription { channels: WatchMap(Arc::clone(&self.0)), key, receiver })
    }

    /// Calls `update` for each channel and publishes each `Some` result. The values are sent after the lock
    /// is released, because waking many subscribers is slow and would block subscribing and unsubscribing.
    pub(super) fn publish(&self, update: impl Fn(&K, &V) -> Option<V>) {
        let updates: Vec<_> = match &*self.lock() {
            None => return,
            Some(channels) => channels
                .iter()
                .filter_map(|(key, sender)| Some((sender.clone(), update(key, &sender.borrow())?)))
                .collect(),
        };
        for (sender, value) in updates {
            drop(sender.send_replace(value));
        }
    }

    /// Publishes a value from `make_value` to the channel of each of `keys`.
    pub(super) fn publish_to(&self, keys: &[K], make_value: impl Fn() -> V) {
        let channels = self.lock();
        let Some(channels) = &*channels else { return };
        for sender in keys.iter().filter_map(|key| channels.get(key)) {
            drop(sender.send_replace(make_value()));
        }
    }

    /// Publishes `value` to the channel of `key`, unless the channel already holds an equal value. The value
    /// is sent after the lock is released.
    pub(super) fn publish_if_changed(&self, key: &K, value: V)
    where
        V: PartialEq,
    {
        let sender = self.lock().as_ref().and_then(|channels| channels.get(key).cloned());
        if let Some(sender) = sender.filter(|sender| *sender.borrow() != value) {
            sender.send_replace(value);
        }
    }

    /// Returns the keys that have subscribers.
    pub(super) fn keys(&self) -> Vec<K> {
        self.lock().iter().flat_map(HashMap::keys).cloned().collect()
    }

    #[cfg(test)]
    fn channel_count(&self) -> usize {
        self.lock().as_ref().map_or(0, HashMap::len)
    }
}

/// A subscription to a channel. Dropping a channel's last subscription removes the channel.
pub(crate) struct Subscription<K: Clone + Eq + Hash, V> {
    channels: WatchMap<K, V>,
    key: K,
    receiver: watch::Receiver<V>,
}

impl<K: Clone + Eq + Hash, V: Clone> Subscription<K, V> {
    pub(crate) fn key(&self) -> &K {
        &self.key
    }

    /// Returns the latest value and marks it as seen.
    pub(crate) fn latest(&mut self) -> V {
        self.receiver.borrow_and_update().clone()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.receiver.has_changed().is_err()
    }

    /// Waits for an unseen value. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Result<(), ChannelsClosed> {
        self.receiver.changed().await.map_err(|_| ChannelsClosed)
    }
}

impl<K: Clone + Eq + Hash, V> Drop for Subscription<K, V> {
    fn drop(&mut self) {
        if let Some(channels) = &mut *self.channels.lock()
            && channels.get(&self.key).is_some_and(|sender| sender.receiver_count() == 1)
        {
            channels.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn channel_is_removed_with_last_subscriber() {
        let channels = WatchMap::<u8, u8>::default();
        let first = channels.subscribe(1, || 10);
        let second = channels.subscribe(1, || 11);
        assert_eq!(
            second.as_ref().map(|subscription| *subscription.receiver.borrow()),
            Ok(10),
            "subscribers share one channel"
        );
        let other = channels.subscribe(2, || 20);
        drop(first);
        assert_eq!(channels.channel_count(), 2);
        drop((second, other));
        assert_eq!(channels.channel_count(), 0);
    }

    #[test]
    fn subscriber_gets_latest_value_and_sees_the_channel_close() {
        let channels = WatchMap::<u8, u8>::default();
        let mut subscription = channels.subscribe(1, || 0).expect("open");
        assert_eq!((subscription.latest(), subscription.changed().now_or_never()), (0, None));
        for _ in 0..3 {
            channels.publish(|_, previous| Some(previous + 1));
        }
        channels.publish(|_, _| None);
        assert_eq!((subscription.changed().now_or_never(), subscription.latest()), (Some(Ok(())), 3));
        channels.publish_to(&[1, 2], || 9);
        assert_eq!((subscription.changed().now_or_never(), subscription.latest()), (Some(Ok(())), 9));
        channels.close();
        assert_eq!(subscription.changed().now_or_never(), Some(Err(ChannelsClosed)));
        assert!(channels.subscribe(1, || 0).is_err());
    }
}
