//! Lists the situations that the randomized model tests must reach in a full run (`FLASHSALE_FULL=1`). A test
//! fails if its random commands reach one of them too rarely.

use std::collections::BTreeSet;

use super::coverage::Coverage;

/// The minimum number of times that each situation must occur.
const OCCURRENCES_MIN: u64 = 3;

/// The outcomes of each command, except a few that random runs rarely reach.
const COMMAND_OUTCOMES: &[(&str, &str)] = &[
    ("InitShard done", "NoResponse"),
    ("InitShard refused", "NotReady, KeyReused"),
    ("UpgradeStateMachine done", "NoResponse"),
    ("UpgradeStateMachine refused", "TooLate, Invalid StateMachineVersion"),
    ("PutProduct done", "Created, Product"),
    ("PutProduct replayed", "Created, Product"),
    (
        "PutProduct refused",
        "NotReady, TooLate, Invalid ClosesAt, Invalid HoldSeconds, Invalid Lanes, Invalid MaxPerBuyer, \
        Invalid MaxPerBuyerInGroup, Invalid Price, Invalid Stock, KeyReused, RevisionMismatch, \
        Conflict Archived, Conflict Open",
    ),
    ("PauseProduct done", "Product"),
    ("PauseProduct replayed", "Product"),
    ("PauseProduct refused", "NotReady, TooLate, NotFound, KeyReused, Conflict Archived"),
    ("ResumeProduct done", "Product"),
    ("ResumeProduct replayed", "Product"),
    ("ResumeProduct refused", "NotReady, TooLate, NotFound, KeyReused, Conflict Archived"),
    ("ArchiveProduct done", "Product"),
    ("ArchiveProduct replayed", "Product"),
    ("ArchiveProduct refused", "NotFound, KeyReused"),
    ("AdjustStock done", "Adjusted"),
    ("AdjustStock replayed", "Adjusted"),
    (
        "AdjustStock refused",
        "NotReady, TooLate, Invalid Delta, NotFound, KeyReused, Conflict Archived, StockCommitted",
    ),
    ("SaveProduct done", "Created, Product"),
    ("SaveProduct replayed", "Product"),
    ("SaveProduct refused", "NotReady, KeyReused, RevisionMismatch, Conflict Archived"),
    ("ChangeStatus done", "Product"),
    ("ChangeStatus refused", "NotReady, NotFound, RevisionMismatch"),
    ("ChangeGroup done", "Group"),
    ("ChangeGroup replayed", "Group"),
    ("ChangeGroup refused", "NotReady, Invalid ClosesAt, KeyReused"),
    ("ChangeStock done", "Adjusted"),
    ("ChangeStock replayed", "Adjusted"),
    ("ChangeStock refused", "NotReady, Invalid Total, RevisionMismatch, SoldMismatch, StockCommitted"),
    ("Reserve done", "Ordered, Reserved"),
    ("Reserve replayed", "Ordered, Reserved"),
    (
        "Reserve refused",
        "NotReady, TooLate, TooManyKeys, Invalid PaymentMethod, Invalid Quantity, NotFound, KeyReused, \
         SaleNotStarted, SalePaused, SaleEnded, LimitReached, LimitReached in group, SoldOut, SoldOut \
         permanently, Conflict Cancelled, Conflict Expired, Conflict Held, Conflict Paid, Conflict \
         PaymentModeMismatch External, Conflict Paying, Conflict order Confirmed",
    ),
    ("Purchase done", "Ordered, PaymentStarted 1"),
    ("Purchase replayed", "Ordered, PaymentStarted 1"),
    (
        "Purchase refused",
        "NotReady, TooLate, TooManyKeys, Invalid Quantity, NotFound, KeyReused, SaleNotStarted, SalePaused, \
         SaleEnded, LimitReached, LimitReached in group, SoldOut, SoldOut permanently, Conflict Cancelled, \
         Conflict Expired, Conflict Held, Conflict Paid, Conflict PaymentModeMismatch External, Conflict \
         Paying, Conflict order Confirmed",
    ),
    ("Cancel done", "Cancelled"),
    ("Cancel replayed", "Cancelled"),
    (
        "Cancel refused",
        "NotReady, TooLate, NotFound, KeyReused, Conflict Paid, Conflict Paying, ReservationExpired",
    ),
    ("Checkout done", "CheckedOut"),
    ("Checkout replayed", "CheckedOut"),
    (
        "Checkout refused",
        "NotReady, TooLate, TooManyKeys, NotFound, KeyReused, Conflict Cancelled, Conflict Held, Conflict \
         Paid, Conflict PaymentModeMismatch Provider, Conflict Paying, ReservationExpired",
    ),
    ("Confirm done", "Confirmed"),
    ("Confirm replayed", "Confirmed"),
    (
        "Confirm refused",
        "NotReady, TooLate, Invalid Amount, Invalid Currency, NotFound, KeyReused, Conflict Cancelled, \
         Conflict Held, Conflict Paid, Conflict PaymentModeMismatch Provider, Conflict Paying, Conflict \
         order Confirmed, ReservationExpired",
    ),
    ("AbandonCheckout done", "CheckoutAbandoned, CheckoutAbandonedAndExpired"),
    ("AbandonCheckout replayed", "CheckoutAbandoned"),
    (
        "AbandonCheckout refused",
        "NotReady, TooLate, NotFound, KeyReused, Conflict Cancelled, Conflict Held, Conflict Paid, \
        Conflict Paying, ReservationExpired",
    ),
    ("Pay done", "PaymentStarted 1, PaymentStarted 2, PaymentStarted 3"),
    ("Pay replayed", "PaymentStarted 1, PaymentStarted 2"),
    (
        "Pay refused",
        "NotReady, TooLate, TooManyKeys, NotFound, KeyReused, Conflict Cancelled, Conflict Paid, Conflict \
         PaymentModeMismatch External, Conflict PaymentModeMismatch None, Conflict Paying, Conflict \
         PaymentAttemptsExhausted, Conflict order Confirmed, ReservationExpired",
    ),
    ("Refund done", "RefundStarted, Refunded"),
    ("Refund replayed", "RefundStarted, Refunded"),
    (
        "Refund refused",
        "NotReady, TooLate, TooManyKeys, Invalid Amount, Invalid Restock, NotFound, KeyReused, \
        Conflict order Cancelled, Conflict order Confirmed, Conflict order PartiallyRefunded, \
        Conflict order Refunded",
    ),
    ("ReportTask done", "NoResponse"),
    ("ReportTask replayed", "NoResponse"),
    (
        "ReportTask refused",
        "NotReady, TooLate, NotFound, KeyReused, Conflict Cancelled, Conflict Expired, Conflict Held, \
        Conflict Paid, Conflict Paying, Conflict order Cancelled, Conflict order Confirmed, \
        Conflict order PartiallyRefunded, Conflict order Refunded",
    ),
    ("EditReservation done", "Reservation"),
    ("EditReservation replayed", "Reservation"),
    (
        "EditReservation refused",
        "NotReady, TooLate, TooManyKeys, Invalid Quantity, Invalid Charges, Invalid TotalAmount, \
         Invalid ExpiresAt, Invalid Metadata, NotFound, EditForbidden, KeyReused, SalePaused, \
         SaleEnded, LimitReached, LimitReached in group, SoldOut, Conflict ChargesSet, Conflict Cancelled, \
         Conflict Paid, Conflict Paying, ReservationExpired",
    ),
    ("Checkout done", "Reservation"),
    ("Checkout refused", "Conflict ChargesRequired"),
    ("Confirm refused", "Conflict ChargesRequired"),
    ("AbandonCheckout done", "Reservation"),
    ("Pay done", "Reservation, PaymentStarted 4"),
    ("Pay replayed", "Reservation"),
    ("Pay refused", "AmountMismatch, Conflict ChargesRequired"),
    ("Purchase refused", "AmountMismatch, Conflict ChargesRequired"),
    ("AbandonPayment done", "Reservation"),
    ("AbandonPayment replayed", "Reservation"),
    (
        "AbandonPayment refused",
        "NotReady, TooLate, NotFound, KeyReused, Conflict NoPendingAction, Conflict Cancelled, \
         Conflict Paid, ReservationExpired",
    ),
    ("ReturnUnits done", "Returned"),
    ("ReturnUnits replayed", "Returned"),
    (
        "ReturnUnits refused",
        "NotReady, TooLate, Invalid ReturnQuantity, NotFound, KeyReused, Conflict CapturePending",
    ),
    ("SyncOrder done", "SyncRequested"),
    ("SyncOrder replayed", "SyncRequested"),
    ("SyncOrder refused", "NotReady, NotFound, KeyReused, Conflict NoProviderPayment"),
    ("PaymentChanged done", "NoResponse"),
    ("PaymentChanged refused", "NotReady, NotFound, KeyReused, Conflict NoProviderPayment"),
    ("AdvanceProviderCursor done", "NoResponse"),
    ("AdvanceProviderCursor refused", "NotReady, KeyReused"),
    ("ResumeShard done", "NoResponse"),
    ("ResumeShard refused", "NotReady"),
    ("SetCasRegister done", "NoResponse"),
    ("SetCasRegister refused", "NotReady, RevisionMismatch"),
    ("ProviderEvent done", "NoResponse"),
    ("ProviderEvent replayed", "NoResponse"),
    ("ProviderEvent refused", "NotReady, TooLate, NotFound, KeyReused"),
];

/// The rows and columns of the payment transition table in `engine/src/shard/saga/mod.rs`. Every result from
/// the payment provider must occur in every payment stage.
const PAYMENT_STAGES: &str = "Queued, Started, Created, Processing, RequiresAction, Authorized, Captured, Cancelling, Declined, \
    Unsettled, Compensating, Closed";
const PAYMENT_PROVIDER_RESULTS: &str = "Started, Created, Rejected, ActionRequired, Processing, Authorized, Declined, Cancelled, Captured, \
     CaptureFailed, CompensationCreated, Compensated, CompensationFailed, Unchanged, StartedWithWindow, \
     RequestFailed, TimedOut, PartiallyCaptured";

/// Timer-driven transitions and rare edge cases.
const EDGE_CASES: &[&str] = &[
    "buyer has more than eight products",
    "one millisecond before a timeout",
    "reservation is purged",
    "reservation is purged exactly on time",
    "reservation is retained",
    "reservation is retained exactly on time",
    "idempotency record expires exactly on time",
    "response replayed in its last millisecond",
    "duplicate provider event",
    "cannot create an order for a payment that is Authorized",
    "cannot create an order for a payment that is Captured",
    "result not recorded at the key limit",
    "activation: Queued",
    "activation: Started",
    "activation: Created",
    "activation: RequiresAction",
    "activation: Authorized",
    "activation: Cancelling",
    "hold is edited after a payment under rules version 1",
    "reservation request is replayed after an edit",
    "payment is abandoned",
    "final check finds an authorization",
    "final check times a payment out",
    "refund with restock after a return",
    "refund is reduced",
    "duplicate event about an order",
    "outside refund is Pending",
    "outside refund is Succeeded",
    "outside refund is Failed",
    "sync moves a refund from Pending to Succeeded",
    "sync moves a refund from Pending to Failed",
    "sync moves a refund from Succeeded to Failed",
    "sync changes the amount of a refund",
    "sync denies the failure of a refund",
    "dispute is needs_response",
    "dispute is won",
    "dispute is lost",
    "timeout fires exactly on time",
    "timeout: Held, Compensating, final",
    "timeout: Held, Closed, final",
    "timeout: Held, Declined, final",
    "timeout: Held, Unsettled, final",
    "timeout: Held, no attempt, final",
    "timeout: Paying, Started",
    "timeout: Paying, Started, final",
    "timeout: Paying, Cancelling, final",
    "timeout: Paying, Compensating, final",
    "timeout: Paying, Created",
    "timeout: Paying, Created, final",
    "timeout: Paying, Processing",
    "timeout: Paying, Queued, final",
    "timeout: Paying, RequiresAction",
    "timeout: Paying, no attempt, final",
];

/// The situations that the test of order archiving and buyer data erasure must reach.
const ARCHIVE_SITUATIONS: &[(&str, &str)] = &[
    ("ArchiveOrders", "done NoResponse, refused TooLate, refused KeyReused, refused Conflict ArchiveChanged"),
    ("RestoreOrder", "done NoResponse, refused TooLate, refused KeyReused, refused Conflict ArchiveChanged"),
    ("RewriteArchiveFile", "done NoResponse, refused KeyReused, refused Conflict ArchiveChanged"),
    ("EraseBuyer", "done NoResponse, replayed NoResponse"),
    (
        "EraseBuyer refused",
        "NotReady, TooLate, Invalid Buyer, KeyReused, Conflict BuyerHasOpenHold, \
        Conflict BuyerHasOpenPayment, Conflict BuyerCountsAgainstLimit",
    ),
    ("archived order is", "Confirmed, PartiallyRefunded, Refunded, Cancelled"),
    ("archived payment is", "External, Captured, Failed"),
    ("archived order has", "0 refunds, 1 refunds, 2 refunds, 3 refunds"),
    ("erasure changes", "a reservation, an order, an archived order, a key, a response"),
    ("order is", "redacted as it is restored"),
    ("last order of a file is", "restored"),
    ("group limit counts", "an archived order"),
];

/// The situations that the test of queues, waitlists and draws must reach.
const ACCESS_SITUATIONS: &[(&str, &str)] = &[
    ("SetMode Open", "done Access, refused BuyersWaiting"),
    ("SetMode Queue", "done Access, refused BuyersWaiting, refused Invalid MaxActive"),
    (
        "SetMode Draw",
        "done Access, refused BuyersWaiting, refused draw Committed, refused draw Allocating, \
        refused Invalid DrawClosesAt, refused Invalid OfferSeconds",
    ),
    ("mode change", "keeps the queue, keeps the draw, postpones the draw, discards entries"),
    ("ChangeQueue", "done Access, refused Mode"),
    ("ChangeQueue refused Invalid", "MaxActive, AdmitPerMinute, AdmissionSeconds, MaxWaiting"),
    ("Admit", "done Access, refused Mode, refused Invalid Buyers, refused Invalid AdmissionExpiresAt"),
    ("presale", "includes an admitted buyer, ends as Done, ends as Expired, ends as Waiting"),
    ("Join Queue done", "Waiting, Admitted, Done"),
    ("Join Queue refused", "NotReady, TooLate, NotFound, Invalid Buyer, Mode, SaleEnded, ListFull"),
    ("buyer joins again while", "Waiting, Admitted, Done, Expired"),
    ("Leave Queue", "done NoResponse, refused NotFound, refused Mode"),
    ("Shuffle", "done NoResponse, refused Stale"),
    ("shuffle", "changes the order, has later buyers behind it"),
    (
        "buyer waits while the queue is",
        "Ended, Scheduled, Shuffling, SoldOut, Paused, WaitingForStock, Admitting",
    ),
    ("queue", "resumes after a sell-out"),
    ("admission", "waits for the rate limit, ends as Done, ends as Expired, ends as Waiting"),
    ("place is done after being", "Admitted, Waiting"),
    ("place is purged while", "Waiting, Done, Expired"),
    ("Reserve refused NotAdmitted", "Queue, Draw"),
    ("Purchase refused NotAdmitted", "Queue, Draw"),
    ("EditReservation refused NotAdmitted", "Queue, Draw"),
    ("Join Waitlist done", "Waiting, Offered, Done, SaleEnded"),
    (
        "Join Waitlist refused",
        "Invalid Quantity, NotFound, NotAdmitted Queue, NotAdmitted Draw, SalePaused, SaleEnded, LimitReached, \
        LimitReached in group, WaitlistDisabled, UnitsAvailable, EntryExists",
    ),
    ("waitlist", "keeps the order of the queue, lowers a quantity"),
    ("waitlist is joined in mode", "Open, Queue, Draw"),
    ("Leave Waitlist", "done NoResponse, refused NotFound, refused Conflict Paying"),
    ("leaving", "cancels an offer"),
    ("ClearWaitlist", "done NoResponse, refused draw Closed"),
    ("offer", "is Held, is Paid, passes a larger entry, precedes a later entry"),
    ("offer waits while", "Paused, Scheduled, Closed, Archived"),
    ("offer ends as", "Done, Declined, Expired, LimitReached"),
    ("entry is purged while", "Waiting, Done, Declined, Expired"),
    ("Join Draw done", "Waiting, Won, Lost"),
    (
        "Join Draw refused",
        "Invalid Quantity, Mode, SaleNotStarted, SaleEnded, LimitReached, EntryExists, draw Closed, draw Done",
    ),
    ("Leave Draw", "done NoResponse, refused NotFound, refused Mode, refused draw Closed, refused draw Done"),
    ("CommitDraw", "done Access, refused Stale"),
    ("CommitDraw refused draw", "Open, Committed, Allocating, Done"),
    ("RevealDraw", "done Access, refused Stale"),
    ("RevealDraw refused draw", "Open, Closed, Allocating, Done"),
    ("AllocateDraw", "done Access, refused Stale"),
    ("AllocateDraw refused draw", "Open, Closed, Committed, Done"),
    ("entry is", "Won, Lost, Won after a loss"),
    ("draw is", "purged"),
    ("AdjustStock refused draw", "Closed, Committed, Allocating"),
    ("ChangeStock refused draw", "Closed"),
    ("ArchiveProduct refused draw", "Closed"),
    ("SaveProduct refused", "Invalid OfferSeconds, draw Closed"),
    ("EraseBuyer refused", "Conflict BuyerIsWaiting"),
    ("erasure changes", "an entry, a draw"),
];

/// The situations that the test of restores must reach. A command to a paused shard has the prefix `paused:`.
const RESTORE_SITUATIONS: &[(&str, &str)] = &[
    ("paused restore of", "rules 1, rules 2, rules 3, a paused shard"),
    ("running restore of", "rules 1, rules 2, rules 3, a paused shard"),
    ("paused: Reserve", "refused SalePaused, replayed Reserved"),
    ("paused: Purchase", "refused SalePaused"),
    ("paused: EditReservation", "done Reservation, refused SalePaused"),
    ("paused: Checkout", "refused SalePaused, refused TooLate"),
    ("paused: Pay", "refused SalePaused"),
    ("paused: AbandonPayment", "refused SalePaused"),
    ("paused: Admit", "refused SalePaused"),
    ("paused: CommitDraw", "refused SalePaused"),
    ("paused: RevealDraw", "refused SalePaused"),
    ("paused: AllocateDraw", "refused SalePaused"),
    ("paused: Cancel", "done Cancelled"),
    ("paused: Confirm", "done Confirmed"),
    ("paused: Refund", "done RefundStarted"),
    ("paused: ReportTask", "done NoResponse"),
    ("paused: AdjustStock", "done Adjusted"),
    ("paused: SaveProduct", "done Product"),
    ("paused: Join Queue", "done Waiting"),
    ("paused: Join Waitlist", "done Waiting, refused SalePaused"),
    ("paused: Join Draw", "done Waiting, refused draw Closed"),
    ("paused: ResumeShard", "done NoResponse, refused NotReady, refused TooLate, refused KeyReused"),
    ("offer waits while", "the shard is paused"),
    ("resume finds", "a timeout while Held, a timeout while Paying, an overdue payment from the backup"),
    ("payment from the backup", "times out, loses its grace period"),
];

/// The situations that every run of the model in `after_sale` must reach.
const AFTER_SALE_SITUATIONS: &[(&str, &str)] = &[
    ("EditOrder", "done, Conflict(BuyerErased)"),
    ("CancelFreeOrder", "done, NotFound, Conflict(OrderNotCancellable)"),
    ("ForceEraseBuyer", "done, Conflict(BuyerHasOpenHold), Conflict(BuyerHasOpenPayment)"),
    ("ResendConfirmation", "done, Conflict(SaleCancelled), Conflict(Order(Refunded))"),
    ("AbandonRefund", "done, Conflict(RefundOutcomeKnown(Pending))"),
    ("CancelSale", "done"),
    ("Revoke", "done"),
    ("SetOrderNote", "done, Conflict(BuyerErased)"),
    ("CreateToken", "done, Conflict(TokenNameTaken)"),
    ("CountRefusals", "done"),
    ("cancellation ends", "Card Held, Card Paying, External Held, External Paying"),
    ("cancellation refunds", "nothing, 50, 100, 100 after a dispute"),
    ("cancellation lists", "Disputed, PaidExternally, RefundFailed"),
];

pub(super) fn missed_after_sale_situations(reached: &BTreeSet<String>) -> Vec<String> {
    expand_labels(AFTER_SALE_SITUATIONS).filter(|label| !reached.contains(label)).collect()
}

impl Coverage {
    /// Returns the required situations that occurred too rarely.
    pub(crate) fn missed_situations(&self) -> Vec<String> {
        let transitions = split_list(PAYMENT_STAGES).flat_map(|stage| {
            split_list(PAYMENT_PROVIDER_RESULTS).map(move |result| format!("{stage} and {result}"))
        });
        let edge_cases = EDGE_CASES.iter().map(|&label| label.to_owned());
        let required = expand_labels(COMMAND_OUTCOMES).chain(transitions).chain(edge_cases);
        required.filter(|label| self.is_missed(label)).collect()
    }

    pub(crate) fn missed_in_archive_run(&self) -> Vec<String> {
        expand_labels(ARCHIVE_SITUATIONS).filter(|label| self.is_missed(label)).collect()
    }

    pub(crate) fn missed_in_access_run(&self) -> Vec<String> {
        expand_labels(ACCESS_SITUATIONS).filter(|label| self.is_missed(label)).collect()
    }

    pub(crate) fn missed_in_restore_run(&self) -> Vec<String> {
        expand_labels(RESTORE_SITUATIONS).filter(|label| self.is_missed(label)).collect()
    }

    fn is_missed(&self, label: &str) -> bool {
        self.hits_by_label.get(label).is_none_or(|&count| count < OCCURRENCES_MIN)
    }
}

/// Joins each prefix with every item of its list.
fn expand_labels(table: &[(&str, &str)]) -> impl Iterator<Item = String> {
    table.iter().flat_map(|(prefix, list)| split_list(list).map(move |item| format!("{prefix} {item}")))
}

fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}
