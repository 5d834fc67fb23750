//! Deliberate bugs, injected one at a time to verify that tests detect them. The shipped binary omits them.

use std::sync::atomic::{AtomicU8, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Bug {
    /// The log reports entries as durable before syncing them.
    AckBeforeSync = 1,
    /// A Raft vote is not persisted.
    VoteNotPersisted,
    /// A leader responds before the first entry of its term is applied.
    ReplyBeforeReady,
    /// A leader refuses requests without confirming its leadership with a quorum.
    NoLeadershipCheck,
    /// A leader timestamps log entries with its own wall clock instead of the shard's replicated clock.
    WallClock,
    /// A request is refused, but a delayed network duplicate of it is then accepted.
    DelayedDuplicate,
    /// A cancelled hold releases its units twice.
    DoubleRelease,
    /// Snapshots omit the idempotency records.
    KeysNotInSnapshot,
    /// Reservation requests within a batch are proposed newest first.
    NewestFirst,
    /// Every call to the payment provider uses a new idempotency key, including retries.
    NewKeyPerCall,
    /// Creating a payment intent charges the card immediately, instead of in a later capture. Also, each
    /// retry after a timeout uses a new idempotency key.
    ChargeOnCreate,
    /// A refund restocks the order's whole quantity, including units that were already returned.
    RestockReturned,
    /// A snapshot does not wait until the journal is synced. Raft log entries are then purged before their
    /// events are durable.
    PurgeBeforeJournal,
    /// Moving a shard to other nodes counts as complete once its target voters are known, even if the shard
    /// is still in joint consensus.
    JointCountsAsDone,
    /// The sold-out check reads every lane twice. With this bug, the check ignores units that a lane gained
    /// between the two reads.
    LaneGainsIgnored,
    /// A leader confirms the refusals that a follower drafted from an outdated state.
    StaleRefusal,
    /// A leader does not fence the keys of the refusals that it confirms.
    UnfencedRound,
    /// Each line of a cart is checked against a quota without the other lines.
    QuotaPerLine,
    /// When a cart is paid or ends, only the units of its first line move.
    PartialCart,
    /// A hold takes no use of its access code.
    CodeUseUncounted,
    /// The cancellation of a sale takes a partly refunded order for a refunded one.
    RemainderNotRefunded,
    /// A partial refund gets a new idempotency key after a server error.
    RefundSentAgain,
    /// The short path refuses an attempt although its key has a stored result.
    WinnerRefused,
    /// A leader does not fence the keys that it refuses on the short path.
    UnfencedShortPath,
    /// A leader sends the refusals of the short path without confirming its leadership.
    UnconfirmedShortPath,
    /// Attempts that are checked together all get the result of the first.
    SharedCheck,
    /// A leader lets a follower refuse a buyer whom the queue has admitted meanwhile.
    StaleAdmission,
    /// A leader lets a follower refuse attempts for a sale that has been resumed meanwhile.
    StalePause,
    /// A leader lets a follower refuse an attempt whose key has been granted meanwhile.
    StaleKey,
    /// A leader lets a follower refuse attempts for a product that no longer requires a code.
    StaleHiding,
    /// A leader does not check a follower's refusal of a cart's line.
    StaleLine,
    /// A node that has dropped a damaged last log frame votes as if the frame had never been acknowledged.
    DroppedFrameTrusted,
    /// Followers apply committed entries that their leader has not applied yet.
    FollowersApplyFirst,
    /// A node that rejoins with a new data directory stays a voter, and so votes before it has caught up.
    VoteBeforeCatchingUp,
    /// A replica in doubt waits only for the voters of the newest log, and for the node with the highest vote.
    SurveyOfNewestVoters,
    /// The cluster moves replicas by itself, whether or not their new nodes have the memory and disk space.
    EvacuateWithoutRoom,
    /// A new leader that grants an older attempt overlooks units that return to a product's stock.
    MissedStock,
    /// A new leader that grants an older attempt overlooks units that return to a quota.
    MissedQuota,
    /// A new leader that grants an older attempt overlooks a use that returns to an access code.
    MissedCodeUse,
    /// A new leader that grants an older attempt overlooks a change in one buyer's favor.
    MissedBuyer,
    /// A new leader that grants an older attempt overlooks an entry that stops waiting on a waitlist.
    MissedWaitlist,
    /// A new leader that grants an older attempt overlooks the start of a code's validity.
    MissedCodeStart,
    /// A new leader that grants an older attempt overlooks the opening of a sale.
    MissedOpening,
    /// A new leader that grants an older attempt overlooks an operator's command.
    MissedCommand,
    /// A new leader that grants an older attempt overlooks the changes in a snapshot that it has loaded.
    MissedSnapshot,
}

impl Bug {
    pub const ALL: [Bug; 45] = [
        Bug::AckBeforeSync,
        Bug::VoteNotPersisted,
        Bug::ReplyBeforeReady,
        Bug::NoLeadershipCheck,
        Bug::WallClock,
        Bug::DelayedDuplicate,
        Bug::DoubleRelease,
        Bug::KeysNotInSnapshot,
        Bug::NewestFirst,
        Bug::NewKeyPerCall,
        Bug::ChargeOnCreate,
        Bug::RestockReturned,
        Bug::PurgeBeforeJournal,
        Bug::JointCountsAsDone,
        Bug::LaneGainsIgnored,
        Bug::StaleRefusal,
        Bug::UnfencedRound,
        Bug::QuotaPerLine,
        Bug::PartialCart,
        Bug::CodeUseUncounted,
        Bug::RemainderNotRefunded,
        Bug::RefundSentAgain,
        Bug::WinnerRefused,
        Bug::UnfencedShortPath,
        Bug::UnconfirmedShortPath,
        Bug::SharedCheck,
        Bug::StaleAdmission,
        Bug::StalePause,
        Bug::StaleKey,
        Bug::StaleHiding,
        Bug::StaleLine,
        Bug::DroppedFrameTrusted,
        Bug::FollowersApplyFirst,
        Bug::VoteBeforeCatchingUp,
        Bug::SurveyOfNewestVoters,
        Bug::EvacuateWithoutRoom,
        Bug::MissedStock,
        Bug::MissedQuota,
        Bug::MissedCodeUse,
        Bug::MissedBuyer,
        Bug::MissedWaitlist,
        Bug::MissedCodeStart,
        Bug::MissedOpening,
        Bug::MissedCommand,
        Bug::MissedSnapshot,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Bug::AckBeforeSync => "ack-before-sync",
            Bug::VoteNotPersisted => "vote-forgotten",
            Bug::ReplyBeforeReady => "answer-before-blank",
            Bug::NoLeadershipCheck => "no-confirmation",
            Bug::WallClock => "wall-clock",
            Bug::DelayedDuplicate => "late-twin",
            Bug::DoubleRelease => "units-twice",
            Bug::KeysNotInSnapshot => "keys-not-in-snapshot",
            Bug::NewestFirst => "newest-first",
            Bug::NewKeyPerCall => "fresh-keys",
            Bug::ChargeOnCreate => "charged-at-once",
            Bug::RestockReturned => "restocked-twice",
            Bug::PurgeBeforeJournal => "purge-before-journal",
            Bug::JointCountsAsDone => "joint-counts-as-done",
            Bug::LaneGainsIgnored => "lane-gains-ignored",
            Bug::StaleRefusal => "stale-refusal",
            Bug::UnfencedRound => "unfenced-round",
            Bug::QuotaPerLine => "quota-per-line",
            Bug::PartialCart => "partial-cart",
            Bug::CodeUseUncounted => "code-use-uncounted",
            Bug::RemainderNotRefunded => "remainder-not-refunded",
            Bug::RefundSentAgain => "refund-sent-again",
            Bug::WinnerRefused => "winner-refused",
            Bug::UnfencedShortPath => "unfenced-short-path",
            Bug::UnconfirmedShortPath => "unconfirmed-short-path",
            Bug::SharedCheck => "shared-check",
            Bug::StaleAdmission => "stale-admission",
            Bug::StalePause => "stale-pause",
            Bug::StaleKey => "stale-key",
            Bug::StaleHiding => "stale-hiding",
            Bug::StaleLine => "stale-line",
            Bug::DroppedFrameTrusted => "dropped-frame-trusted",
            Bug::FollowersApplyFirst => "followers-apply-first",
            Bug::VoteBeforeCatchingUp => "vote-before-catching-up",
            Bug::SurveyOfNewestVoters => "survey-of-newest-voters",
            Bug::EvacuateWithoutRoom => "evacuate-without-room",
            Bug::MissedStock => "missed-stock",
            Bug::MissedQuota => "missed-quota",
            Bug::MissedCodeUse => "missed-code-use",
            Bug::MissedBuyer => "missed-buyer",
            Bug::MissedWaitlist => "missed-waitlist",
            Bug::MissedCodeStart => "missed-code-start",
            Bug::MissedOpening => "missed-opening",
            Bug::MissedCommand => "missed-command",
            Bug::MissedSnapshot => "missed-snapshot",
        }
    }

    /// Looks up a bug by its command-line name.
    pub fn from_name(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| bug.name() == name)
    }
}

static ACTIVE_BUG: AtomicU8 = AtomicU8::new(0);

/// Activates `bug` in this process, replacing any other.
pub fn inject(bug: Bug) {
    ACTIVE_BUG.store(bug as u8, Ordering::Relaxed);
}

pub fn is_active(bug: Bug) -> bool {
    ACTIVE_BUG.load(Ordering::Relaxed) == bug as u8
}
