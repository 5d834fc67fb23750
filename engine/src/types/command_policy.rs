//! Defines how each command is handled: which [state machine version](crate::MAX_STATE_MACHINE_VERSION) it
//! requires, what the leader checks before proposing it, whether it may be retried, and which of its fields
//! identify a retry.
//!
//! The `match` expressions have no wildcard arms, so the compiler lists each decision that a new command
//! needs.
#![deny(clippy::wildcard_enum_match_arm)]

use super::access::{AccessCommand, AccessMode, BeaconRound, DrawTicket, JoinRequest};
use super::access_code::CodeAction;
use super::command::{
    AbandonCheckout, AbandonPayment, Cancel, Checkout, Command, Confirm, Pay, Purchase, RecountOptions,
    ReservationAttempt,
};
use super::feature::{Feature, INITIAL_STATE_MACHINE_VERSION};
use super::gate::GateAction;
use super::id::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId, SignInId};
use super::limits::{HOLD_DURATION_MAX, LANES_MAX};
use super::operator::StaffRole;
use super::product::{InheritedTerms, SaleTerms};
use super::sale::SaleSchedule;
use super::sign_in::SignInCommand;
use super::storefront::StorefrontCommand;
use super::text::{AccountName, BuyerId, state_machine_version_for_id};
use super::time::UnixMillis;

/// How a command is treated by the shard's leader and by the router that forwards and retries requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommandPolicy<'a> {
    /// The reservation request in the command, if any. The leader checks stock and limits before it proposes
    /// the command.
    pub reservation_request: Option<ReservationAttempt<'a>>,
    /// The object that must exist. If it does not, the leader refuses the command without a log entry, so
    /// that made-up ids cannot fill the log.
    pub required_object: Option<RequiredObject>,
    /// The payment that the command starts, if any. The payment provider's rate limits must have room for it.
    pub payment: Option<PaymentStart<'a>>,
    /// Whether a retry without an idempotency key is safe: repeating the command returns the same result, or
    /// the shard rejects it as stale. For example, `PutProduct` is not safe, because a delayed retry could
    /// overwrite a newer version of the product.
    pub is_idempotent: bool,
}

/// An existing object that a command changes.
#[derive(Clone, Copy, Debug)]
pub enum RequiredObject {
    Reservation(ReservationId),
    Order(OrderId),
    SignIn(SignInId),
}

/// A command that starts a payment through the payment provider.
#[derive(Clone, Copy, Debug)]
pub enum PaymentStart<'a> {
    /// Pays for an existing hold.
    Pay(&'a Pay),
    /// Pays for the hold that the same command creates.
    Purchase(&'a Purchase),
}

impl<'a> PaymentStart<'a> {
    /// Returns the provider account that takes the payment.
    pub fn account(self) -> &'a AccountName {
        match self {
            PaymentStart::Pay(pay) => &pay.params.account,
            PaymentStart::Purchase(purchase) => &purchase.params.account,
        }
    }
}

impl Command {
    /// Returns the state machine version that this command requires. The command must not be proposed or sent
    /// to another node until that version is active.
    #[inline(always)]
    pub fn required_state_machine_version(&self) -> u16 {
        // Every attempt asks several times, and the match costs more than the answer.
        let Command::Reserve(reserve) = self else { return self.required_version_of_any_command() };
        reserve.required_state_machine_version()
    }

    fn required_version_of_any_command(&self) -> u16 {
        match self {
            Command::Reserve(reserve) => reserve.required_state_machine_version(),
            Command::Purchase(purchase) => purchase
                .reserve
                .required_state_machine_version()
                .max(purchase.params.required_state_machine_version()),
            Command::Refund(refund) if refund.extension.is_amount_expected => {
                Feature::ExpectedRefunds.version()
            }
            Command::Refund(refund) if refund.extension.ignores_write_offs => {
                Feature::PinnedResults.version()
            }
            Command::Refund(refund) if !refund.extension.exact_units.is_empty() => {
                Feature::ExactRestocks.version()
            }
            Command::Refund(refund) if refund.lines.is_some() => Feature::LineRefunds.version(),
            Command::Code(code) if matches!(&code.action, CodeAction::PutSet(_, terms) if terms.extension.is_trial) => {
                Feature::TrialCodes.version()
            }
            Command::Code(code) if matches!(&code.action, CodeAction::PutSet(_, terms) if *terms.is_reusable_after_refund) => {
                Feature::ReusableCodes.version()
            }
            Command::SetSale(sale) => sale.settings.required_state_machine_version(),
            Command::Confirm(confirm) if confirm.options.is_some() => Feature::ConfirmOptions.version(),
            Command::Cancel(Cancel { buyer, .. })
            | Command::Checkout(Checkout { buyer, .. })
            | Command::Confirm(Confirm { buyer, .. })
            | Command::AbandonCheckout(AbandonCheckout { buyer, .. }) => {
                state_machine_version_for_id(buyer.as_deref())
            }
            Command::Pay(pay) => state_machine_version_for_id(pay.buyer.as_deref())
                .max(pay.params.required_state_machine_version()),
            Command::ReportTask(report) => report
                .result
                .required_state_machine_version()
                .max(report.marks.required_state_machine_version()),
            Command::PaymentChanged(event) => {
                Feature::PaymentSync.version().max(event.marks.required_state_machine_version())
            }
            Command::PutProduct(put) => state_machine_version_for_terms(&put.terms),
            Command::EditReservation(edit) if !edit.extension.lines.is_empty() => {
                Feature::CartEdits.version()
            }
            Command::ChangeGroup(change) if change.extension.prices.is_some() => {
                Feature::PriceChanges.version()
            }
            Command::ChangeGroup(change) if change.extension.draw.is_some() => Feature::WholeSales.version(),
            Command::CreateSale(sale) => {
                let of_products = sale.products.iter().map(|it| {
                    it.details
                        .required_state_machine_version()
                        .max(it.inherited.required_state_machine_version())
                });
                let of_sale = Feature::WholeSales
                    .version()
                    .max(sale.settings.required_state_machine_version())
                    .max(Feature::SaleSchedules.version_if(sale.schedule != SaleSchedule::default()));
                of_products.fold(of_sale, u16::max)
            }
            Command::EditReservation(edit) if edit.included_tax.is_some() => Feature::IncludedTax.version(),
            Command::SaveProduct(save) => save
                .details
                .required_state_machine_version()
                .max(save.inherited.required_state_machine_version()),
            Command::SyncLane(sync) => Feature::Lanes
                .version()
                .max(sync.shared_state.details.required_state_machine_version())
                .max(Feature::SaleCancellation.version_if(*sync.shared_state.cancellation_round > 0)),
            Command::ReturnUnits(unit_return) if unit_return.extension.restocks_all => {
                Feature::MatchedReturns.version()
            }
            Command::ReturnUnits(unit_return) if unit_return.product.is_some() => Feature::Carts.version(),
            Command::Recorded(recorded) => {
                recorded.command.required_state_machine_version().max(Feature::ActivityLog.version())
            }
            Command::AcknowledgeEvents(acknowledge) => {
                Feature::Journal.version_if(*acknowledge.replay_count > 0)
            }
            Command::ReportLanes(..)
            | Command::SendUnits(_)
            | Command::ReceiveUnits(_)
            | Command::SettleUnits(_) => Feature::Lanes.version(),
            Command::ChangeStock(change) if change.extension.protects_payments => {
                Feature::ProtectedPayments.version()
            }
            Command::ChangeStock(change) if change.extension != RecountOptions::default() => {
                Feature::Shortfalls.version()
            }
            Command::ChangeStatus(_) | Command::ChangeGroup(_) | Command::ChangeStock(_) => {
                Feature::CatalogEdits.version()
            }
            Command::ReturnUnits(_) => Feature::Returns.version(),
            Command::EditReservation(_) => Feature::HoldEdits.version(),
            Command::AbandonPayment(_) => Feature::PaymentOptions.version(),
            Command::SyncOrder(_) | Command::AdvanceProviderCursor(..) => Feature::PaymentSync.version(),
            Command::ReplayEvents(_) => Feature::Journal.version(),
            Command::ArchiveOrders(_) | Command::RestoreOrder(_) | Command::RewriteArchiveFile(_) => {
                Feature::Archive.version()
            }
            Command::SetCasRegister(_) => Feature::ClusterLayout.version(),
            Command::EraseBuyer(_) => Feature::Erasure.version(),
            Command::Access(command) => command.required_feature().version(),
            Command::ResumeShard => Feature::Recovery.version(),
            Command::RequestWithdrawal(..) => Feature::Withdrawals.version(),
            Command::SetQuota(_) => Feature::Quotas.version(),
            Command::Code(_) => Feature::AccessCodes.version(),
            Command::EditOrder(..) => Feature::OrderCorrections.version(),
            Command::CancelFreeOrder(_) => Feature::FreeCancellation.version(),
            Command::CancelSale(_) => Feature::SaleCancellation.version(),
            Command::ForceEraseBuyer(_) => Feature::ForcedErasure.version(),
            Command::RecordActivity(_) => Feature::ActivityLog.version(),
            Command::Revoke(..) => Feature::Revocations.version(),
            Command::CountRefusals(_) => Feature::Reports.version(),
            Command::SignIn(_) => Feature::SignIn.version(),
            Command::Storefront(_) => Feature::Storefront.version(),
            Command::CreateToken(token) if token.role == StaffRole::Stock => Feature::StockTokens.version(),
            Command::CreateToken(_) => Feature::StaffTokens.version(),
            Command::SetOrderNote(..) => Feature::OrderNotes.version(),
            Command::ResendConfirmation(_) => Feature::ResentConfirmations.version(),
            Command::ClearOrder(..) => Feature::Clearances.version(),
            Command::ExchangeUnits(_) => Feature::Exchanges.version(),
            Command::LinkAccount(_) => Feature::AccountLinks.version(),
            Command::RecordLoss(_) => Feature::LossNotices.version(),
            Command::AbandonRefund(..) => Feature::UnknownRefunds.version(),
            Command::InitShard(_)
            | Command::UpgradeStateMachine(_)
            | Command::PauseProduct(_)
            | Command::ResumeProduct(_)
            | Command::ArchiveProduct(_)
            | Command::AdjustStock(_)
            | Command::Refund(_)
            | Command::ProviderEvent(_)
            | Command::Subscribe(_)
            | Command::Unsubscribe(_) => INITIAL_STATE_MACHINE_VERSION,
        }
    }

    #[inline]
    pub fn policy(&self) -> CommandPolicy<'_> {
        let default_policy = CommandPolicy::default();
        let requiring_reservation = |reservation: ReservationId| CommandPolicy {
            required_object: Some(RequiredObject::Reservation(reservation)),
            ..default_policy
        };

        match self {
            Command::Reserve(reserve) => CommandPolicy {
                reservation_request: Some(ReservationAttempt::from(reserve)),
                ..default_policy
            },
            Command::Purchase(purchase) => CommandPolicy {
                reservation_request: Some(ReservationAttempt::from(&**purchase)),
                payment: Some(PaymentStart::Purchase(purchase)),
                ..default_policy
            },
            Command::Pay(pay) => CommandPolicy {
                payment: Some(PaymentStart::Pay(pay)),
                ..requiring_reservation(pay.reservation)
            },
            Command::Cancel(Cancel { reservation, .. }) | Command::Confirm(Confirm { reservation, .. }) => {
                CommandPolicy { is_idempotent: true, ..requiring_reservation(*reservation) }
            }
            Command::Checkout(Checkout { reservation, .. })
            | Command::AbandonCheckout(AbandonCheckout { reservation, .. })
            | Command::AbandonPayment(AbandonPayment { reservation, .. }) => {
                requiring_reservation(*reservation)
            }
            Command::EditReservation(edit) => requiring_reservation(edit.reservation),
            Command::ReturnUnits(return_units) => CommandPolicy {
                required_object: Some(RequiredObject::Order(return_units.order)),
                ..default_policy
            },
            Command::SignIn(command) => match **command {
                SignInCommand::Verify { id, .. } => CommandPolicy {
                    required_object: Some(RequiredObject::SignIn(id)),
                    is_idempotent: true,
                    ..default_policy
                },
                SignInCommand::Start { .. } | SignInCommand::Mailed(_) => {
                    CommandPolicy { is_idempotent: true, ..default_policy }
                }
                SignInCommand::RevokeAll => default_policy,
            },
            Command::SyncOrder(order)
            | Command::RequestWithdrawal(order, _)
            | Command::AbandonRefund(order, _) => CommandPolicy {
                required_object: Some(RequiredObject::Order(*order)),
                is_idempotent: true,
                ..default_policy
            },
            Command::CancelFreeOrder(cancel) => CommandPolicy {
                required_object: Some(RequiredObject::Order(cancel.order)),
                is_idempotent: true,
                ..default_policy
            },
            Command::EditOrder(order, _)
            | Command::SetOrderNote(order, _)
            | Command::ClearOrder(order, _)
            | Command::ResendConfirmation(order) => {
                CommandPolicy { required_object: Some(RequiredObject::Order(*order)), ..default_policy }
            }
            Command::ExchangeUnits(exchange) => CommandPolicy {
                required_object: Some(RequiredObject::Order(exchange.order)),
                ..default_policy
            },
            Command::Storefront(command) => CommandPolicy {
                is_idempotent: matches!(**command, StorefrontCommand::Upload { .. }),
                ..default_policy
            },
            Command::Recorded(recorded) => recorded.command.policy(),
            Command::Refund(refund) => {
                CommandPolicy { required_object: Some(RequiredObject::Order(refund.order)), ..default_policy }
            }
            Command::Access(command) => {
                CommandPolicy { is_idempotent: command.is_idempotent(), ..default_policy }
            }
            Command::ReportTask(_)
            | Command::ProviderEvent(_)
            | Command::SyncLane(_)
            | Command::ReportLanes(..)
            | Command::SendUnits(_)
            | Command::ReceiveUnits(_)
            | Command::SettleUnits(_)
            | Command::PaymentChanged(_)
            | Command::AdvanceProviderCursor(..)
            | Command::ArchiveOrders(_)
            | Command::RestoreOrder(_)
            | Command::RewriteArchiveFile(_)
            | Command::SetCasRegister(_)
            | Command::ResumeShard
            | Command::RecordLoss(_)
            | Command::SetSale(_)
            | Command::CancelSale(_)
            | Command::ForceEraseBuyer(_)
            | Command::RecordActivity(_)
            | Command::Revoke(..)
            | Command::CreateToken(_)
            | Command::LinkAccount(_)
            | Command::EraseBuyer(_) => CommandPolicy { is_idempotent: true, ..default_policy },
            Command::InitShard(_)
            | Command::UpgradeStateMachine(_)
            | Command::PutProduct(_)
            | Command::PauseProduct(_)
            | Command::ResumeProduct(_)
            | Command::ArchiveProduct(_)
            | Command::AdjustStock(_)
            | Command::Subscribe(_)
            | Command::AcknowledgeEvents(_)
            | Command::Unsubscribe(_)
            | Command::SaveProduct(_)
            | Command::ChangeStatus(_)
            | Command::ChangeGroup(_)
            | Command::CreateSale(_)
            | Command::ChangeStock(_)
            | Command::SetQuota(_)
            | Command::Code(_)
            | Command::CountRefusals(_)
            | Command::ReplayEvents(_) => default_policy,
        }
    }

    /// Returns the order that this command changes.
    pub fn order(&self) -> Option<OrderId> {
        if let Some(RequiredObject::Order(order)) = self.policy().required_object {
            Some(order)
        } else {
            None
        }
    }

    /// Returns the reservation request in this command, if any.
    #[inline]
    pub fn reservation_attempt(&self) -> Option<ReservationAttempt<'_>> {
        // `policy` is too large to be inlined, and an attempt comes through here many times.
        if let Command::Reserve(reserve) = self {
            return Some(reserve.into());
        }
        self.policy().reservation_request
    }

    /// Returns the copy of the command that is hashed to recognize a retry with the same idempotency key. The
    /// copy blanks the fields that may differ between retries, such as generated ids. The payment account is
    /// such a field: if an operator adds an account, a retry may be assigned to a different one. So is
    /// whatever follows from a node's configuration.
    pub(super) fn normalized_for_fingerprint(&self) -> Command {
        // This name is hashed into stored fingerprints, so it must never change.
        let placeholder_account = || AccountName::new("main").expect("valid account name");

        let mut command = self.unrecorded().clone();
        match &mut command {
            Command::Reserve(reserve) => reserve.normalize_for_fingerprint(),
            Command::Confirm(confirm) => {
                confirm.order = OrderId::default();
                if let Some(id) = confirm.options.0.as_mut().and_then(|options| options.replacement.as_mut())
                {
                    *id = ReservationId::default();
                }
            }
            Command::AdjustStock(adjust) => adjust.id = AdjustmentId::default(),
            Command::ChangeStock(change) => change.id = AdjustmentId::default(),
            Command::Refund(refund) => {
                refund.id = RefundId::default();
                refund.extension.ignores_write_offs = false;
                refund.extension.is_amount_expected = false;
            }
            Command::CancelFreeOrder(cancel) => cancel.refund = RefundId::default(),
            Command::ReturnUnits(return_units) => return_units.id = ReturnId::default(),
            Command::EditReservation(edit) => edit.provider_limits = None,
            Command::Access(command) => {
                if let AccessCommand::Join(_, JoinRequest::Draw { ticket, .. }) = &mut **command {
                    *ticket = DrawTicket::default();
                }
                if let AccessCommand::Gate(_, GateAction::Put { extension, .. }) = &mut **command {
                    extension.skips_default_options = false;
                }
                // The request `"opens_at": null` has this value only under rules 8.
                if let AccessCommand::SetMode { mode, .. } = &mut **command
                    && let Some(opens_at) = mode.opening_mut()
                {
                    opens_at.take_if(|time| *time == UnixMillis::default());
                }
            }
            Command::CreateSale(sale) => {
                // Only rules 8 have these. The products carry the same values.
                sale.schedule = SaleSchedule::default();
                for product in &mut sale.products {
                    product.inherited = InheritedTerms::default();
                }
            }
            Command::ChangeGroup(change) => {
                // The round follows from the draw's delay, which a retry reads again.
                if let Some(draw) = &mut change.extension.draw {
                    draw.beacon_round = BeaconRound::default();
                }
            }
            Command::Pay(pay) => {
                pay.order = OrderId::default();
                pay.params.account = placeholder_account();
            }
            Command::Purchase(purchase) => {
                purchase.params.account = placeholder_account();
                purchase.reserve.normalize_for_fingerprint();
            }
            Command::InitShard(_)
            | Command::UpgradeStateMachine(_)
            | Command::PutProduct(_)
            | Command::PauseProduct(_)
            | Command::ResumeProduct(_)
            | Command::ArchiveProduct(_)
            | Command::Cancel(_)
            | Command::Checkout(_)
            | Command::AbandonCheckout(_)
            | Command::ReportTask(_)
            | Command::ProviderEvent(_)
            | Command::SyncLane(_)
            | Command::ReportLanes(..)
            | Command::SendUnits(_)
            | Command::ReceiveUnits(_)
            | Command::SettleUnits(_)
            | Command::Subscribe(_)
            | Command::AcknowledgeEvents(_)
            | Command::Unsubscribe(_)
            | Command::SaveProduct(_)
            | Command::ChangeStatus(_)
            | Command::AbandonPayment(_)
            | Command::SyncOrder(_)
            | Command::PaymentChanged(_)
            | Command::AdvanceProviderCursor(..)
            | Command::ReplayEvents(_)
            | Command::ArchiveOrders(_)
            | Command::RestoreOrder(_)
            | Command::RewriteArchiveFile(_)
            | Command::SetCasRegister(_)
            | Command::ResumeShard
            | Command::RecordLoss(_)
            | Command::SetSale(_)
            | Command::RequestWithdrawal(..)
            | Command::SignIn(_)
            | Command::SetQuota(_)
            | Command::Code(_)
            | Command::EditOrder(..)
            | Command::CancelSale(_)
            | Command::ForceEraseBuyer(_)
            | Command::Recorded(_)
            | Command::RecordActivity(_)
            | Command::Revoke(..)
            | Command::CountRefusals(_)
            | Command::ResendConfirmation(_)
            | Command::Storefront(_)
            | Command::CreateToken(_)
            | Command::SetOrderNote(..)
            | Command::ClearOrder(..)
            | Command::ExchangeUnits(_)
            | Command::AbandonRefund(..)
            | Command::LinkAccount(_)
            | Command::EraseBuyer(_) => {}
        }

        command
    }
}

impl AccessCommand {
    fn required_feature(&self) -> Feature {
        if let AccessCommand::Gate(_, action) = self {
            return action.required_feature();
        }

        if matches!(self, AccessCommand::ExcludeEntrants { extension, .. } if !extension.domains.is_empty()) {
            return Feature::DrawMailboxes;
        }

        let screens_entrants = matches!(self, AccessCommand::ExcludeEntrants { .. })
            || matches!(self, AccessCommand::SetMode { mode: AccessMode::Draw(draw), .. }
                if draw.extension.one_entry_per_mailbox);
        if screens_entrants { Feature::DrawEntrants } else { Feature::FairAccess }
    }

    pub fn is_join(&self) -> bool {
        matches!(self, AccessCommand::Join(..) | AccessCommand::Gate(_, GateAction::Join(..)))
    }

    /// Returns the buyer who joins or leaves a list.
    pub(crate) fn buyer(&self) -> Option<&BuyerId> {
        if let AccessCommand::Join(buyer, _) | AccessCommand::Leave(buyer, _) = self {
            Some(buyer)
        } else {
            None
        }
    }

    /// Returns whether this queue, waitlist or draw command is safe to retry without an idempotency key. A
    /// command is unsafe if a delayed retry could undo a later command: a retried `Leave`, for example, could
    /// undo the buyer's next `Join`.
    fn is_idempotent(&self) -> bool {
        match self {
            AccessCommand::Join(..)
            | AccessCommand::Shuffle { .. }
            | AccessCommand::CommitDraw { .. }
            | AccessCommand::RevealDraw { .. }
            | AccessCommand::AllocateDraw { .. } => true,
            AccessCommand::SetMode { .. }
            | AccessCommand::ChangeQueue(..)
            | AccessCommand::Admit { .. }
            | AccessCommand::ExcludeEntrants { .. }
            | AccessCommand::ClearWaitlist(_)
            | AccessCommand::Leave(..) => false,
            AccessCommand::Gate(_, action) => matches!(action, GateAction::Join(..)),
        }
    }
}

/// Returns the state machine version that a product's sale terms need. A value that is invalid in every
/// version needs only the first, which can already refuse it.
fn state_machine_version_for_terms(terms: &SaleTerms) -> u16 {
    let is_long_hold = terms.hold_duration > HOLD_DURATION_MAX
        && terms.hold_duration <= terms.payment_mode.hold_duration_max();
    let has_lanes = (2..=LANES_MAX).contains(&terms.lane_count);
    Feature::LongHolds.version_if(is_long_hold).max(Feature::Lanes.version_if(has_lanes))
}
