//! Keyed watch channels that exist only while they have subscribers.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// Map of watch channels, each holding the latest `V` for a `K`. Cheap to clone.
pub(super) struct Channels<K, V>(Arc<Mutex<Option<Open<K, V>>>>);

type Open<K, V> = HashMap<K, watch::Sender<V>>;

/// Error returned after the channels have been closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl<K, V> Default for Channels<K, V> {
    fn default() -> Channels<K, V> {
        Channels(Arc::new(Mutex::new(Some(HashMap::new()))))
    }
}

impl<K, V> Clone for Channels<K, V> {
    fn clone(&self) -> Channels<K, V> {
        Channels(Arc::clone(&self.0))
    }
}

impl<K, V> Channels<K, V> {
    /// Closes all channels permanently.
    pub(super) fn close(&self) {
        *self.open() = None;
    }

    fn open(&self) -> MutexGuard<'_, Option<Open<K, V>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Clone + Eq + Hash, V> Channels<K, V> {
    /// Subscribes to `key`. If the channel does not exist, creates it with the value from `initial`; any
    /// later change is published to it.
    pub(super) fn watch(&self, key: K, first: impl FnOnce() -> V) -> Result<Watching<K, V>, Closed> {
        let mut open = self.open();
        let channels = open.as_mut().ok_or(Closed)?;
        let sender = channels.entry(key.clone()).or_insert_with(|| watch::Sender::new(first()));
        let receiver = sender.subscribe();
        Ok(Watching { channels: self.clone(), key, receiver })
    }

    /// Publishes the value that `update` returns for each channel, if any. Sends after releasing the lock,
    /// because waking many subscribers is slow and would block subscribing and unsubscribing.
    pub(super) fn show(&self, news: impl Fn(&K, &V) -> Option<V>) {
        let shown: Vec<_> = match &*self.open() {
            None => return,
            Some(channels) => channels
                .iter()
                .filter_map(|(key, sender)| Some((sender.clone(), news(key, &sender.borrow())?)))
                .collect(),
        };
        shown.into_iter().for_each(|(sender, value)| drop(sender.send_replace(value)));
    }

    /// Publishes `value` to the channels of `keys`.
    pub(super) fn show_on(&self, keys: &[K], value: impl Fn() -> V) {
        let channels = self.open();
        let Some(channels) = &*channels else { return };
        keys.iter().filter_map(|key| channels.get(key)).for_each(|sender| drop(sender.send_replace(value())));
    }

    #[cfg(test)]
    fn count(&self) -> usize {
        self.open().as_ref().map_or(0, HashMap::len)
    }
}

/// Subscription to a channel. Dropping the last one removes the channel.
pub(crate) struct Watching<K: Clone + Eq + Hash, V> {
    channels: Channels<K, V>,
    key: K,
    receiver: watch::Receiver<V>,
}

impl<K: Clone + Eq + Hash, V: Clone> Watching<K, V> {
    pub(super) fn key(&self) -> &K {
        &self.key
    }

    /// Returns the latest value and marks it as seen.
    pub(super) fn newest(&mut self) -> V {
        self.receiver.borrow_and_update().clone()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.receiver.has_changed().is_err()
    }

    /// Waits for an unseen value. Cancel safe.
    pub(super) async fn changed(&mut self) -> Result<(), Closed> {
        self.receiver.changed().await.map_err(|_| Closed)
    }
}

impl<K: Clone + Eq + Hash, V> Drop for Watching<K, V> {
    fn drop(&mut self) {
        if let Some(channels) = &mut *self.channels.open()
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
    fn a_channel_is_there_for_as_long_as_somebody_watches() {
        let channels = Channels::<u8, u8>::default();
        let first = channels.watch(1, || 10);
        let second = channels.watch(1, || 11);
        assert_eq!(
            second.as_ref().map(|watching| *watching.receiver.borrow()),
            Ok(10),
            "subscribers share one channel"
        );
        let other = channels.watch(2, || 20);
        drop(first);
        assert_eq!(channels.count(), 2);
        drop((second, other));
        assert_eq!(channels.count(), 0);
    }

    #[test]
    fn viewers_get_the_newest_and_then_the_end() {
        let channels = Channels::<u8, u8>::default();
        let mut watching = channels.watch(1, || 0).expect("open");
        assert_eq!((watching.newest(), watching.changed().now_or_never()), (0, None));
        for _ in 0..3 {
            channels.show(|_, before| Some(before + 1));
        }
        channels.show(|_, _| None);
        assert_eq!((watching.changed().now_or_never(), watching.newest()), (Some(Ok(())), 3));
        channels.show_on(&[1, 2], || 9);
        assert_eq!((watching.changed().now_or_never(), watching.newest()), (Some(Ok(())), 9));
        channels.close();
        assert_eq!(watching.changed().now_or_never(), Some(Err(Closed)));
        assert!(channels.watch(1, || 0).is_err());
    }
}
