//! The model of returns, which put some units of an order back on sale without a refund.

use engine::command::ReturnUnits;
use engine::view::{CaptureStatus, ReturnView};
use engine::{ConflictState, Done, Field, Refusal};

use super::refusals::Refusals;
use super::shop::Shop;

impl Shop {
    pub(crate) fn check_return(&self, command: &ReturnUnits, refusals: &mut Refusals) {
        let Some(order) = self.orders.get(&command.order) else { return refusals.add(Refusal::NotFound) };
        let returnable = order.kept_units();
        let is_invalid = command.quantity == 0 || command.quantity > returnable;
        refusals.add_if(is_invalid, Refusal::Invalid(Field::ReturnQuantity { returnable }));
        let conflict = Refusal::Conflict(ConflictState::CapturePending(self.order_status(command.order)));
        refusals.add_if(order.capture() == CaptureStatus::Pending, conflict);
    }

    pub(crate) fn return_units(&mut self, command: &ReturnUnits) -> Done {
        let &ReturnUnits { id, order, quantity } = command;
        self.order_mut(order).returns.push(quantity);
        Done::Returned(Box::new(ReturnView {
            id,
            quantity,
            created_at: self.now,
            order: self.order_view(order),
        }))
    }
}
