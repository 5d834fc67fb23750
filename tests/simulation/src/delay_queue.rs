//! A queue of in-flight messages that become available at their arrival time.

/// In-flight items with their arrival times.
#[derive(Debug)]
pub(crate) struct DelayQueue<T>(Vec<(u64, T)>);

impl<T> Default for DelayQueue<T> {
    fn default() -> DelayQueue<T> {
        DelayQueue(Vec::new())
    }
}

impl<T> DelayQueue<T> {
    pub(crate) fn push(&mut self, arrives_at: u64, item: T) {
        self.0.push((arrives_at, item));
    }

    /// Removes and returns the items that are due at `now`, in insertion order.
    pub(crate) fn take_due(&mut self, now: u64) -> Vec<T> {
        self.0.extract_if(.., |(arrives_at, _)| *arrives_at <= now).map(|(_, item)| item).collect()
    }
}
