//! Commands that can be proposed to a shard's Raft log. The caller supplies all new ids.

use bincode::{Decode, Encode};

use super::access::AccessCommand;
use super::access_code::{CodeCommand, CodeHash};
use super::archive::{ArchiveFileId, ArchiveOrders, RestoreOrder};
use super::cart::ReserveExtras;
use super::exchange::ExchangeUnits;
use super::feature::Feature;
use super::id::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId};
use super::lane::{LaneTransfer, LaneUsage, SyncLane};
use super::marks::{ClearableReason, PaymentMarks};
use super::metadata::Metadata;
use super::money::Money;
use super::operator::{Activity, CredentialHash, RecordedCommand, StaffToken};
use super::product::{InheritedTerms, ProductDetails, SaleTerms};
use super::quota::SetQuota;
use super::reservation_edit::{EditReservation, ExtraChargeLine, MetadataPatch};
use super::saga::{PaymentParams, PaymentTaskReport};
use super::sale::{CreateSale, DrawClosing, PriceChange, SetSale};
use super::sign_in::SignInCommand;
use super::storefront::StorefrontCommand;
use super::text::{
    AccountName, AdjustmentReason, BuyerId, ConsumerName, GroupId, IntentId, MerchantReference, OrderNote,
    PaymentReference, ProductId, ProviderEventId, state_machine_version_for_id,
};
use super::time::UnixMillis;
use crate::codec::OmittedIfDefault;

/// A command proposed to a shard. Variant order is persisted: add new variants at the end.
///
/// A new command, a newly allowed field value or an [`OmittedIfDefault`] field needs a new state machine version.
/// Raise [`MAX_STATE_MACHINE_VERSION`](crate::MAX_STATE_MACHINE_VERSION) if that version is released, and
/// return it from [`Command::required_state_machine_version`]. Otherwise an older replica would fail to
/// decode the command during a rolling upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    InitShard(InitShard),
    UpgradeStateMachine(UpgradeStateMachine),
    PutProduct(Box<PutProduct>),
    /// Refuses reservation requests until the product is resumed.
    PauseProduct(ProductId),
    /// Accepts reservation requests again. It also publishes a draft.
    ResumeProduct(ProductId),
    /// Takes a product off sale permanently.
    ArchiveProduct(ProductId),
    AdjustStock(AdjustStock),
    Reserve(Reserve),
    Cancel(Cancel),
    Checkout(Checkout),
    Confirm(Confirm),
    AbandonCheckout(AbandonCheckout),
    Refund(Refund),
    Pay(Box<Pay>),
    Purchase(Box<Purchase>),
    /// Records the result of a call to the payment provider.
    ReportTask(PaymentTaskReport),
    ProviderEvent(ProviderEvent),
    /// Creates or updates a stock lane. Lane 0 is the product's primary lane, and the command carries a copy
    /// of its sale terms and status.
    SyncLane(Box<SyncLane>),
    /// Moves the units of a transfer from the source lane's stock into transit.
    SendUnits(LaneTransfer),
    /// Adds the units to the destination lane. Propose it only after `SendUnits` succeeded.
    ReceiveUnits(LaneTransfer),
    /// Completes the transfer at the source lane. Propose it only after `ReceiveUnits` succeeded.
    SettleUnits(LaneTransfer),
    /// Registers a consumer of the shard's event outbox. It receives all later events.
    Subscribe(ConsumerName),
    AcknowledgeEvents(AcknowledgeEvents),
    Unsubscribe(ConsumerName),
    SaveProduct(Box<SaveProduct>),
    ChangeStatus(ChangeStatus),
    ChangeGroup(ChangeGroup),
    ChangeStock(Box<ChangeStock>),
    EditReservation(Box<EditReservation>),
    /// Abandons a payment that is waiting for the buyer to act, so that another card can be used.
    AbandonPayment(AbandonPayment),
    ReturnUnits(ReturnUnits),
    /// Requests that an order's refunds, disputes and captured amount be read from the provider.
    SyncOrder(OrderId),
    /// Like `SyncOrder`, but sent in response to an event from the provider.
    PaymentChanged(Box<PaymentChanged>),
    /// Records that the payment provider's events for the given provider account are handled up to the given
    /// time.
    AdvanceProviderCursor(AccountName, UnixMillis),
    /// Moves a consumer's cursor, usually back, so that the events after it are delivered again.
    ReplayEvents(ReplayEvents),
    ArchiveOrders(Box<ArchiveOrders>),
    RestoreOrder(Box<RestoreOrder>),
    /// Replaces an archive file with a new version, which omits the orders that were moved back into the
    /// shard's memory. The new version's number must equal the number of changes to the archive so far.
    /// Propose the command only after a quorum has synced the new file to disk.
    RewriteArchiveFile(ArchiveFileId),
    /// Removes a buyer's id and metadata from the shard's records.
    EraseBuyer(BuyerId),
    /// A command for a queue, a waitlist or a draw.
    Access(Box<AccessCommand>),
    /// Replaces the shard's [`CasRegister`], an opaque compare-and-set value. The new version must be the
    /// current version plus 1.
    SetCasRegister(Box<CasRegister>),
    /// Records the other lanes' stock counts in lane 0, so that lane 0's events and results show the stock of
    /// the whole product.
    ReportLanes(ProductId, Vec<LaneUsage>),
    /// Ends the pause that a restore began. Has no effect on a shard that is not paused.
    ResumeShard,
    SetSale(Box<SetSale>),
    /// Records that the buyer wants to withdraw from an order. If a buyer is given, the order must be theirs.
    RequestWithdrawal(OrderId, Option<BuyerId>),
    SignIn(Box<SignInCommand>),
    SetQuota(Box<SetQuota>),
    Code(Box<CodeCommand>),
    /// Corrects an order's metadata.
    EditOrder(OrderId, MetadataPatch),
    CancelFreeOrder(Box<CancelFreeOrder>),
    /// Takes a group off sale for good, ends its holds and lists, and refunds its orders. Repeating it tries
    /// failed refunds again.
    CancelSale(GroupId),
    /// Like `EraseBuyer`, even if the buyer's orders count against a limit.
    ForceEraseBuyer(BuyerId),
    Recorded(Box<RecordedCommand>),
    /// Records a change that was not a command.
    RecordActivity(Box<Activity>),
    /// Revokes a token or, with its expiry time, a session.
    Revoke(CredentialHash, Option<UnixMillis>),
    /// Adds attempts that a node has seen refused as sold out to the reports. Unknown products are skipped.
    CountRefusals(Vec<(ProductId, u64)>),
    /// Requests that an order's confirmation be mailed again.
    ResendConfirmation(OrderId),
    Storefront(Box<StorefrontCommand>),
    CreateToken(Box<StaffToken>),
    SetOrderNote(OrderId, Option<OrderNote>),
    RecordLoss(RecordLoss),
    /// Records a refund whose outcome is unknown as failed, so that its amount can be refunded again.
    AbandonRefund(OrderId, RefundId),
    CreateSale(Box<CreateSale>),
    /// Ends a reason not to ship an order.
    ClearOrder(OrderId, ClearableReason),
    ExchangeUnits(Box<ExchangeUnits>),
    /// Fixes the buyer id of an account in a sale, or renews its link.
    LinkAccount(Box<super::account::Account>),
}

// Every attempt is copied as a command, so a larger variant must be boxed.
const _: () = assert!(size_of::<Command>() <= 128);

/// Records a [`Loss`](super::recovery::Loss), unless the shard knows its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordLoss {
    pub id: u32,
    pub intact_through: u64,
}

impl Command {
    /// Returns the existing reservation that the command changes.
    #[inline]
    pub(crate) fn target_reservation(&self) -> Option<ReservationId> {
        match self.unrecorded() {
            Command::Cancel(cancel) => Some(cancel.reservation),
            Command::Checkout(checkout) => Some(checkout.reservation),
            Command::Confirm(confirm) => Some(confirm.reservation),
            Command::AbandonCheckout(abandon) => Some(abandon.reservation),
            Command::AbandonPayment(abandon) => Some(abandon.reservation),
            Command::EditReservation(edit) => Some(edit.reservation),
            Command::Pay(pay) => Some(pay.reservation),
            Command::ProviderEvent(event) => Some(event.reservation),
            Command::ReportTask(report) => Some(report.reservation),
            _ => None,
        }
    }
}

/// A request to reserve units, either on its own or as the first half of a [`Purchase`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReservationAttempt<'a> {
    pub reserve: &'a Reserve,
    pub has_payment_params: bool,
    /// The total that the buyer agreed to pay, if the request states it.
    pub expected_amount: Option<u64>,
}

impl<'a> From<&'a Reserve> for ReservationAttempt<'a> {
    fn from(reserve: &'a Reserve) -> ReservationAttempt<'a> {
        ReservationAttempt { reserve, has_payment_params: false, expected_amount: None }
    }
}

impl<'a> From<&'a Purchase> for ReservationAttempt<'a> {
    fn from(Purchase { reserve, params }: &'a Purchase) -> ReservationAttempt<'a> {
        ReservationAttempt {
            reserve,
            has_payment_params: true,
            expected_amount: params.options.expected_amount,
        }
    }
}

/// Initializes an empty shard, or gives a restored one its identity.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct InitShard {
    /// The key used to hash client input. Generated at random by the first leader, and replicated.
    /// A restored shard keeps its key, and derives its new identity from this value.
    pub secret: [u8; 16],
}

impl std::fmt::Debug for InitShard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InitShard { secret: _ }")
    }
}

/// Raises the state machine version, which determines the commands that exist and how they are applied. The
/// new version takes effect with the next batch of commands. Propose this command only when every replica
/// supports the version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UpgradeStateMachine {
    /// The new version, which must not be lower than the current one.
    pub version: u16,
}

/// A versioned value that the server stores in a shard and updates by compare-and-set. The shard's state
/// machine treats it as opaque bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CasRegister {
    /// The number of writes so far.
    pub version: u64,
    /// At most [`CAS_REGISTER_BYTES_MAX`](super::limits::CAS_REGISTER_BYTES_MAX) bytes.
    pub value: Vec<u8>,
}

/// Creates or updates a product.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PutProduct {
    pub product: ProductId,
    pub terms: SaleTerms,
    /// If set, the product must be at this revision. 0 requires that it does not exist yet.
    pub if_revision: Option<u64>,
}

/// Creates or replaces a product, including its catalog details. In contrast, [`PutProduct`] leaves the
/// details unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SaveProduct {
    /// The product's id and its sale terms.
    pub put: PutProduct,
    pub details: ProductDetails,
    pub inherited: InheritedTerms,
    /// Pauses or resumes the product in the same step.
    pub paused: Option<bool>,
}

/// Pauses, resumes or archives a product if it is at a given revision.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeStatus {
    pub product: ProductId,
    pub change: StatusChange,
    pub if_revision: u64,
}

/// A status change requested by an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StatusChange {
    Pause,
    Resume,
    Archive,
}

/// Pauses, resumes or schedules a sale, or changes its prices. Skips products that are archived or
/// [frozen](super::ProductStatus::Frozen) (stopped after an invariant violation).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeGroup {
    pub extension: ChangeGroupExtension,
    pub group: GroupId,
    pub change: GroupChange,
}

crate::extension! {
    pub struct ChangeGroupExtension {
        /// Moves the group's draw too. It opens with the products, unless it already has entries.
        1 => pub draw: Option<Box<DrawClosing>>,
        2 => pub prices: Option<Box<PriceChange>>,
    }
}

impl ChangeGroup {
    pub fn new(group: GroupId, change: GroupChange) -> ChangeGroup {
        ChangeGroup { extension: ChangeGroupExtension::default(), group, change }
    }
}

/// The values to set on a sale, or before rules 8 on each of its products. `None` keeps the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GroupChange {
    pub paused: Option<bool>,
    pub opens_at: Option<UnixMillis>,
    /// When the sale closes. `Some(None)` means never.
    pub closes_at: Option<Option<UnixMillis>>,
}

/// Sets or adjusts the stock, subject to preconditions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeStock {
    pub id: AdjustmentId,
    pub product: ProductId,
    pub change: StockChange,
    /// The operator's reason.
    pub reason: AdjustmentReason,
    pub extension: RecountOptions,
    /// If set, the command is refused unless exactly this many units are sold.
    pub expected_sold: Option<u64>,
    /// If set, the product must be at this revision.
    pub if_revision: Option<u64>,
}

impl ChangeStock {
    /// Returns how many units exist according to a count, with the `sold` ones. Returns `None` for a difference.
    pub fn counted_total(&self, sold: u64) -> Option<u64> {
        match self.change {
            StockChange::Delta(_) => None,
            StockChange::Total(total) => Some(total),
            StockChange::OnHand(units) => {
                Some(units.saturating_add(sold.min(self.expected_sold.unwrap_or(sold))))
            }
        }
    }
}

crate::extension! {
    /// A product with lanes ignores these.
    #[derive(Copy)]
    pub struct RecountOptions {
        1 => pub allows_shortfall: bool,
        /// An on-hand count was taken when `expected_sold` units were sold, and may be older than further sales.
        2 => pub deducts_sales: bool,
        /// Sets [`StockExtension::protects_payments`](super::product::StockExtension) if a shortfall remains.
        3 => pub protects_payments: bool,
    }
}

/// A relative or absolute stock quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StockChange {
    /// Units to add or remove.
    Delta(i64),
    /// The new value of available + held + sold.
    Total(u64),
    /// The new value of available + held.
    OnHand(u64),
}

/// Adds or removes units.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdjustStock {
    pub id: AdjustmentId,
    pub product: ProductId,
    /// The units to add, or to remove if negative.
    pub delta: i64,
    /// The operator's reason.
    pub reason: AdjustmentReason,
}

/// Holds units for a buyer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reserve {
    pub reservation: ReservationId,
    /// The id for the order, used only if the reservation becomes an order immediately.
    pub order: OrderId,
    pub product: ProductId,
    pub buyer: BuyerId,
    pub quantity: u32,
    /// Contact and shipping data supplied with the reservation.
    pub metadata: OmittedIfDefault<Metadata>,
    /// The merchant's own id for the reservation.
    pub reference: Option<MerchantReference>,
    pub extras: OmittedIfDefault<Option<Box<ReserveExtras>>>,
    /// Whether the buyer requests an immediate order without a payment method. Only products with payment
    /// mode `None` allow this.
    pub order_immediately: bool,
}

impl Reserve {
    pub fn is_cart(&self) -> bool {
        self.extras.as_ref().is_some_and(|extras| extras.more_lines.is_some())
    }

    /// Iterates over the product and quantity of each line.
    pub fn lines(&self) -> impl Iterator<Item = (&ProductId, u32)> {
        let more = self.more_lines().iter().map(|(product, quantity)| (product, *quantity));
        std::iter::once((&self.product, self.quantity)).chain(more)
    }

    pub(crate) fn more_lines(&self) -> &[(ProductId, u32)] {
        self.extras.as_ref().and_then(|extras| extras.more_lines.as_deref()).unwrap_or_default()
    }

    pub fn code(&self) -> Option<&CodeHash> {
        self.extras.as_ref()?.code.as_ref()
    }

    /// Blanks the fields that may differ between retries.
    pub(super) fn normalize_for_fingerprint(&mut self) {
        self.reservation = ReservationId::default();
        self.order = OrderId::default();
        if let Some(extras) = &mut self.extras.0
            && std::mem::take(&mut extras.is_email_trusted.0)
            && **extras == ReserveExtras::default()
        {
            self.extras.0 = None;
        }
    }

    pub(super) fn required_state_machine_version(&self) -> u16 {
        if let Some(extras) = &*self.extras {
            return Feature::Carts
                .version()
                .max(Feature::AccessCodes.version_if(extras.code.is_some()))
                .max(Feature::TrustedEmail.version_if(*extras.is_email_trusted));
        }
        if !self.metadata.is_empty() {
            return Feature::HoldEdits.version();
        }
        state_machine_version_for_id(Some(&self.buyer))
            .max(state_machine_version_for_id(self.reference.as_deref()))
    }
}

/// Cancels an unpaid reservation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Cancel {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
}

/// Starts an external payment: a payment that the merchant collects itself, without the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Checkout {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
}

/// Confirms an external payment and creates the order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Confirm {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
    pub order: OrderId,
    pub options: OmittedIfDefault<Option<Box<ConfirmOptions>>>,
    /// The payment's id in the external system.
    pub payment: PaymentReference,
    /// The amount paid, which must equal the reservation's price.
    pub paid: Money,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConfirmOptions {
    /// Replaces the reservation's charges, as an edit would.
    pub charges: Option<Vec<ExtraChargeLine>>,
    pub included_tax: Option<u64>,
    /// If the reservation has expired, its units are reserved again under this id.
    pub replacement: Option<ReservationId>,
}

/// Reports that an external payment failed or was abandoned.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AbandonCheckout {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
}

/// Refunds an order. If the merchant collected the payment, this records a refund that the merchant already
/// made. If the payment provider collected it, this starts a refund at the provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Refund {
    pub id: RefundId,
    pub order: OrderId,
    pub lines: OmittedIfDefault<Option<Box<RefundLines>>>,
    /// The amount in minor units of the order's currency. `None` refunds the share of `lines`, or else the remainder.
    pub amount: Option<u64>,
    pub extension: RestockOptions,
    /// Whether the units go back on sale. Without `lines`, the refund must cover the whole remaining amount.
    pub restock: bool,
}

crate::extension! {
    /// A refund keeps these until it succeeds, which is when its units go back on sale.
    pub struct RestockOptions {
        /// For each of the refund's lines, how many units go back on sale, beside those that are back already. If it is
        /// empty, that follows from the order's returns.
        1 => pub exact_units: Vec<u32>,
        /// Whether earlier refunds without restock stand for returned units, as under rules 4.
        2 => pub ignores_write_offs: bool,
        /// Whether the command's `amount` is a precondition: what the refund must come to without it. It is not kept.
        3 => pub is_amount_expected: bool,
    }
}

impl RestockOptions {
    /// `lines` are those of the refund.
    pub fn exact_units_of(&self, lines: &[(ProductId, u32)], product: &ProductId) -> Option<u32> {
        units_of_line(&self.exact_units, lines, product)
    }
}

/// Returns the number in `units` that stands where `product` does in `lines`.
pub(super) fn units_of_line(units: &[u32], lines: &[(ProductId, u32)], product: &ProductId) -> Option<u32> {
    let index = lines.iter().position(|(id, _)| id == product)?;
    units.get(index).copied()
}

/// The units that a refund takes out of an order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefundLines {
    pub units: Vec<(ProductId, u32)>,
    /// The provider refunds only multiples of this.
    pub amount_step: u64,
}

/// Refunds a free order and puts its units back on sale, if its group allows that.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CancelFreeOrder {
    pub order: OrderId,
    /// If set, the order must belong to this buyer.
    pub buyer: Option<BuyerId>,
    pub refund: RefundId,
}

/// Starts a payment through the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Pay {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
    /// The id of the order to create.
    pub order: OrderId,
    pub params: PaymentParams,
}

/// Holds units and starts a provider payment, or orders immediately if no payment is needed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Purchase {
    /// The reservation. Its `order_immediately` flag is ignored.
    pub reserve: Reserve,
    pub params: PaymentParams,
}

/// Advances an outbox consumer's cursor. The consumer has either processed the events, or skipped them and
/// read the shard's current state instead.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AcknowledgeEvents {
    pub consumer: ConsumerName,
    /// The number of [`ReplayEvents`] commands that had been applied to this consumer when it read the
    /// events. If another has been applied since then, this command has no effect.
    pub replay_count: OmittedIfDefault<u32>,
    /// The sequence number of the last processed event.
    pub sequence: u64,
}

/// A webhook event from the provider. It triggers a poll of the payment intent or refund that it names.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProviderEvent {
    /// The provider's event id, used to detect duplicate deliveries.
    pub event: ProviderEventId,
    pub reservation: ReservationId,
    /// The payment intent, if the event names one.
    pub intent: Option<IntentId>,
    /// The refund, if the event concerns a refund that this server requested.
    pub refund: Option<RefundId>,
}

/// Abandons a provider payment that waits for an action of the buyer, such as 3-D Secure.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AbandonPayment {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
}

/// Puts units of an order back on sale, without refunding any money.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReturnUnits {
    pub id: ReturnId,
    pub order: OrderId,
    /// The line to return from. An order with several lines requires it.
    pub product: OmittedIfDefault<Option<ProductId>>,
    pub extension: ReturnOptions,
    pub quantity: u32,
}

crate::extension! {
    #[derive(Copy)]
    pub struct ReturnOptions {
        /// The units are not those that a refund has restocked.
        1 => pub restocks_all: bool,
    }
}

/// An event from the provider about a refund, dispute, review or fraud warning of an order's payment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentChanged {
    /// The provider's event id, used to detect duplicate deliveries.
    pub event: ProviderEventId,
    /// The order's reservation. Its record may already have been purged.
    pub reservation: ReservationId,
    /// What the event itself says. The account's key may lack the permission to read it again.
    pub marks: PaymentMarks,
    pub intent: IntentId,
}

/// Sets a consumer's cursor and increments its replay count.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReplayEvents {
    pub consumer: ConsumerName,
    /// The sequence number after which delivery continues.
    pub sequence: u64,
}
