//! Lets a follower send the refusals that a whole crowd gets. The follower drafts them from its own state, and the
//! leader confirms them in one round. Unless both have applied the same index, the leader checks each refusal again, so
//! the follower's lag does not matter. ADR 45 has the argument.

use std::time::Duration;

use bincode::{Decode, Encode};
#[cfg(feature = "injected-bugs")]
use engine::injected_bugs::{Bug, is_active};
use engine::{AttemptCheck, ProductId, Refusal, Shard, extension, unkeyed_hash};

use super::RefusalContext;
use super::candidates::{Refusable, Refusals, decide_each};
use crate::base::prehashed_map::PrehashedMap;
use crate::replica::shard::clock::ClockReading;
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

/// The place of an attempt in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct DraftPosition {
    /// An index into [`RefusalRound::drafts`].
    pub draft: usize,
    /// An index into that draft's [`DraftRefusal::key_hashes`].
    pub attempt: usize,
}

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
            self.confirmed.get(position.draft) == Some(&true)
                && self.extension.exceptions.binary_search(position).is_err()
        };
        positions
            .iter()
            .map(|position| {
                position.filter(is_confirmed).map(|position| drafts[position.draft].refusal.clone())
            })
            .collect()
    }
}

/// What keeps a crowd from reserving, as a hash. A collision can only send an attempt on the slower path or delay it,
/// because refusals are always decided from the state.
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

        // A code lifts these refusals, and the leader may know a code that this node does not. The round carries
        // no codes, so the leader could not tell.
        if reserve.code().is_some()
            && matches!(
                without_line(&refusal),
                Refusal::NotFound | Refusal::NotAdmitted(_) | Refusal::SaleNotStarted { .. }
            )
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
        Some(DraftPosition { draft: index, attempt: draft.key_hashes.len() - 1 })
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
        // A crowd wants one product, so this usually saves the hash.
        if self.list.last().is_some_and(is_same) {
            return Some(self.list.len() - 1);
        }

        let hash = unkeyed_hash(product);
        if let Some(&index) = self.newest_by_product.get(&hash)
            && is_same(&self.list[index])
        {
            return Some(index);
        }

        if !engine.is_crowd_refusal(product, without_line(refusal)) {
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

    /// Returns whether the attempt's buyer may have been admitted after the refusal was drafted.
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
pub(super) struct LastRounds(PrehashedMap<Obstacle, LastRound>);

#[derive(Clone, Copy)]
struct LastRound {
    asked_at_us: u64,
    round_trip_us: u64,
}

impl LastRounds {
    pub(super) fn take_own_delay(&mut self, reading: ClockReading, removed: &[Obstacle]) -> Option<Duration> {
        let rounds = removed.iter().filter_map(|obstacle| self.0.remove(obstacle));
        let recent =
            rounds.filter(|round| reading.since_boot_us.saturating_sub(round.asked_at_us) < RECENT_ROUND_US);
        recent.map(|round| Duration::from_micros(round.round_trip_us).min(OWN_DELAY_MAX)).max()
    }
}

impl<R> RefusalContext<'_, R> {
    /// Decides which refusals the follower may send, and fences their keys. The caller must have confirmed the
    /// leadership after the round was sent.
    pub(crate) fn confirm_round(
        self,
        round: &RefusalRound,
        applied_index: u64,
        reading: ClockReading,
    ) -> Verdict {
        let RefusalContext { engine, now, inflight_keys, key_fence, last_rounds } = self;

        // Apply is deterministic, so at the same index the follower has already made every check of the state.
        let is_same_state = round.applied_index == applied_index;
        #[cfg(feature = "injected-bugs")]
        let is_same_state = is_same_state || is_active(Bug::StaleRefusal);
        let last_round = LastRound { asked_at_us: reading.since_boot_us, round_trip_us: round.round_trip_us };

        let mut verdict = Verdict { confirmed: vec![false; round.drafts.len()], ..Verdict::default() };
        for (index, draft) in round.drafts.iter().enumerate() {
            if !is_same_state && !draft.is_true_in(engine) {
                continue;
            }
            last_rounds.0.insert(Obstacle::behind(&draft.product, &draft.refusal), last_round);

            // The refusal holds for the crowd, but not for a buyer who has won or still may. Only the leader knows
            // the keys in flight, so they are checked even in the same state.
            let is_exception = |&attempt: &usize| {
                inflight_keys.contains(&draft.key_hashes[attempt])
                    || (!is_same_state
                        && (draft.is_granted(engine, attempt) || draft.may_be_admitted(engine, attempt)))
            };
            let exceptions = Vec::from_iter((0..draft.key_hashes.len()).filter(is_exception));

            verdict.confirmed[index] = true;
            let positions = exceptions.iter().map(|&attempt| DraftPosition { draft: index, attempt });
            verdict.extension.exceptions.extend(positions);

            #[cfg(feature = "injected-bugs")]
            if is_active(Bug::UnfencedRound) {
                continue;
            }
            // An exception is forwarded next with its original time, so fencing its key would reject it.
            for (attempt, &hash) in draft.key_hashes.iter().enumerate() {
                if exceptions.binary_search(&attempt).is_err() {
                    key_fence.record_refusal(hash, now);
                }
            }
        }

        debug_assert!(verdict.extension.exceptions.is_sorted(), "the follower uses a binary search");
        verdict
    }
}
