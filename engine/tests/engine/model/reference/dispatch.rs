//! Validates and executes commands in the reference model, the simple shard implementation that tests compare
//! with the engine.

use engine::access::AccessCommand;
use engine::command::{AdjustStock, ChangeStock, StatusChange, StockChange};
use engine::saga::{PaymentOptions, PaymentTaskReport, ProviderResult};
use engine::view::{PaymentStatus, PaymentView, ReservationView};
use engine::{
    ApplyOutcome, Command, CommandSuccess, RefundId, Refusal, ReservationId, ScopedIdempotencyKey,
    ShardResponse, UnixMillis,
};

use super::idempotency::{canonical_request, reservation_id_of};
use super::model_shard::ModelShard;
use super::products::hold_ms_max;
use super::records::{DAY_MS, PaymentAttempt};
use super::refusals::Refusals;

/// A command with the timestamp and state machine version of its log entry, its idempotency key and its
/// deadline.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The timestamp of the log entry. The shard's clock does not go back if this time is in the past.
    pub(crate) now: UnixMillis,
    pub(crate) state_machine_version: u16,
    pub(crate) command: Command,
    pub(crate) scoped_key: Option<ScopedIdempotencyKey>,
    pub(crate) not_after: UnixMillis,
}

impl ModelShard {
    /// Applies a request. Returns its outcome and, unless it is refused, the client's response.
    pub(crate) fn apply_request(&mut self, request: &Request) -> (ApplyOutcome, Option<ShardResponse>) {
        self.advance_time(request.now);
        let is_init = matches!(request.command, Command::InitShard(_));
        if !(required_state_machine_version(&request.command)..=self.active_state_machine_version())
            .contains(&request.state_machine_version)
            || !(self.is_initialized || is_init)
        {
            return (ApplyOutcome::Refused(Refusal::NotReady), None);
        }
        let mut refusals = Refusals::default();
        if let Some(record) =
            request.scoped_key.as_ref().and_then(|scoped_key| self.find_idempotency_record(scoped_key))
        {
            if record.request == canonical_request(&request.command) {
                let (success, response) = (record.success.clone(), record.response.clone());
                if record.expires_at().0 == self.now.0 + 1 {
                    self.edge_cases.push("response replayed in its last millisecond".into());
                }
                let reservation = reservation_id_of(&success).map(|id| &self.reservations[&id]);
                if reservation.is_some_and(|record| record.is_edited)
                    && matches!(success, CommandSuccess::Reserved(_))
                {
                    self.edge_cases.push("reservation request is replayed after an edit".into());
                }
                return (ApplyOutcome::Replayed(success), Some(response));
            }
            refusals.add(Refusal::KeyReused);
        }
        let is_too_late = request.not_after < self.now;
        if self.must_wait_for_resume(&request.command) && !is_too_late {
            return (ApplyOutcome::Refused(Refusal::SalePaused), None);
        }
        refusals.add_if(is_too_late, Refusal::TooLate);
        self.collect_refusals(&request.command, request.scoped_key.is_some(), &mut refusals);
        if let Some(refusal) = refusals.highest_precedence() {
            if matches!(refusal, Refusal::LimitReached { is_group_limit: true, .. })
                && let Some(attempt) = request.command.reservation_attempt()
                && self.archive.orders.values().any(|archived| {
                    archived.order.buyer == attempt.reserve.buyer && archived.counts_toward_group_limit
                })
            {
                self.edge_cases.push("group limit counts an archived order".into());
            }
            return (ApplyOutcome::Refused(refusal), None);
        }
        let executed = self.execute(&request.command);
        let success = self.with_edited_view(executed);
        let response = self.response(&success);
        if let Some(scoped_key) = &request.scoped_key {
            self.record_result(scoped_key, &request.command, &success, &response);
        }
        self.advance_access();
        (ApplyOutcome::Done(success), Some(response))
    }

    fn collect_refusals(&self, command: &Command, has_idempotency_key: bool, refusals: &mut Refusals) {
        match command {
            Command::InitShard(_) | Command::ResumeShard => {}
            Command::UpgradeStateMachine(upgrade) => {
                refusals.add_if(
                    !(self.active_state_machine_version()..=engine::MAX_STATE_MACHINE_VERSION)
                        .contains(&upgrade.version),
                    Refusal::Invalid(engine::InvalidField::StateMachineVersion),
                );
            }
            Command::PutProduct(put) => self.check_put_product(put, refusals),
            Command::PauseProduct(id) | Command::ResumeProduct(id) => {
                self.check_status_change(id, false, refusals)
            }
            Command::ArchiveProduct(id) => self.check_status_change(id, true, refusals),
            Command::AdjustStock(adjust) => self.check_adjustment(&to_change_stock(adjust), refusals),
            Command::ChangeStock(change) => self.check_adjustment(change, refusals),
            Command::SaveProduct(save) => self.check_save_product(save, refusals),
            Command::ChangeStatus(status) => {
                self.check_revision(&status.product, Some(status.if_revision), refusals);
                self.check_status_change(&status.product, status.change == StatusChange::Archive, refusals);
            }
            Command::ChangeGroup(group) => self.check_change_group(group, refusals),
            Command::Reserve(reserve) => {
                self.check_reservation_request(reserve, None, has_idempotency_key, refusals)
            }
            Command::Purchase(purchase) => self.check_reservation_request(
                &purchase.reserve,
                Some(&purchase.params),
                has_idempotency_key,
                refusals,
            ),
            Command::Cancel(cancel) => self.check_cancel(cancel, refusals),
            Command::Checkout(checkout) => self.check_checkout(checkout, has_idempotency_key, refusals),
            Command::Confirm(confirm) => self.check_confirm(confirm, refusals),
            Command::AbandonCheckout(abandon_checkout) => {
                self.check_abandon_checkout(abandon_checkout, refusals)
            }
            Command::Refund(refund) => self.check_refund(refund, has_idempotency_key, refusals),
            Command::Pay(pay) => self.check_pay(pay, has_idempotency_key, refusals),
            Command::EditReservation(edit) => self.check_edit(edit, has_idempotency_key, refusals),
            Command::AbandonPayment(abandon) => self.check_abandon_payment(abandon, refusals),
            Command::ReturnUnits(units) => self.check_return(units, refusals),
            Command::SyncOrder(order) => self.check_sync_request(Some(*order), refusals),
            Command::PaymentChanged(event) => {
                self.check_sync_request(self.order_of_webhook_event(event), refusals)
            }
            Command::AdvanceProviderCursor(..) => {}
            Command::SetCasRegister(cas_value) => {
                let revision = self.compare_and_set_value.version;
                refusals.add_if(cas_value.version != revision + 1, Refusal::RevisionMismatch { revision });
            }
            Command::ReportTask(
                report @ PaymentTaskReport { result: ProviderResult::PaymentObserved(payment), .. },
            ) => self.check_sync_report(report, payment, refusals),
            Command::ReportTask(report) => match refund_id_of(&report.result) {
                Some(refund) => self.check_refund_report(report, refund, refusals),
                None => self.check_task_report(report, refusals),
            },
            Command::ProviderEvent(event) => self.check_provider_event(event, refusals),
            Command::ArchiveOrders(command) => self.check_archive_orders(command, refusals),
            Command::RestoreOrder(command) => self.check_restore_order(command, refusals),
            Command::RewriteArchiveFile(file) => self.check_rewrite_archive_file(file, refusals),
            Command::EraseBuyer(buyer) => self.check_erasure(buyer, refusals),
            Command::Access(command) => {
                if let AccessCommand::Join(buyer, _) = &**command {
                    let has_own_key = has_idempotency_key && self.is_state_machine_v3;
                    refusals.add_if(has_own_key && !self.is_below_key_limit(buyer), Refusal::TooManyKeys);
                }
                self.check_access_command(command).unwrap_or_else(|refusal| refusals.add(refusal))
            }
            _ => unreachable!("lanes and the outbox have separate tests"),
        }
    }

    fn execute(&mut self, command: &Command) -> CommandSuccess {
        match command {
            Command::InitShard(_) => self.is_initialized = true,
            Command::ResumeShard => self.resume_shard(),
            Command::UpgradeStateMachine(upgrade) => self.upgrade_state_machine(upgrade.version),
            Command::PutProduct(put) => return self.put_product(put, None, None),
            Command::PauseProduct(id) => return self.change_status(id, |product| product.is_paused = true),
            Command::ResumeProduct(id) => return self.change_status(id, |product| product.is_paused = false),
            Command::ArchiveProduct(id) => {
                return self.change_status(id, |product| product.is_archived = true);
            }
            Command::AdjustStock(adjust) => return self.adjust_stock(&to_change_stock(adjust)),
            Command::ChangeStock(change) => return self.adjust_stock(change),
            Command::SaveProduct(save) => {
                return self.put_product(&save.put, Some(&save.details), save.paused);
            }
            Command::ChangeStatus(status) => {
                return self.change_status(&status.product, |product| match status.change {
                    StatusChange::Pause => product.is_paused = true,
                    StatusChange::Resume => product.is_paused = false,
                    StatusChange::Archive => product.is_archived = true,
                });
            }
            Command::ChangeGroup(group) => return self.change_group(group),
            Command::Reserve(reserve) => return self.reserve(reserve, false),
            Command::Purchase(purchase) => return self.reserve(&purchase.reserve, true),
            Command::Cancel(cancel) => return self.cancel(cancel.reservation),
            Command::Checkout(checkout) => return self.checkout(checkout.reservation),
            Command::Confirm(confirm) => return self.confirm(confirm),
            Command::AbandonCheckout(abandon_checkout) => {
                return self.abandon_checkout(abandon_checkout.reservation);
            }
            Command::Refund(refund) => return self.create_refund(refund),
            Command::Pay(pay) => return self.start_payment(pay.reservation, PaymentAttempt::new(pay.order)),
            Command::EditReservation(edit) => return self.edit_reservation(edit),
            Command::AbandonPayment(abandon) => return self.abandon_payment(abandon.reservation),
            Command::ReturnUnits(units) => return self.return_units(units),
            Command::SyncOrder(order) => {
                self.request_sync(*order);
                return CommandSuccess::SyncRequested(Box::new(self.order_view(*order)));
            }
            Command::PaymentChanged(event) => self.apply_payment_changed(event),
            Command::SetCasRegister(cas_value) => self.compare_and_set_value.clone_from(cas_value),
            Command::AdvanceProviderCursor(account, time) => {
                let cursor = self.payment_event_cursors.entry(account.clone()).or_default();
                *cursor = (*cursor).max(*time);
            }
            Command::ReportTask(
                report @ PaymentTaskReport { result: ProviderResult::PaymentObserved(payment), .. },
            ) => self.apply_sync_report(report, payment),
            Command::ReportTask(report) => match refund_id_of(&report.result) {
                Some(refund) => self.apply_refund_report(report, refund),
                None => self.apply_task_report(report),
            },
            Command::ProviderEvent(event) => self.apply_provider_event(event),
            Command::ArchiveOrders(command) => self.archive_orders(command),
            Command::RestoreOrder(command) => self.restore_order(command),
            Command::RewriteArchiveFile(file) => self.rewrite_archive_file(*file),
            Command::EraseBuyer(buyer) => self.erase_buyer(buyer),
            Command::Access(command) => return self.execute_access_command(command),
            _ => unreachable!("lanes and the outbox have separate tests"),
        }
        CommandSuccess::NoResponse
    }

    pub(super) fn upgrade_state_machine(&mut self, version: u16) {
        self.is_state_machine_v3 = version >= 3;
        self.is_state_machine_v4 |= version >= 4;
        self.is_state_machine_v5 |= version >= 5;
        self.is_state_machine_v6 |= version >= 6;
        self.is_state_machine_v7 |= version >= 7;
        if version >= 2 && !self.is_state_machine_v2 {
            let attempts = self.reservations.values().flat_map(|record| &record.payment_attempts);
            self.edge_cases.extend(attempts.map(|payment| format!("activation: {:?}", payment.stage)));
            self.is_state_machine_v2 = true;
        }
    }

    /// If the command's reservation was edited and is still held or being paid, replaces the result with a
    /// full view of that reservation.
    fn with_edited_view(&self, success: CommandSuccess) -> CommandSuccess {
        let is_live_and_edited =
            |id: &ReservationId| self.reservations[id].is_edited && self.reservations[id].status.is_live();
        let id = reservation_id_of(&success).filter(is_live_and_edited);
        id.map_or(success, |id| CommandSuccess::Reservation(Box::new(self.reservation_view(id))))
    }

    /// Returns the response to an executed command, which shows the current state of the affected object.
    /// There is one exception: if a cancelled reservation had a payment, the response always shows the
    /// payment as declined, whatever the payment provider reports later.
    fn response(&self, success: &CommandSuccess) -> ShardResponse {
        match success {
            CommandSuccess::NoResponse => ShardResponse::Empty,
            CommandSuccess::Product { created, product } => ShardResponse::Product(product.clone(), *created),
            CommandSuccess::Adjusted(adjustment) => ShardResponse::Adjustment(adjustment.clone()),
            CommandSuccess::Group(summary) => ShardResponse::Group(*summary),
            CommandSuccess::Returned(view) => ShardResponse::Return(view.clone()),
            CommandSuccess::SyncRequested(view) => ShardResponse::Order(view.clone()),
            CommandSuccess::Access(view) => ShardResponse::Access(view.clone()),
            CommandSuccess::Entry(view) => ShardResponse::Entry(view.clone()),
            CommandSuccess::Refunded(id) | CommandSuccess::RefundStarted(id) => {
                ShardResponse::Refund(Box::new(self.refund_view(*id)))
            }
            _ => {
                let id = reservation_id_of(success).expect("the remaining results refer to a reservation");
                let view = self.reservation_view(id);
                let payment = view.payment.map(|payment| match success {
                    CommandSuccess::Cancelled(_) => {
                        Box::new(PaymentView { status: PaymentStatus::Declined, ..*payment })
                    }
                    _ => payment,
                });
                ShardResponse::Reservation(Box::new(ReservationView { payment, ..view }))
            }
        }
    }
}

fn required_state_machine_version(command: &Command) -> u16 {
    match command {
        Command::SaveProduct(_)
        | Command::ChangeStatus(_)
        | Command::ChangeGroup(_)
        | Command::ChangeStock(_)
        | Command::EditReservation(_)
        | Command::AbandonPayment(_)
        | Command::ReturnUnits(_)
        | Command::SyncOrder(_)
        | Command::PaymentChanged(_)
        | Command::AdvanceProviderCursor(..)
        | Command::SetCasRegister(_)
        | Command::ArchiveOrders(_)
        | Command::RestoreOrder(_)
        | Command::RewriteArchiveFile(_)
        | Command::EraseBuyer(_)
        | Command::Access(_) => 2,
        Command::ResumeShard => 3,
        Command::ReportTask(report) if needs_state_machine_v2(&report.result) => 2,
        Command::Pay(pay) if *pay.params.options != PaymentOptions::default() => 2,
        Command::Purchase(purchase) if *purchase.params.options != PaymentOptions::default() => 2,
        Command::PutProduct(put)
            if (DAY_MS + 1..=hold_ms_max(put.terms.payment_mode)).contains(&put.terms.hold_duration.0) =>
        {
            2
        }
        _ if command.reservation_attempt().is_some_and(|attempt| !attempt.reserve.metadata.is_empty()) => 2,
        _ => 1,
    }
}

pub(crate) fn needs_state_machine_v2(result: &ProviderResult) -> bool {
    matches!(
        result,
        ProviderResult::StartedWithWindow(_)
            | ProviderResult::RequestFailed(_)
            | ProviderResult::TimedOut
            | ProviderResult::PartiallyCaptured(_)
            | ProviderResult::RefundReduced(..)
            | ProviderResult::PaymentObserved(_)
    )
}

fn to_change_stock(adjust: &AdjustStock) -> ChangeStock {
    let AdjustStock { id, product, delta, reason } = adjust.clone();
    ChangeStock {
        extension: Default::default(),
        id,
        product,
        change: StockChange::Delta(delta),
        reason,
        expected_sold: None,
        if_revision: None,
    }
}

/// Returns the refund that a provider result refers to, if any.
pub(crate) fn refund_id_of(result: &ProviderResult) -> Option<RefundId> {
    match result {
        ProviderResult::RefundCreated(refund, _)
        | ProviderResult::RefundSucceeded(refund)
        | ProviderResult::RefundFailed(refund, _)
        | ProviderResult::RefundReduced(refund, _)
        | ProviderResult::RefundUnchanged(refund) => Some(*refund),
        _ => None,
    }
}
