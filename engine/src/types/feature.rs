//! What each state machine version added. Code asks for a feature by name, and only this file has the numbers.
//!
//! A new feature gets the version after that of the latest release, and a case in `tests/compatibility/features/`.

/// The state machine version of a new shard, until [`UpgradeStateMachine`](super::command::UpgradeStateMachine)
/// raises it.
pub const INITIAL_STATE_MACHINE_VERSION: u16 = 1;

/// A shard replays its log under older versions too, but takes requests only from this one on.
pub const OLDEST_SERVED_VERSION: u16 = 7;

/// The newest state machine version that this build supports. A version fixes which commands exist and how
/// they are applied. Each [`Batch`](super::Batch) is applied under its own version, so the behaviour of a released
/// version must never change.
pub const MAX_STATE_MACHINE_VERSION: u16 = Feature::ALL[Feature::ALL.len() - 1].version();

macro_rules! features {
    ($($version:literal => { $($(#[$doc:meta])* $name:ident,)+ })+) => {
        /// Something that nodes may do only once every member of a shard supports it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature {
            $($($(#[$doc])* $name,)+)+
        }

        impl Feature {
            /// Oldest first.
            pub const ALL: &[Feature] = &[$($(Feature::$name,)+)+];

            /// Returns the state machine version that activates the feature.
            #[inline(always)]
            pub const fn version(self) -> u16 {
                match self {
                    $($(Feature::$name)|+ => $version,)+
                }
            }
        }
    };
}

features! {
    2 => {
        Archive,
        /// A product's details, and changes to its status, its stock or its whole group.
        CatalogEdits,
        /// Adding and removing nodes, with balanced leaders and tombstones of deleted replicas.
        ClusterLayout,
        Erasure,
        /// Queues, waitlists and draws.
        FairAccess,
        /// Metadata of holds, and edits of them.
        HoldEdits,
        /// Events are kept in files instead of the replicated state, and can be replayed.
        Journal,
        Lanes,
        LongHolds,
        /// Buyer ids and references above 64 characters.
        LongIds,
        /// A payment has its own amount, options and time window, and can be abandoned.
        PaymentOptions,
        /// Orders follow the captures, refunds and disputes at the provider.
        PaymentSync,
        Returns,
    }
    3 => {
        AccessCodes,
        ActivityLog,
        /// Former addresses of nodes, and aborted replacements.
        AddressChanges,
        Articles,
        CardLimits,
        Carts,
        DrawPostponement,
        EntryLists,
        ForcedErasure,
        FreeCancellation,
        /// Joins and leaves honour an idempotency key.
        KeyedJoins,
        LowerWaitlistQuantity,
        OrderCorrections,
        OrderSearch,
        /// The provider gets a payment's quantity and description.
        PaymentItems,
        /// A waiting buyer who is admitted to a presale keeps their place.
        PresaleKeepsPlace,
        /// A queue says how many buyers have left its front, from which clients work out their position.
        QueueDepartures,
        Quotas,
        /// A restored shard has a new identity, and can be paused.
        Recovery,
        RefusalRounds,
        Reports,
        Revocations,
        SaleCancellation,
        SaleSettings,
        SignIn,
        Withdrawals,
    }
    4 => {
        ArticleLimits,
        /// Waiting buyers get a mail when their sale is cancelled.
        CancelledEntries,
        /// A confirmation can bring charges, and can replace an expired hold.
        ConfirmOptions,
        /// Sign-in ignores a `+tag` at Microsoft's country domains.
        CountryDomains,
        FreeCancellationLimit,
        /// A cart can mix free and paid products, and the provider's minimum applies to its total.
        FreeCartLines,
        Gates,
        /// A hold with the shop's own charges records the tax that its amount includes.
        IncludedTax,
        /// Clearing an order's metadata keeps the buyer's consent.
        KeptConsent,
        LineRefunds,
        /// The leader leaves out of a reply what a minimal response does not need.
        MinimalReplies,
        NoDelivery,
        OrderCodeSets,
        OrderNotes,
        /// The provider gets every line of a cart.
        PaymentLines,
        ProductPositions,
        /// A queue's opening time moves with that of its products.
        QueueRescheduling,
        /// A queue is sold out when its products' quotas are.
        QuotaSellOut,
        ResentConfirmations,
        ReusableCodes,
        RevocableStreamTickets,
        StaffTokens,
        /// Images and the brand.
        Storefront,
        /// A free order is confirmed to an address that the shop gave.
        TrustedEmail,
        /// A cancelled sale waives orders without a payment, and does not wait for a capture to announce it.
        UnpaidCancellations,
        /// An order with more disputes than it can store keeps the most urgent.
        UrgentDisputes,
    }
    5 => {
        /// Followers also refuse attempts for a product that some buyers can reserve.
        CrowdRounds,
        /// A draw can take one entry per mailbox and exclude entrants, and records who paid.
        DrawEntrants,
        /// A gate has options, knows its visitors' addresses, and skips those who are absent.
        GateOptions,
        /// Consecutive holds of one product are logged and journaled as one run.
        HoldRuns,
        /// A late payment can pass an empty queue, and cannot also pay for the buyer's next hold.
        LatePayments,
        /// A batch expires a bounded number of holds.
        PacedExpiry,
        /// A refund without restock does not stand for a unit that was returned before it.
        RestockOnce,
        /// A count can be below the held and sold units, and can allow for later sales.
        Shortfalls,
        StockTokens,
    }
    6 => {
        /// A draw's mailboxes ignore Gmail's dots and cover its waitlists, and a whole domain can be excluded.
        DrawMailboxes,
        /// A refund can say how many units of each line go back on sale.
        ExactRestocks,
        /// A gate's rate allows a small burst, its stock does not keep out an idle pass, and its leniencies have limits.
        GateTurns,
        /// A refund and a new gate can ask for the results that they had under rules 4.
        PinnedResults,
        /// A count can refuse payments for the units that it has not found, and a report shows those.
        ProtectedPayments,
        /// A report tells a reservation's further payment attempts from its first.
        RepeatedCheckouts,
        /// The layout records rejoins and evacuated nodes.
        SelfHealing,
        /// A payment reference is refused only for a hold that was made in place of another that it has bought.
        SharedPayments,
    }
    7 => {
        /// A shard records that it may have lost writes, and its consumers are told.
        LossNotices,
        /// An order is marked for test mode, a review, a fraud warning and a pending full refund.
        OrderMarks,
        /// The provider gets an id that tells this shop's payments from another's.
        ShopIds,
        /// A refund that the provider may still make waits for an operator, instead of being sent again.
        UnknownRefunds,
        /// The layout records an evacuation that was aborted, so that it does not start again.
        HealingAborts,
        /// A new leader grants the attempts that waited for it, in the order in which their nodes read them.
        WaitedAttempts,
        /// A sale is created by one command, has its own limit per buyer, and is scheduled together with its draw.
        WholeSales,
        /// The lines of a held cart can be lowered and removed.
        CartEdits,
        /// A queue's shuffle slows down while other products of its shard are selling.
        PacedShuffles,
    }
    8 => {
        /// A return and a refund with restock are taken to be the same unit, in whichever order they come.
        MatchedReturns,
        /// A node can ask whether an idempotency key is used, so that its limits need not refuse a retry.
        UsedKeys,
        /// A refund can require that it comes to the amount that its sender has seen.
        ExpectedRefunds,
        /// A failed refund is a reason not to ship, staff can clear a reason, and an order records when its last one ended.
        Clearances,
        /// A new gate limits its leniency, and a draw's winners and runners-up have twelve hours to pay by default.
        SafeDefaults,
        /// A sale has its own times and pause, which its products, queue and draw follow, as products do its limit.
        SaleSchedules,
        Drafts,
        PriceChanges,
        TrialCodes,
        /// An edit of a hold keeps its charges unless its units or its destination change, and gets no outdated price.
        ExactEdits,
        /// A product keeps its former names and a tax its country, and a report has the totals that finance books.
        PurchaseFacts,
        Exchanges,
        /// A sale remembers the buyer id and the verified address of an account at the identity provider.
        AccountLinks,
        /// A node without a replica can have an attempt refused before it has checked the buyer's signature.
        RemoteRefusals,
    }
}

impl Feature {
    #[inline(always)]
    pub const fn is_in(self, state_machine_version: u16) -> bool {
        state_machine_version >= self.version()
    }

    /// Returns the version that a command needs on account of this feature.
    #[inline(always)]
    pub(super) const fn version_if(self, is_used: bool) -> u16 {
        if is_used { self.version() } else { INITIAL_STATE_MACHINE_VERSION }
    }
}
