//! Validates and executes a command in the model.

use engine::command::{AdjustStock, ChangeStock, StatusChange, StockChange};
use engine::saga::{PaymentOptions, ProviderResult, TaskReport};
use engine::view::{PaymentStatus, PaymentView, ReservationView};
use engine::{
    Command, Done, IdempotencyScope, LogTime, Outcome, RefundId, Refusal, ReservationId, ShardResponse,
};

use super::idempotency::{canonical_request, reservation_of};
use super::products::longest_hold;
use super::records::{DAY, PaymentAttempt};
use super::refusals::Refusals;
use super::shop::Shop;

/// A command with its batch time, rules (state machine) version, idempotency key and deadline.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The batch time. The shard's clock does not go back if this time is in the past.
    pub(crate) now: LogTime,
    pub(crate) rules: u16,
    pub(crate) command: Command,
    pub(crate) key: Option<IdempotencyScope>,
    pub(crate) not_after: LogTime,
}

impl Shop {
    /// Applies a request. Returns its outcome and, unless it is refused, the client's response.
    pub(crate) fn send(&mut self, request: &Request) -> (Outcome, Option<ShardResponse>) {
        self.advance_time(request.now);
        let is_init = matches!(request.command, Command::InitShard(_));
        if !(required_rules(&request.command)..=self.active_rules_version()).contains(&request.rules)
            || !(self.is_initialized || is_init)
        {
            return (Outcome::Refused(Refusal::NotReady), None);
        }
        let mut refusals = Refusals::default();
        if let Some(record) = request.key.as_ref().and_then(|scope| self.lookup_key(scope)) {
            if record.request == canonical_request(&request.command) {
                let (done, response) = (record.done.clone(), record.response.clone());
                if record.expires_at().0 == self.now.0 + 1 {
                    self.edge_cases.push("response replayed in its last millisecond".into());
                }
                let reservation = reservation_of(&done).map(|id| &self.reservations[&id]);
                if reservation.is_some_and(|record| record.is_edited) && matches!(done, Done::Reserved(_)) {
                    self.edge_cases.push("reservation request is replayed after an edit".into());
                }
                return (Outcome::Replayed(done), Some(response));
            }
            refusals.add(Refusal::KeyReused);
        }
        refusals.add_if(request.not_after < self.now, Refusal::TooLate);
        self.refusals(&request.command, request.key.is_some(), &mut refusals);
        if let Some(refusal) = refusals.first() {
            if matches!(refusal, Refusal::LimitReached { in_group: true, .. })
                && let Some(attempt) = request.command.attempt()
                && self
                    .archive
                    .orders
                    .values()
                    .any(|at| at.order.buyer == attempt.reserve.buyer && at.counts_in_group)
            {
                self.edge_cases.push("group limit counts an archived order".into());
            }
            return (Outcome::Refused(refusal), None);
        }
        let done = self.execute(&request.command);
        let done = self.with_edited_view(done);
        let response = self.response(&done);
        if let Some(scope) = &request.key {
            self.record_result(scope, &request.command, &done, &response);
        }
        self.serve_lists();
        (Outcome::Done(done), Some(response))
    }

    fn refusals(&self, command: &Command, has_key: bool, refusals: &mut Refusals) {
        match command {
            Command::InitShard(_) => {}
            Command::ActivateRules(rules) => {
                refusals.add_if(
                    !(self.active_rules_version()..=2).contains(&rules.version),
                    Refusal::Invalid(engine::Field::Rules),
                );
            }
            Command::PutProduct(put) => self.check_put(put, refusals),
            Command::PauseProduct(id) | Command::ResumeProduct(id) => {
                self.check_status_change(id, false, refusals)
            }
            Command::ArchiveProduct(id) => self.check_status_change(id, true, refusals),
            Command::AdjustStock(adjust) => self.check_adjustment(&to_change_stock(adjust), refusals),
            Command::ChangeStock(change) => self.check_adjustment(change, refusals),
            Command::SaveProduct(save) => self.check_save(save, refusals),
            Command::ChangeStatus(status) => {
                self.check_revision(&status.product, Some(status.if_revision), refusals);
                self.check_status_change(&status.product, status.change == StatusChange::Archive, refusals);
            }
            Command::ChangeGroup(group) => self.check_group(group, refusals),
            Command::Reserve(reserve) => self.check_attempt(reserve, None, has_key, refusals),
            Command::Purchase(purchase) => {
                self.check_attempt(&purchase.reserve, Some(&purchase.params), has_key, refusals)
            }
            Command::Cancel(cancel) => self.check_cancel(cancel, refusals),
            Command::Checkout(checkout) => self.check_checkout(checkout, has_key, refusals),
            Command::Confirm(confirm) => self.check_confirm(confirm, refusals),
            Command::Release(release) => self.check_release(release, refusals),
            Command::Refund(refund) => self.check_refund(refund, has_key, refusals),
            Command::Pay(pay) => self.check_pay(pay, has_key, refusals),
            Command::EditReservation(edit) => self.check_edit(edit, has_key, refusals),
            Command::AbandonPayment(abandon) => self.check_abandon(abandon, refusals),
            Command::ReturnUnits(units) => self.check_return(units, refusals),
            Command::SyncOrder(order) => self.check_sync_request(Some(*order), refusals),
            Command::PaymentChanged(event) => self.check_sync_request(self.order_of_event(event), refusals),
            Command::AdvanceProviderCursor(..) => {}
            Command::SetRegister(register) => {
                let revision = self.register.version;
                refusals.add_if(register.version != revision + 1, Refusal::RevisionMismatch { revision });
            }
            Command::Report(report @ TaskReport { result: ProviderResult::Synced(payment), .. }) => {
                self.check_sync(report, payment, refusals)
            }
            Command::Report(report) => match refund_of(&report.result) {
                Some(refund) => self.check_refund_report(report, refund, refusals),
                None => self.check_report(report, refusals),
            },
            Command::ProviderEvent(event) => self.check_provider_event(event, refusals),
            Command::ArchiveOrders(command) => self.check_archive_orders(command, refusals),
            Command::RestoreOrder(command) => self.check_restore(command, refusals),
            Command::RewriteArchiveFile(file) => self.check_rewrite(file, refusals),
            Command::EraseBuyer(buyer) => self.check_erasure(buyer, refusals),
            Command::Access(command) => {
                self.check_access(command).unwrap_or_else(|refusal| refusals.add(refusal))
            }
            _ => unreachable!("lanes and the outbox have separate tests"),
        }
    }

    fn execute(&mut self, command: &Command) -> Done {
        match command {
            Command::InitShard(_) => self.is_initialized = true,
            Command::ActivateRules(rules) => self.activate(rules.version),
            Command::PutProduct(put) => return self.put(put, None, None),
            Command::PauseProduct(id) => return self.change_status(id, |product| product.is_paused = true),
            Command::ResumeProduct(id) => return self.change_status(id, |product| product.is_paused = false),
            Command::ArchiveProduct(id) => {
                return self.change_status(id, |product| product.is_archived = true);
            }
            Command::AdjustStock(adjust) => return self.adjust(&to_change_stock(adjust)),
            Command::ChangeStock(change) => return self.adjust(change),
            Command::SaveProduct(save) => return self.put(&save.put, Some(&save.details), save.paused),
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
            Command::Release(release) => return self.release(release.reservation),
            Command::Refund(refund) => return self.refund(refund),
            Command::Pay(pay) => return self.start_payment(pay.reservation, PaymentAttempt::new(pay.order)),
            Command::EditReservation(edit) => return self.edit(edit),
            Command::AbandonPayment(abandon) => return self.abandon(abandon.reservation),
            Command::ReturnUnits(units) => return self.return_units(units),
            Command::SyncOrder(order) => {
                self.request_sync(*order);
                return Done::SyncRequested(Box::new(self.order_view(*order)));
            }
            Command::PaymentChanged(event) => self.payment_changed(event),
            Command::SetRegister(register) => self.register.clone_from(register),
            Command::AdvanceProviderCursor(account, time) => {
                let cursor = self.provider_cursors.entry(account.clone()).or_default();
                *cursor = (*cursor).max(*time);
            }
            Command::Report(report @ TaskReport { result: ProviderResult::Synced(payment), .. }) => {
                self.sync(report, payment)
            }
            Command::Report(report) => match refund_of(&report.result) {
                Some(refund) => self.apply_refund_report(report, refund),
                None => self.report(report),
            },
            Command::ProviderEvent(event) => self.provider_event(event),
            Command::ArchiveOrders(command) => self.archive_orders(command),
            Command::RestoreOrder(command) => self.restore(command),
            Command::RewriteArchiveFile(file) => self.rewrite(*file),
            Command::EraseBuyer(buyer) => self.erase(buyer),
            Command::Access(command) => return self.access(command),
            _ => unreachable!("lanes and the outbox have separate tests"),
        }
        Done::Internal
    }

    fn activate(&mut self, version: u16) {
        if version == 2 && !self.is_upgraded {
            let attempts = self.reservations.values().flat_map(|record| &record.attempts);
            self.edge_cases.extend(attempts.map(|payment| format!("activation: {:?}", payment.stage)));
            self.is_upgraded = true;
        }
    }

    /// Replaces the result with the reservation's whole view, if the reservation was edited and is still held
    /// or being paid.
    fn with_edited_view(&self, done: Done) -> Done {
        let is_live_and_edited =
            |id: &ReservationId| self.reservations[id].is_edited && self.reservations[id].status.is_live();
        let id = reservation_of(&done).filter(is_live_and_edited);
        id.map_or(done, |id| Done::Reservation(Box::new(self.reservation_view(id))))
    }

    /// Returns the response to an executed command: the object's current view. The exception is a
    /// cancellation, whose response always shows an earlier payment as declined, regardless of later provider
    /// results.
    fn response(&self, done: &Done) -> ShardResponse {
        match done {
            Done::Internal => ShardResponse::Empty,
            Done::Product { created, product } => ShardResponse::Product(product.clone(), *created),
            Done::Adjusted(adjustment) => ShardResponse::Adjustment(adjustment.clone()),
            Done::Group(summary) => ShardResponse::Group(*summary),
            Done::Returned(view) => ShardResponse::Return(view.clone()),
            Done::SyncRequested(view) => ShardResponse::Order(view.clone()),
            Done::Access(view) => ShardResponse::Access(view.clone()),
            Done::Entry(view) => ShardResponse::Entry(view.clone()),
            Done::Refunded(id) | Done::RefundStarted(id) => {
                ShardResponse::Refund(Box::new(self.refund_view(*id)))
            }
            _ => {
                let id = reservation_of(done).expect("the remaining results refer to a reservation");
                let view = self.reservation_view(id);
                let payment = view.payment.map(|payment| match done {
                    Done::Cancelled(_) => {
                        Box::new(PaymentView { status: PaymentStatus::Declined, ..*payment })
                    }
                    _ => payment,
                });
                ShardResponse::Reservation(Box::new(ReservationView { payment, ..view }))
            }
        }
    }
}

fn required_rules(command: &Command) -> u16 {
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
        | Command::SetRegister(_)
        | Command::ArchiveOrders(_)
        | Command::RestoreOrder(_)
        | Command::RewriteArchiveFile(_)
        | Command::EraseBuyer(_)
        | Command::Access(_) => 2,
        Command::Report(report) if needs_rules_2(&report.result) => 2,
        Command::Pay(pay) if *pay.params.options != PaymentOptions::default() => 2,
        Command::Purchase(purchase) if *purchase.params.options != PaymentOptions::default() => 2,
        Command::PutProduct(put)
            if (DAY + 1..=longest_hold(put.terms.payment)).contains(&put.terms.hold.0) =>
        {
            2
        }
        _ if command.attempt().is_some_and(|attempt| !attempt.reserve.metadata.is_empty()) => 2,
        _ => 1,
    }
}

pub(crate) fn needs_rules_2(result: &ProviderResult) -> bool {
    matches!(
        result,
        ProviderResult::StartedWithWindow(_)
            | ProviderResult::RequestFailed(_)
            | ProviderResult::TimedOut
            | ProviderResult::PartiallyCaptured(_)
            | ProviderResult::RefundReduced(..)
            | ProviderResult::Synced(_)
    )
}

fn to_change_stock(adjust: &AdjustStock) -> ChangeStock {
    let AdjustStock { id, product, delta, reason } = adjust.clone();
    ChangeStock {
        id,
        product,
        change: StockChange::Delta(delta),
        reason,
        expected_sold: None,
        if_revision: None,
    }
}

/// Returns the refund that a provider result refers to, if any.
pub(crate) fn refund_of(result: &ProviderResult) -> Option<RefundId> {
    match result {
        ProviderResult::RefundCreated(refund, _)
        | ProviderResult::RefundSucceeded(refund)
        | ProviderResult::RefundFailed(refund, _)
        | ProviderResult::RefundReduced(refund, _)
        | ProviderResult::RefundUnchanged(refund) => Some(*refund),
        _ => None,
    }
}
