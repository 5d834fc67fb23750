//! Routes each command to its handler.

use super::{
    activate_rules, adjust_stock, cancel, change_group, change_status, checkout, confirm, consume, found,
    notice, pay, purchase, put_product, refund, release, report, reserve, transfer,
};
use crate::shard::step::{Effect, Step};
use crate::vocabulary::command::{Command, StatusChange};

/// Executes a command, or refuses it without effect.
pub(in crate::shard) fn run(step: &mut Step<'_>, command: &Command) -> Effect {
    match command {
        Command::Found(command) => found::run(step, command),
        Command::ActivateRules(command) => activate_rules::run(step, command),
        Command::PutProduct(command) => put_product::run(step, command),
        Command::PauseProduct(product) => change_status::run(step, product, StatusChange::Pause, None),
        Command::ResumeProduct(product) => change_status::run(step, product, StatusChange::Resume, None),
        Command::ArchiveProduct(product) => change_status::run(step, product, StatusChange::Archive, None),
        Command::AdjustStock(command) => adjust_stock::run(step, command),
        Command::Reserve(command) => reserve::run(step, command),
        Command::Cancel(command) => cancel::run(step, command),
        Command::Checkout(command) => checkout::run(step, command),
        Command::Confirm(command) => confirm::run(step, command),
        Command::Release(command) => release::run(step, command),
        Command::Refund(command) => refund::run(step, command),
        Command::Pay(command) => pay::run(step, command),
        Command::Purchase(command) => purchase::run(step, command),
        Command::Report(command) => report::run(step, command),
        Command::Notice(command) => notice::run(step, command),
        Command::PutLane(command) => put_product::run_lane(step, command),
        Command::SendUnits(transfer) => transfer::send(step, transfer),
        Command::ReceiveUnits(transfer) => transfer::receive(step, transfer),
        Command::SettleUnits(transfer) => transfer::settle(step, transfer),
        Command::Subscribe(consumer) => consume::subscribe(step, consumer),
        Command::Acknowledge(command) => consume::acknowledge(step, command),
        Command::Unsubscribe(consumer) => consume::unsubscribe(step, consumer),
        Command::SaveProduct(command) => put_product::save(step, command),
        Command::ChangeStatus(command) => {
            change_status::run(step, &command.product, command.change, Some(command.if_revision))
        }
        Command::ChangeGroup(command) => change_group::run(step, command),
        Command::ChangeStock(command) => adjust_stock::change(step, command),
    }
}
