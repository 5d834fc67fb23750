//! A queue of in-flight messages that become available at their arrival time.

/// In-flight items with their arrival times.
#[derive(Debug)]
pub(crate) struct Transit<T>(Vec<(u64, T)>);

impl<T> Default for Transit<T> {
    fn default() -> Transit<T> {
        Transit(Vec::new())
    }
}

impl<T> Transit<T> {
    pub(crate) fn send(&mut self, arrives: u64, thing: T) {
        self.0.push((arrives, thing));
    }

    /// Removes and returns the items that are due at `now`, in insertion order.
    pub(crate) fn arrived(&mut self, now: u64) -> Vec<T> {
        self.0.extract_if(.., |(arrives, _)| *arrives <= now).map(|(_, thing)| thing).collect()
    }
}
