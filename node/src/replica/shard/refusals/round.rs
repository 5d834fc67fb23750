//! Lets a follower send the refusals that a whole crowd gets. The follower drafts them from its own state, and the
//! leader confirms them in one round. `docs/adr/0005-refusals.md` has the argument.

use std::time::Duration;

use bincode::{Decode, Encode};
#[cfg(feature = "injected-bugs")]
use engine::injected_bugs::{Bug, is_active};
use engine::{AttemptCheck, Feature, ProductId, Refusal, Shard, extension, unkeyed_hash};

use super::candidates::{Refusable, Refusals, decide_each};
use crate::base::prehashed_map::PrehashedMap;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::leader::LeaderState;
use crate::replica::shard::request::LeaderTerm;

/// If an obstacle is removed this soon after a round, followers are still drafting refusals for it.
const RECENT_ROUND_US: u64 = 1_000_000;
const OWN_DELAY_MAX: Duration = Duration::from_millis(250);

/// A follower's question to the leader, asked after all of its attempts arrived.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusalRound {
    pub leader_term: LeaderTerm,
    /// The last log entry in the state from which the refusals were drafted.
    pub applied_index: u64,
    /// As in [`ForwardRequest`](crate::route::ForwardRequest).
    pub sender_votes_for_leader: bool,
    /// How long the sender needs to forward attempts after a decline, judging by its previous round.
    pub round_trip_us: u64,
    pub drafts: Vec<DraftRefusal>,
}

/// A refusal that several attempts for one product share.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DraftRefusal {
    /// If a line of a cart is refused, this is the line's product.
    pub product: ProductId,
    pub refusal: Refusal,
    pub extension: DraftExtension,
    /// The `scope_hash` of each attempt's idempotency key.
    pub key_hashes: Vec<[u8; 16]>,
}

extension! {
    pub struct DraftExtension {
        /// The [`unkeyed_hash`] of each attempt's buyer, if the refusal is `NotAdmitted`.
        1 => pub buyer_hashes: Vec<u64>,
    }
}

/// The index of a draft, and of an attempt in it.
pub type DraftPosition = (usize, usize);

/// The leader's answer to a round. The default declines everything.
#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Verdict {
    pub extension: VerdictExtension,
    /// Whether each draft is confirmed.
    pub confirmed: Vec<bool>,
}

extension! {
    pub struct VerdictExtension {
        /// The attempts of confirmed drafts that must be forwarded all the same, in ascending order.
        1 => pub exceptions: Vec<DraftPosition>,
    }
}

impl Verdict {
    /// Returns the confirmed refusal of each request, given the result of [`draft_refusals`].
    pub fn refusals(&self, drafts: &[DraftRefusal], positions: &[Option<DraftPosition>]) -> Refusals {
        let is_confirmed = |position: &DraftPosition| {
            self.confirmed.get(position.0) == Some(&true)
                && self.extension.exceptions.binary_search(position).is_err()
        };
        positions
            .iter()
            .map(|position| position.filter(is_confirmed).map(|(index, _)| drafts[index].refusal.clone()))
            .collect()
    }
}

/// What keeps a crowd from reserving, as a hash. No refusal relies on its being unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Obstacle(u64);

impl Obstacle {
    /// The product is unavailable or hidden.
    pub fn product(product: &str) -> Obstacle {
        Obstacle(unkeyed_hash(product))
    }

    /// The group has a queue or a draw.
    pub fn access_mode(group: &str) -> Obstacle {
        Obstacle(!unkeyed_hash(group))
    }

    fn behind(product: &ProductId, refusal: &Refusal) -> Obstacle {
        match refusal {
            Refusal::NotAdmitted(_) => Obstacle::access_mode(product.group()),
            _ => Obstacle::product(product),
        }
    }
}

/// Returns the drafts, and the position of each request in them. A draft covers no request that has another answer,
/// such as a stored result or the buyer's limit.
pub fn draft_refusals(
    engine: &Shard,
    requests: &[impl Refusable],
) -> (Vec<DraftRefusal>, Vec<Option<DraftPosition>>) {
    let mut drafts = Drafts::default();
    let mut check = AttemptCheck::new(engine);
    let positions = decide_each(engine, requests, |command, scope_hash, buyer_hash| {
        let attempt = command.reservation_attempt()?;
        let reserve = attempt.reserve;
        let refusal = check.refusal(attempt, scope_hash, buyer_hash)?;
        // The leader may know a code that this node does not.
        if reserve.code().is_some()
            && matches!(without_line(&refusal), Refusal::NotFound | Refusal::NotAdmitted(_))
        {
            return None;
        }

        let product = if let Refusal::Line(line) = &refusal { &line.product } else { &reserve.product };
        let index = drafts.find_or_add(engine, product, &refusal)?;
        let draft = &mut drafts.list[index];
        draft.key_hashes.push(*scope_hash);
        if matches!(refusal, Refusal::NotAdmitted(_)) {
            draft.extension.buyer_hashes.push(unkeyed_hash(&reserve.buyer));
        }
        Some((index, draft.key_hashes.len() - 1))
    });
    (drafts.list, positions)
}

#[derive(Default)]
struct Drafts {
    list: Vec<DraftRefusal>,
    newest_by_product: PrehashedMap<u64, usize>,
}

impl Drafts {
    /// Returns `None` if the leader could not verify the refusal.
    #[inline]
    fn find_or_add(&mut self, engine: &Shard, product: &ProductId, refusal: &Refusal) -> Option<usize> {
        let is_same = |draft: &DraftRefusal| draft.product == *product && draft.refusal == *refusal;
        if self.list.last().is_some_and(is_same) {
            return Some(self.list.len() - 1);
        }
        let hash = unkeyed_hash(product);
        if let Some(&index) = self.newest_by_product.get(&hash)
            && is_same(&self.list[index])
        {
            return Some(index);
        }

        let is_supported = engine.has(Feature::CrowdRounds)
            || matches!(refusal, Refusal::SoldOut { .. } | Refusal::SaleNotStarted { .. });
        if !is_supported || !engine.is_crowd_refusal(product, without_line(refusal)) {
            return None;
        }

        self.newest_by_product.insert(hash, self.list.len());
        self.list.push(DraftRefusal {
            product: product.clone(),
            refusal: refusal.clone(),
            extension: DraftExtension::default(),
            key_hashes: Vec::new(),
        });
        Some(self.list.len() - 1)
    }
}

fn without_line(refusal: &Refusal) -> &Refusal {
    if let Refusal::Line(line) = refusal { &line.refusal } else { refusal }
}

impl DraftRefusal {
    fn is_true_in(&self, engine: &Shard) -> bool {
        #[cfg(feature = "injected-bugs")]
        match self.refusal {
            Refusal::SalePaused if is_active(Bug::StalePause) => return true,
            Refusal::NotFound if is_active(Bug::StaleHiding) => return true,
            Refusal::Line(_) if is_active(Bug::StaleLine) => return true,
            _ => {}
        }
        engine.is_crowd_refusal(&self.product, without_line(&self.refusal))
    }

    fn may_be_admitted(&self, engine: &Shard, attempt: usize) -> bool {
        #[cfg(feature = "injected-bugs")]
        if is_active(Bug::StaleAdmission) {
            return false;
        }
        matches!(without_line(&self.refusal), Refusal::NotAdmitted(_))
            && self
                .extension
                .buyer_hashes
                .get(attempt)
                .is_none_or(|&hash| engine.admitted_buyers().may_contain(hash))
    }

    fn is_granted(&self, engine: &Shard, attempt: usize) -> bool {
        #[cfg(feature = "injected-bugs")]
        if is_active(Bug::StaleKey) {
            return false;
        }
        engine.has_recorded_key(&self.key_hashes[attempt])
    }
}

/// The last round about each obstacle. Only products that exist have drafts, which bounds the entries.
#[derive(Default)]
pub(crate) struct LastRounds(PrehashedMap<Obstacle, LastRound>);

#[derive(Clone, Copy)]
struct LastRound {
    asked_at_us: u64,
    round_trip_us: u64,
}

impl LastRounds {
    pub(crate) fn take_own_delay(&mut self, reading: ClockReading, removed: &[Obstacle]) -> Option<Duration> {
        let rounds = removed.iter().filter_map(|obstacle| self.0.remove(obstacle));
        let recent =
            rounds.filter(|round| reading.since_boot_us.saturating_sub(round.asked_at_us) < RECENT_ROUND_US);
        recent.map(|round| Duration::from_micros(round.round_trip_us).min(OWN_DELAY_MAX)).max()
    }
}

impl<R> LeaderState<R> {
    /// Decides which refusals the follower may send, and fences their keys. The caller must have confirmed the
    /// leadership after the round was sent.
    pub(crate) fn confirm_refusals(
        &mut self,
        (engine, applied_index): (&Shard, u64),
        reading: ClockReading,
        round: &RefusalRound,
    ) -> Verdict {
        let is_sure = round.leader_term == self.leader_term && self.tracks_all_attempts();
        let Some(now) = self.now(reading).filter(|_| is_sure) else { return Verdict::default() };
        let is_same_state = round.applied_index == applied_index;
        #[cfg(feature = "injected-bugs")]
        let is_same_state = is_same_state || is_active(Bug::StaleRefusal);
        let last_round = LastRound { asked_at_us: reading.since_boot_us, round_trip_us: round.round_trip_us };

        let mut verdict = Verdict { confirmed: vec![false; round.drafts.len()], ..Verdict::default() };
        for (index, draft) in round.drafts.iter().enumerate() {
            if !is_same_state && !draft.is_true_in(engine) {
                continue;
            }
            self.last_rounds.0.insert(Obstacle::behind(&draft.product, &draft.refusal), last_round);

            let is_exception = |&attempt: &usize| {
                self.inflight_keys.contains(&draft.key_hashes[attempt])
                    || (!is_same_state
                        && (draft.is_granted(engine, attempt) || draft.may_be_admitted(engine, attempt)))
            };
            let exceptions = Vec::from_iter((0..draft.key_hashes.len()).filter(is_exception));
            if !exceptions.is_empty() && !engine.has(Feature::CrowdRounds) {
                continue;
            }
            verdict.confirmed[index] = true;
            verdict.extension.exceptions.extend(exceptions.iter().map(|&attempt| (index, attempt)));

            #[cfg(feature = "injected-bugs")]
            if is_active(Bug::UnfencedRound) {
                continue;
            }
            for (attempt, &hash) in draft.key_hashes.iter().enumerate() {
                if exceptions.binary_search(&attempt).is_err() {
                    self.refused_key_fence.record_refusal(hash, now);
                }
            }
        }
        verdict
    }

    /// Returns whether every attempt that may yet be granted is among those in flight.
    pub(crate) fn tracks_all_attempts(&self) -> bool {
        !self.is_backing_off && !self.has_untracked_batch
    }
}
