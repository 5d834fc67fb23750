//! Latency, loss and partitions on the directed links between nodes.

use std::collections::BTreeMap;

use crate::chance::Chance;
use crate::strike::Strike;

/// The current behavior of a link, with the faults that caused it.
#[derive(Clone, Debug)]
pub(crate) struct Weather {
    /// Set while the link is cut. Data is held rather than dropped, because TCP would retransmit it.
    pub(crate) cut: Option<Strike>,
    /// Minimum and maximum latency in milliseconds.
    pub(crate) latency: (u64, u64),
    pub(crate) slowed: Option<Strike>,
    /// Percentage of segments that are lost and arrive only after retransmission.
    pub(crate) loss_percent: u64,
    pub(crate) loses: Option<Strike>,
}

const FAIR: Weather = Weather { cut: None, latency: (1, 2), slowed: None, loss_percent: 0, loses: None };
/// Minimum and maximum delay before a lost segment is retransmitted.
pub(crate) const RESENT_AFTER: (u64, u64) = (200, 600);

fn land(strike: Option<&Strike>) {
    strike.into_iter().for_each(Strike::lands);
}

/// The conditions of all links, keyed by sender and receiver.
#[derive(Debug, Default)]
pub(crate) struct Links(BTreeMap<(u64, u64), Weather>);

impl Links {
    fn weather(&self, from: u64, to: u64) -> &Weather {
        self.0.get(&(from, to)).unwrap_or(&FAIR)
    }

    pub(crate) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.weather(from, to).cut.is_some()
    }

    /// Records that a cut blocked traffic, which makes the fault effective.
    pub(crate) fn held(&self, from: u64, to: u64) {
        land(self.weather(from, to).cut.as_ref());
    }

    pub(crate) fn change(&mut self, from: u64, to: u64, change: impl FnOnce(&mut Weather)) {
        change(self.0.entry((from, to)).or_insert(FAIR));
    }

    /// Restores all links to health.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns a random delay for a segment that is sent now.
    pub(crate) fn delay(&self, from: u64, to: u64, chance: &Chance) -> u64 {
        let weather = self.weather(from, to);
        let (least, most) = weather.latency;
        let lost = weather.loss_percent > 0 && chance.percent(weather.loss_percent);
        let again = if lost { chance.within(RESENT_AFTER.0..=RESENT_AFTER.1) } else { 0 };
        let under_way = chance.within(least..=most);
        land(weather.loses.as_ref().filter(|_| lost));
        land(weather.slowed.as_ref().filter(|_| under_way > FAIR.latency.1));
        under_way + again
    }
}
