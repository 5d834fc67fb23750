//! Records how one value changes from one Raft log index to the next.

/// Successive values, each with the log index at which it took effect.
#[derive(Debug)]
pub(crate) struct ValueHistory<T>(Vec<(u64, T)>);

impl<T> Default for ValueHistory<T> {
    fn default() -> ValueHistory<T> {
        ValueHistory(Vec::new())
    }
}

impl<T: PartialEq> ValueHistory<T> {
    /// Records the value at `index`, unless it is unchanged.
    pub(super) fn push(&mut self, index: u64, value: T) {
        if self.latest() != Some(&value) {
            self.0.push((index, value));
        }
    }

    pub(super) fn latest(&self) -> Option<&T> {
        self.0.last().map(|(_, value)| value)
    }

    /// Returns the log index at which the first value took effect.
    pub(super) fn creation_index(&self) -> Option<u64> {
        self.0.first().map(|(index, _)| *index)
    }

    /// Returns the first index in `from..=to` at which the value satisfied `predicate`.
    pub(super) fn first_matching_index(
        &self,
        from: u64,
        to: u64,
        predicate: impl Fn(&T) -> bool,
    ) -> Option<u64> {
        let start = self.0.partition_point(|(index, _)| *index <= from).saturating_sub(1);
        let mut candidates = self.0.iter().skip(start).take_while(|(index, _)| *index <= to);
        candidates.find(|(_, value)| predicate(value)).map(|(index, _)| (*index).max(from))
    }
}
