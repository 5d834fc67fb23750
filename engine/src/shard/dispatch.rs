//! Routes each command to its handler.

use super::commands::{
    abandon_checkout, abandon_payment, adjust_stock, archive_orders, cancel, cancel_free_order,
    change_product_group, change_status, checkout, clear_order, confirm, create_sale, edit_order,
    edit_reservation, erase_buyer, event_consumers, exchange_units, init_shard, lane_transfer, pay,
    provider_event, purchase, put_product, report_payment_task, request_withdrawal, resend_confirmation,
    reserve, return_units, set_cas_value, stock_lanes, sync_order_payment, upgrade_state_machine,
};
use super::context::{ApplyContext, HandlerResult};
use super::shared::refund;
use super::{
    access, access_codes, accounts, cancellation, operators, quotas, recovery, reports, sale_settings,
    sign_in, storefront,
};
use crate::types::OrderId;
use crate::types::command::{Command, StatusChange};

/// Executes or refuses a command. A refusal changes nothing, with one exception: a product whose stock
/// counters are found to be inconsistent is frozen.
pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Command) -> HandlerResult {
    match command {
        Command::InitShard(command) => init_shard::run(ctx, command),
        Command::UpgradeStateMachine(command) => upgrade_state_machine::run(ctx, command),
        Command::PutProduct(command) => put_product::run(ctx, command),
        Command::PauseProduct(product) => change_status::run(ctx, product, StatusChange::Pause, None),
        Command::ResumeProduct(product) => change_status::run(ctx, product, StatusChange::Resume, None),
        Command::ArchiveProduct(product) => change_status::run(ctx, product, StatusChange::Archive, None),
        Command::AdjustStock(command) => adjust_stock::run(ctx, command),
        Command::Reserve(command) => reserve::run(ctx, command),
        Command::Cancel(command) => cancel::run(ctx, command),
        Command::Checkout(command) => checkout::run(ctx, command),
        Command::Confirm(command) => confirm::run(ctx, command),
        Command::AbandonCheckout(command) => abandon_checkout::run(ctx, command),
        Command::Refund(command) => change_refunds(ctx, command.order, |ctx| refund::run(ctx, command)),
        Command::Pay(command) => pay::run(ctx, command),
        Command::Purchase(command) => purchase::run(ctx, command),
        Command::ReportTask(command) => report_payment_task::run(ctx, command),
        Command::ProviderEvent(command) => provider_event::run(ctx, command),
        Command::SyncLane(command) => stock_lanes::sync_terms(ctx, command),
        Command::ReportLanes(product, reports) => stock_lanes::record_usage_reports(ctx, product, reports),
        Command::SendUnits(transfer) => lane_transfer::send(ctx, transfer),
        Command::ReceiveUnits(transfer) => lane_transfer::receive(ctx, transfer),
        Command::SettleUnits(transfer) => lane_transfer::settle(ctx, transfer),
        Command::Subscribe(consumer) => event_consumers::subscribe(ctx, consumer),
        Command::AcknowledgeEvents(command) => event_consumers::acknowledge(ctx, command),
        Command::Unsubscribe(consumer) => event_consumers::unsubscribe(ctx, consumer),
        Command::SaveProduct(command) => put_product::save(ctx, command),
        Command::ChangeStatus(command) => {
            change_status::run(ctx, &command.product, command.change, Some(command.if_revision))
        }
        Command::ChangeGroup(command) => change_product_group::run(ctx, command),
        Command::ChangeStock(command) => adjust_stock::change_stock(ctx, command),
        Command::EditReservation(command) => edit_reservation::run(ctx, command),
        Command::AbandonPayment(command) => abandon_payment::run(ctx, command),
        Command::ReturnUnits(command) => return_units::run(ctx, command),
        Command::AbandonRefund(order, id) => {
            change_refunds(ctx, *order, |ctx| refund::abandon(ctx, *order, *id))
        }
        Command::SyncOrder(order) => sync_order_payment::on_operator_request(ctx, *order),
        Command::PaymentChanged(command) => sync_order_payment::on_provider_event(ctx, command),
        Command::AdvanceProviderCursor(account, cursor) => {
            sync_order_payment::advance_provider_cursor(ctx, account, *cursor)
        }
        Command::ReplayEvents(command) => event_consumers::replay(ctx, command),
        Command::ArchiveOrders(command) => archive_orders::archive_orders(ctx, command),
        Command::RestoreOrder(command) => archive_orders::restore_order(ctx, command),
        Command::RewriteArchiveFile(file) => archive_orders::rewrite_file(ctx, *file),
        Command::EraseBuyer(buyer) => erase_buyer::run(ctx, buyer, false),
        Command::Access(command) => access::run_command(ctx, command),
        Command::SetCasRegister(cas_value) => set_cas_value::run(ctx, cas_value),
        Command::ResumeShard => recovery::resume(ctx),
        Command::RecordLoss(command) => recovery::record_loss(ctx, *command),
        Command::SetSale(command) => sale_settings::set(ctx, command),
        Command::CreateSale(command) => create_sale::run(ctx, command),
        Command::RequestWithdrawal(order, buyer) => request_withdrawal::run(ctx, *order, buyer.as_ref()),
        Command::SignIn(command) => sign_in::run(ctx, command),
        Command::LinkAccount(account) => accounts::link(ctx, account),
        Command::SetQuota(command) => quotas::set(ctx, command),
        Command::Code(command) => access_codes::run(ctx, command),
        Command::EditOrder(order, patch) => edit_order::run(ctx, *order, patch),
        Command::CancelFreeOrder(command) => cancel_free_order::run(ctx, command),
        Command::CancelSale(group) => cancellation::cancel_sale(ctx, group),
        Command::ForceEraseBuyer(buyer) => erase_buyer::run(ctx, buyer, true),
        Command::Recorded(recorded) => operators::run_recorded(ctx, recorded, run),
        Command::RecordActivity(activity) => operators::record_activity(ctx, activity),
        Command::Revoke(credential, expires_at) => operators::revoke(ctx, *credential, *expires_at),
        Command::CountRefusals(counts) => reports::count_refusals(ctx, counts),
        Command::ResendConfirmation(order) => resend_confirmation::run(ctx, *order),
        Command::SetOrderNote(order, note) => edit_order::set_note(ctx, *order, note.as_ref()),
        Command::ExchangeUnits(command) => exchange_units::run(ctx, command),
        Command::ClearOrder(order, reason) => clear_order::run(ctx, *order, *reason),
        Command::CreateToken(token) => operators::create_token(ctx, token),
        Command::Storefront(command) => storefront::run(ctx, command),
    }
}

fn change_refunds(
    ctx: &mut ApplyContext<'_>,
    order: OrderId,
    handler: impl FnOnce(&mut ApplyContext<'_>) -> HandlerResult,
) -> HandlerResult {
    match ctx.shard.orders.find(order) {
        Some(slot) => ctx.announcing_marks(slot, handler),
        None => handler(ctx),
    }
}
