//! Fences (rejects) delayed duplicates of refused requests. All times are read from the shard's clock; see
//! [`crate::replica::shard::clock`].
//!
//! A client that gets no response retries, possibly through another node, and the retry may be refused. The
//! first request may still arrive later, and would reserve units that the client does not know about. The
//! shard's leader therefore records when it refused each idempotency key, and rejects requests with that key
//! that were sent earlier. A new leader does not know what previous leaders refused. It therefore also
//! rejects a request that has an idempotency key and was sent before its term began, unless it is an attempt that
//! no earlier leader can have refused ([`Shard::has_accepted_since`]).

use std::time::Duration;

use engine::{Command, DurationMillis, Shard, UnixMillis};

use crate::base::prehashed_map::PrehashedMap;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::SentAt;

/// Maximum time for which a sent request stays valid, regardless of the caller's deadline.
pub const SENT_REQUEST_TTL: DurationMillis = DurationMillis(10_000);

/// Returns how long a request stays valid if its caller waits for `timeout`.
pub(crate) fn request_ttl(timeout: Duration) -> DurationMillis {
    DurationMillis(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)).min(SENT_REQUEST_TTL)
}

/// Maximum keys in each of the two generations of [`IdempotencyKeyFence`]. Together they take about 9 MB. At
/// 100,000 refusals per second a generation lasts two seconds, longer than most requests are in transit.
const KEYS_PER_GENERATION_MAX: usize = 200_000;

/// Recently refused keys, kept in two maps ("generations"). When the older generation is evicted, the fence
/// rejects all requests that were sent before that generation ended. Eviction can therefore reject a harmless
/// old request, but never admits a delayed duplicate.
#[derive(Debug, Default)]
pub(crate) struct IdempotencyKeyFence {
    current_generation: PrehashedMap<u64, UnixMillis>,
    previous_generation: PrehashedMap<u64, UnixMillis>,
    /// Start of the current generation.
    rotated_at: UnixMillis,
    /// Start of the previous generation. Requests sent earlier are rejected regardless of key.
    reject_all_before: UnixMillis,
    /// Refusals before this time are those of earlier leaders, whose keys are unknown.
    term_started_at: UnixMillis,
}

impl IdempotencyKeyFence {
    /// Records that an idempotency key was refused. `now` must have been read after the refused request arrived. Every
    /// copy that reached a node before then is fenced.
    pub(crate) fn record_refusal(&mut self, key_hash: [u8; 16], now: UnixMillis) {
        if self.current_generation.len() >= KEYS_PER_GENERATION_MAX
            || now.since(self.rotated_at) > SENT_REQUEST_TTL
        {
            self.rotate(now);
        }
        self.current_generation.insert(shortened(&key_hash), now);
    }

    /// Evicts the previous generation, and advances `reject_all_before` to cover the evicted refusals.
    fn rotate(&mut self, now: UnixMillis) {
        // Reuse the allocation to avoid repeated rehashing as the map grows.
        std::mem::swap(&mut self.previous_generation, &mut self.current_generation);
        self.current_generation.clear();
        self.current_generation.shrink_to(self.previous_generation.len());

        // The evicted refusals were made no later than the last rotation. Their keys are gone, so every request that
        // was sent before then is rejected.
        self.reject_all_before = self.rotated_at;
        self.rotated_at = now;
    }

    /// Fences all requests sent before `now`, the start of the leader term.
    pub(crate) fn start_term(&mut self, now: UnixMillis) {
        debug_assert!(self.current_generation.is_empty(), "a leader refuses nothing before its clock runs");
        self.rotated_at = now;
        self.term_started_at = now;
    }

    pub(crate) fn fence_all_before(&mut self, now: UnixMillis) {
        self.rotated_at = now;
        self.reject_all_before = now;
    }

    /// Returns whether the key was, or may have been, refused at or after `sent_at`.
    pub(crate) fn is_fenced(&self, key_hash: &[u8; 16], sent_at: SentAt) -> bool {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::DelayedDuplicate) {
            return false;
        }

        sent_at.0 < self.term_started_at || self.is_fenced_in_term(key_hash, sent_at)
    }

    /// Returns whether a fenced `command` may pass, because no copy of it can have been refused. `now` is the log time
    /// at `reading`.
    #[cold]
    pub(crate) fn was_never_refused(
        &self,
        engine: &Shard,
        command: &Command,
        key_hash: &[u8; 16],
        sent_at: SentAt,
        (now, reading): (UnixMillis, ClockReading),
    ) -> bool {
        // The request must not look newer than it is. Log time may run 0.1% slow, and both clocks are rounded.
        let age_ms = now.since(sent_at.0).0;
        let arrived_at_ms = reading.since_boot_ms.saturating_sub(age_ms + age_ms / 500 + 2);

        !self.is_fenced_in_term(key_hash, sent_at)
            && command.reservation_attempt().is_some_and(|it| engine.has_accepted_since(it, arrived_at_ms))
    }

    #[inline]
    fn is_fenced_in_term(&self, key_hash: &[u8; 16], SentAt(sent_at): SentAt) -> bool {
        let key_hash = &shortened(key_hash);
        // Skip the previous generation for requests sent after it ended, which is the common case.
        let previous = (sent_at <= self.rotated_at).then_some(&self.previous_generation);
        let refused_at = self.current_generation.get(key_hash).or_else(|| previous?.get(key_hash));
        sent_at < self.reject_all_before || refused_at.is_some_and(|&refused_at| sent_at <= refused_at)
    }
}

/// Halves a hash, so that more of the fence fits in the CPU's cache. A collision can only reject a request.
fn shortened(key_hash: &[u8; 16]) -> u64 {
    u64::from_le_bytes(key_hash.as_chunks().0[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_hash(number: usize) -> [u8; 16] {
        // The map uses the key as its hash, and is slow unless the high bits of its first half differ.
        (number as u128 * 0x9e37_79b9_7f4a_7c15).to_le_bytes()
    }

    #[test]
    fn fences_only_requests_sent_up_to_refusal_of_their_key() {
        let mut fence = IdempotencyKeyFence::default();
        fence.record_refusal([1; 16], UnixMillis(100_000));
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(99_999))));
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(100_000))));
        assert!(!fence.is_fenced(&[1; 16], SentAt(UnixMillis(100_001))));
        assert!(!fence.is_fenced(&[2; 16], SentAt(UnixMillis(1))));
        fence.record_refusal([2; 16], UnixMillis(100_000 + SENT_REQUEST_TTL.0));
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(99_999))));
    }

    #[test]
    fn fences_request_sent_at_moment_of_rotation() {
        let mut fence = IdempotencyKeyFence::default();
        fence.start_term(UnixMillis(100_000));
        fence.record_refusal([1; 16], UnixMillis(100_005));
        fence.rotate(UnixMillis(100_005));
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(100_005))));
        assert!(!fence.is_fenced(&[1; 16], SentAt(UnixMillis(100_006))));
    }

    #[test]
    fn fences_all_requests_sent_before_leader_term() {
        let mut fence = IdempotencyKeyFence::default();
        fence.start_term(UnixMillis(100_000));
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(99_999))));
        assert!(!fence.is_fenced(&[1; 16], SentAt(UnixMillis(100_000))));
    }

    #[test]
    fn evicted_keys_stay_fenced() {
        let mut fence = IdempotencyKeyFence::default();
        fence.record_refusal([1; 16], UnixMillis(100_000));
        let much_later = UnixMillis(100_003 + 4 * SENT_REQUEST_TTL.0);
        fence.record_refusal([3; 16], UnixMillis(100_002 + 2 * SENT_REQUEST_TTL.0));
        fence.record_refusal([3; 16], much_later);
        assert!(
            !fence.current_generation.contains_key(&shortened(&[1; 16]))
                && !fence.previous_generation.contains_key(&shortened(&[1; 16]))
        );
        assert!(fence.is_fenced(&[1; 16], SentAt(UnixMillis(99_999))));
        assert!(!fence.is_fenced(&[1; 16], SentAt(UnixMillis(much_later.0 - SENT_REQUEST_TTL.0))));
    }

    #[test]
    fn many_refusals_use_bounded_memory_and_stay_fenced() {
        let mut fence = IdempotencyKeyFence::default();
        let key_count = 3 * KEYS_PER_GENERATION_MAX;
        let refused_at = |number: usize| UnixMillis(100_000 + number as u64 / 100);
        for number in 0..key_count {
            fence.record_refusal(key_hash(number), refused_at(number));
        }
        assert!(
            fence.current_generation.len() + fence.previous_generation.len() <= 2 * KEYS_PER_GENERATION_MAX
        );
        for number in 0..key_count {
            let sent_at = UnixMillis(refused_at(number).0 - 1);
            assert!(fence.is_fenced(&key_hash(number), SentAt(sent_at)), "key {number}");
        }
        assert!(
            !fence.is_fenced(&key_hash(key_count), SentAt(refused_at(2 * KEYS_PER_GENERATION_MAX))),
            "a new key is not fenced"
        );
    }
}
