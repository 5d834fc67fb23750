//! Types for the three kinds of access list that share out scarce stock. A buyer has at most one entry per
//! list.
//!
//! A product group's queue is a waiting room: it admits buyers, who may then reserve for a limited time.
//!
//! A draw's winners are derived from the signature of a public randomness
//! beacon, which is published only after the entries are fixed.
//!
//! A product's waitlist offers a hold to the next buyer when units become free.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};

use super::gate::GateAction;
use super::id::ReservationId;
use super::text::{BuyerId, GroupId, MessageToBuyers, ProductId};
use super::time::{DurationMillis, UnixMillis};
use super::view::ReservationStatus;
use crate::codec::OmittedIfDefault;
use crate::extension;

/// Identifies a list within its shard. Ids are never reused.
pub type AccessListId = u32;

/// A draw entry's random public identifier.
pub type DrawTicket = [u8; 32];

/// The way in which buyers get a product group's units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum AccessMode {
    /// Any buyer can reserve.
    #[default]
    Open,
    Queue(QueueSettings),
    Draw(DrawSettings),
}

impl AccessMode {
    /// Returns the opening of the queue or draw.
    pub fn opening_mut(&mut self) -> Option<&mut Option<UnixMillis>> {
        match self {
            AccessMode::Open => None,
            AccessMode::Queue(queue) => Some(&mut queue.opens_at),
            AccessMode::Draw(draw) => Some(&mut draw.opens_at),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessModeKind {
    Open,
    Queue,
    Draw,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QueueSettings {
    /// The number of slots for admitted buyers. A buyer whom an operator admitted manually needs no slot.
    pub max_active: u32,
    /// The rate limit on admissions.
    pub admit_per_minute: Option<u32>,
    /// The time that an admitted buyer has to reserve.
    pub admission_duration: DurationMillis,
    /// When the queue opens. Buyers who join earlier are put in random order. In a command of rules 8, `None` means
    /// with the sale, and the Unix epoch means immediately.
    pub opens_at: Option<UnixMillis>,
    /// The maximum number of waiting buyers.
    pub max_waiting: u32,
    pub paused: bool,
    pub message: Option<MessageToBuyers>,
}

/// Changes to a queue's settings. `None` keeps the value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct QueuePatch {
    pub max_active: Option<u32>,
    pub admit_per_minute: Option<Option<u32>>,
    pub admission_duration: Option<DurationMillis>,
    pub max_waiting: Option<u32>,
    pub paused: Option<bool>,
    pub message: Option<Option<MessageToBuyers>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DrawSettings {
    /// When entries open, as in [`QueueSettings::opens_at`].
    pub opens_at: Option<UnixMillis>,
    pub closes_at: UnixMillis,
    pub beacon_round: BeaconRound,
    pub extension: DrawSettingsExtension,
    /// How long a winner's units are held for payment. If `None`, the product's setting for waitlist offers
    /// applies.
    pub offer_duration: Option<DurationMillis>,
    pub message: Option<MessageToBuyers>,
}

extension! {
    pub struct DrawSettingsExtension {
        /// Whether a buyer is refused if their [`BuyerId::mailbox`] has an entry.
        1 => pub one_entry_per_mailbox: bool,
    }
}

/// The round of a public randomness beacon that decides a draw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct BeaconRound {
    /// The hash that identifies the beacon.
    pub chain_hash: [u8; 32],
    pub round: u64,
    /// When the beacon publishes the round.
    pub due_at: UnixMillis,
}

/// Identifies a list by its kind and its group or product.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessListName {
    Queue(GroupId),
    Waitlist(ProductId),
    Draw(GroupId),
}

/// A command for a queue, waitlist or draw. Variant order is persisted: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessCommand {
    /// Sets a product group's access mode and its settings. A change that would discard waiting buyers needs
    /// `force`.
    SetMode {
        group: GroupId,
        mode: AccessMode,
        force: bool,
    },
    ChangeQueue(GroupId, QueuePatch),
    /// Admits buyers now, whether or not they are waiting.
    Admit {
        group: GroupId,
        buyers: Vec<BuyerId>,
        /// `None` means the queue's `admission_duration`, counted from now or from the queue's opening,
        /// whichever is later.
        expires_at: Option<UnixMillis>,
    },
    /// Removes all entries of a waitlist. Holds that were already offered stay.
    ClearWaitlist(ProductId),
    Join(BuyerId, JoinRequest),
    /// Removes a buyer's entry. If the waitlist has offered the buyer a hold, that hold is cancelled.
    Leave(BuyerId, AccessListName),
    /// Provides the random seed that orders the buyers who joined before the opening.
    Shuffle {
        queue: AccessListId,
        seed: [u8; 16],
    },
    /// Records the draw's commitment: the hash of its entries and stock.
    CommitDraw {
        draw: AccessListId,
        commitment: [u8; 32],
    },
    /// Records the beacon's signature. The caller must have verified it.
    RevealDraw {
        draw: AccessListId,
        signature: [u8; 48],
    },
    /// Decides whether the next entries in the draw's ranking win or lose.
    AllocateDraw {
        draw: AccessListId,
        /// The number of entries decided before this command.
        start: u32,
        /// The [`DrawEntry::number`] of each entry, in ranking order.
        entries: Vec<u32>,
    },
    Gate(GroupId, GateAction),
    /// Takes these buyers' entries out of an open draw for good. Buyers without an entry are skipped.
    ExcludeEntrants {
        group: GroupId,
        extension: ExclusionExtension,
        buyers: Vec<BuyerId>,
    },
}

extension! {
    pub struct ExclusionExtension {
        /// Also excludes every present and future entrant with an address at one of these, or at a subdomain.
        1 => pub domains: Vec<String>,
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum JoinRequest {
    Queue(GroupId),
    Waitlist { product: ProductId, quantity: u32 },
    Draw { product: ProductId, quantity: u32, ticket: DrawTicket },
}

/// Why an [`AccessCommand`] conflicts with the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessConflict {
    /// The group is in this mode, which the command does not apply to.
    Mode(AccessModeKind),
    /// The change would discard this many waiting buyers, and was not forced.
    BuyersWaiting(u64),
    /// The product does not accept waitlist entries.
    WaitlistDisabled,
    /// The units can be reserved now, so there is nothing to wait for.
    UnitsAvailable,
    /// The buyer already has an entry for another product or quantity.
    EntryExists,
    /// The draw's phase does not allow the command.
    DrawPhase(DrawPhase),
    /// The shard's leader proposed a step of a shuffle or draw, but the step was already applied, or its list
    /// has been replaced.
    Stale,
    /// A group cannot have a queue or draw while a product's stock is split into lanes.
    Lanes,
    /// Another buyer with the same mailbox has entered the draw.
    MailboxEntered,
    /// The buyer, their domain, or another buyer with the same mailbox was excluded from the draw.
    Excluded,
}

/// The invalid field of an [`AccessCommand`]. Each variant's comment gives the valid values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessField {
    /// 1 to [`ACCESS_ENTRIES_MAX`](super::limits::ACCESS_ENTRIES_MAX).
    MaxActive,
    /// At least 1.
    AdmitPerMinute,
    /// 1 second to a day.
    AdmissionSeconds,
    /// 1 to [`ACCESS_ENTRIES_MAX`](super::limits::ACCESS_ENTRIES_MAX).
    MaxWaiting,
    /// In the future, after the draw opens and before its beacon round is due.
    DrawClosesAt,
    /// 1 second up to the maximum hold duration.
    OfferSeconds,
    /// 1 to [`ADMIT_BUYERS_MAX`](super::limits::ADMIT_BUYERS_MAX) buyers.
    Buyers,
    /// In the future.
    AdmissionExpiresAt,
    /// A gate's settings or report, or the shard's gates, are within the limits of [`gate`](super::gate).
    Gate,
    /// Names of domains, and at most [`EXCLUDED_DOMAINS_MAX`](super::limits::EXCLUDED_DOMAINS_MAX) in a draw.
    Domains,
}

/// A group's mode and the state of its lists.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessView {
    pub group: GroupId,
    pub mode: AccessModeKind,
    /// Set in queue mode.
    pub queue: Option<QueueView>,
    /// The latest draw. It is kept after the group leaves draw mode, so that its result can be verified.
    pub draw: Option<DrawView>,
    /// The number of waiting entries on all of the group's waitlists. Products whose sale has ended are left
    /// out.
    pub waitlisted_count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QueueView {
    pub settings: QueueSettings,
    pub state: QueueState,
    pub waiting_count: u32,
    /// The slots in use.
    pub active_count: u32,
    /// The admissions so far, not counting those by an operator.
    pub admitted_total: u64,
    /// The number of admitted buyers who let their time run out without reserving, although units were free.
    pub no_show_total: u64,
    /// The number of entries that have stopped waiting for any reason, so no buyer moves up by more than its
    /// increase. `None` before rules 3, and while a buyer has an admission out of turn.
    pub departed_total: OmittedIfDefault<Option<u32>>,
    /// The measured mean time for which a buyer keeps a slot.
    pub mean_slot_duration: DurationMillis,
    /// The seed of the shuffle, or `None` before the shuffle.
    pub seed: Option<[u8; 16]>,
}

/// The state of a queue. If several states apply, the one declared first is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum QueueState {
    /// Every product is closed or archived.
    Ended,
    /// Before the queue's `opens_at`.
    Scheduled,
    /// The buyers who joined before the opening are being ordered.
    Shuffling,
    /// No unit is free or held, and none will go on sale later. Buyers keep their places in case of a
    /// restock.
    SoldOut,
    Paused,
    /// No unit is free now, but some are held or are not on sale yet.
    WaitingForStock,
    Admitting,
}

impl QueueView {
    /// Estimates the time until a buyer with `buyers_ahead` buyers in front is admitted. Returns `None` while
    /// the queue is not admitting.
    pub fn estimated_wait(&self, buyers_ahead: u32) -> Option<DurationMillis> {
        let QueueSettings { max_active, admit_per_minute, .. } = self.settings;
        let slots_needed =
            (u64::from(buyers_ahead) + 1 + u64::from(self.active_count)).saturating_sub(max_active.into());
        let slot_wait_ms =
            slots_needed.saturating_mul(self.mean_slot_duration.0) / u64::from(max_active.max(1));
        let rate_wait_ms = admit_per_minute
            .map_or(0, |rate| (u64::from(buyers_ahead) + 1) * 60_000 / u64::from(rate.max(1)));
        (self.state == QueueState::Admitting).then_some(DurationMillis(slot_wait_ms.max(rate_wait_ms)))
    }

    /// Returns whether `buyers_ahead` buyers will probably take all of `units`, if each takes one and as many
    /// of them stay away as so far.
    pub fn is_stock_unlikely_to_last(&self, buyers_ahead: u32, units: u64) -> bool {
        // Start from a few imagined buyers who reserved, so that the first no-show does not decide.
        let admitted = u128::from(self.admitted_total) + 10;
        u128::from(buyers_ahead) * admitted.saturating_sub(self.no_show_total.into())
            >= u128::from(units) * admitted
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DrawView {
    pub id: AccessListId,
    pub group: GroupId,
    pub settings: DrawSettings,
    pub progress: DrawProgress,
    /// The closing times that were moved later while entries were open, oldest first.
    pub earlier_closing_times: OmittedIfDefault<Vec<UnixMillis>>,
    pub extension: DrawExtension,
    pub entry_count: u32,
}

extension! {
    pub struct DrawExtension {
        1 => pub excluded_count: u32,
        /// Not for the public, because a domain can identify a person.
        2 => pub excluded_domains: Vec<String>,
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DrawProgress {
    pub phase: DrawPhase,
    pub commitment: Option<[u8; 32]>,
    pub committed_at: Option<UnixMillis>,
    pub signature: Option<[u8; 48]>,
    /// The number of entries that have won or lost.
    pub decided_count: u32,
    pub winner_count: u32,
}

impl DrawView {
    /// Returns whether the commitment was recorded after the beacon's round was due. The signature may then
    /// have been known in advance, so the draw is not provably fair.
    pub fn is_committed_late(&self) -> bool {
        self.progress.committed_at.is_some_and(|time| time >= self.settings.beacon_round.due_at)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum DrawPhase {
    #[default]
    Scheduled,
    Open,
    /// Entries and stock are fixed, and the leader computes the commitment.
    Closed,
    /// The commitment is recorded, and the draw waits for the beacon's signature.
    Committed,
    Allocating,
    Done,
    /// The retention period has ended, and the entries are deleted.
    Purged,
}

impl DrawPhase {
    /// Returns whether the group's stock, prices and limits are frozen.
    pub fn freezes_products(self) -> bool {
        (DrawPhase::Closed..DrawPhase::Done).contains(&self)
    }
}

/// One buyer's entry in a list.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EntryView {
    pub status: EntryStatus,
    /// The number of waiting entries in front of this entry. `None` unless this entry is waiting and its
    /// position is known.
    pub entries_ahead: Option<u32>,
    /// For a queue, when the admission expires. For a waitlist or draw, when the buyer's hold expires.
    pub expires_at: Option<UnixMillis>,
    /// The product and quantity of a waitlist or draw entry.
    pub product_and_quantity: Option<(ProductId, u32)>,
    pub reservation: Option<ReservationId>,
    pub ticket: Option<DrawTicket>,
    /// The queue that the entry is in.
    pub queue: Option<QueueView>,
}

/// An entry in a page of its list. `entry.queue` is not set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListedEntry {
    pub cursor: EntryCursor,
    pub buyer: BuyerId,
    pub extension: ListedEntryExtension,
    pub entry: EntryView,
}

extension! {
    pub struct ListedEntryExtension {
        /// What became of the hold that a draw's entrant won, or was offered as a runner-up.
        1 => pub outcome: Option<ReservationStatus>,
    }
}

/// A position in the pages of a list. It stays valid when its entry is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EntryCursor {
    /// 0 for waiting entries, 1 for admitted ones and 2 for the rest.
    pub(crate) section: u8,
    pub(crate) deadline: UnixMillis,
    pub(crate) sort_key: u64,
}

impl fmt::Display for EntryCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.section, self.deadline.0, self.sort_key)
    }
}

impl FromStr for EntryCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<EntryCursor, ()> {
        let numbers = text.split('-').map(|number| number.parse().map_err(drop));
        let [section @ 0..=2, deadline, sort_key] = numbers.collect::<Result<Vec<u64>, ()>>()?[..] else {
            return Err(());
        };
        Ok(EntryCursor {
            section: section.try_into().map_err(drop)?,
            deadline: UnixMillis(deadline),
            sort_key,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum EntryStatus {
    Waiting,
    /// Queue: the buyer may reserve.
    Admitted,
    /// Queue: the buyer did not reserve in time. Waitlist: the offer was not paid in time.
    Expired,
    /// Queue: the buyer placed an order, had a hold when the admission ended, or was offered a hold by a
    /// waitlist. Waitlist: the offered hold became an order.
    Done,
    /// Waitlist: the buyer has a hold.
    Offered,
    /// Waitlist: the offered hold was cancelled.
    Declined,
    /// Waitlist: an offer would have exceeded the buyer's limit.
    LimitReached,
    /// Waitlist: the entry waits, but the sale has ended.
    SaleEnded,
    Won,
    Lost,
    /// Draw: an operator took the entry out. Only the pages of the list show it.
    Excluded,
}

/// Reports that a buyer was admitted from a queue, was offered a hold by a waitlist, or won or lost a draw.
/// `entry.status` says which.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessEvent {
    pub list: AccessListName,
    pub buyer: BuyerId,
    pub entry: EntryView,
}

/// Work that only the shard's leader can do, because it needs randomness, the network or another thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessTask {
    /// Propose [`AccessCommand::Shuffle`].
    Shuffle { queue: AccessListId, group: GroupId },
    /// Advance a draw that is closed, committed or allocating.
    Draw(Box<DrawView>),
}

/// The inputs and results of a draw, without buyer ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawContents {
    pub view: DrawView,
    /// Each product's available units when entries closed. Empty before then.
    pub stock: BTreeMap<ProductId, u64>,
    /// Sorted by ticket.
    pub entries: Vec<DrawEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawEntry {
    /// Identifies the entry within its draw.
    pub number: u32,
    pub ticket: DrawTicket,
    pub product: ProductId,
    pub quantity: u32,
    pub has_won: bool,
}
