//! Implements returns in the reference model that tests compare the engine with. A return puts some units of
//! an order back on sale without a refund.

use engine::command::ReturnUnits;
use engine::view::{CaptureStatus, ReturnView};
use engine::{CommandSuccess, ConflictingStatus, InvalidField, Refusal};

use super::model_shard::ModelShard;
use super::refusals::Refusals;

impl ModelShard {
    pub(crate) fn check_return(&self, command: &ReturnUnits, refusals: &mut Refusals) {
        let Some(order) = self.orders.get(&command.order) else { return refusals.add(Refusal::NotFound) };
        let returnable = order.kept_units();
        let is_invalid = command.quantity == 0 || command.quantity > returnable;
        refusals.add_if(is_invalid, Refusal::Invalid(InvalidField::ReturnQuantity { returnable }));
        let conflict = Refusal::Conflict(ConflictingStatus::CapturePending(self.order_status(command.order)));
        refusals.add_if(order.capture_status() == CaptureStatus::Pending, conflict);
    }

    pub(crate) fn return_units(&mut self, command: &ReturnUnits) -> CommandSuccess {
        let &ReturnUnits { id, order, quantity, .. } = command;
        self.order_mut(order).return_quantities.push(quantity);
        CommandSuccess::Returned(Box::new(ReturnView {
            id,
            other_product: Default::default(),
            quantity,
            created_at: self.now,
            order: self.order_view(order),
            extension: Default::default(),
        }))
    }
}
