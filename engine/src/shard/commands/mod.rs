//! The handlers of a shard's commands. A handler changes the state only after all its checks pass. The checks
//! run in a fixed order, which decides the error that a client sees when several apply.

mod abandon_checkout;
mod abandon_payment;
mod adjust_stock;
mod archive_orders;
pub(super) mod cancel;
mod cancel_free_order;
mod cart_checks;
mod cart_edit;
mod change_product_group;
pub(super) mod change_status;
mod checkout;
pub(super) mod claims;
mod clear_order;
mod confirm;
mod create_sale;
mod dispatch;
mod edit_order;
mod edit_reservation;
pub(super) mod erase_buyer;
mod event_consumers;
mod init_shard;
mod lane_transfer;
pub(super) mod order;
mod pay;
mod product_edit;
mod provider_event;
mod purchase;
mod put_product;
pub(super) mod refund;
mod report_payment_task;
mod request_withdrawal;
mod resend_confirmation;
pub(super) mod reservation_checks;
pub(super) mod reserve;
mod return_units;
mod set_cas_value;
pub(super) mod stock_lanes;
mod sync_order_payment;
pub(super) mod upgrade_state_machine;

pub(super) use dispatch::run;
