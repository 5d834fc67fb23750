//! The handlers of a shard's commands. A handler changes the state only after all its checks pass. The checks
//! run in a fixed order, which decides the error that a client sees when several apply.

pub(super) mod abandon_checkout;
pub(super) mod abandon_payment;
pub(super) mod adjust_stock;
pub(super) mod archive_orders;
pub(super) mod cancel;
pub(super) mod cancel_free_order;
mod cart_edit;
pub(super) mod change_product_group;
pub(super) mod change_status;
pub(super) mod checkout;
pub(super) mod clear_order;
pub(super) mod confirm;
pub(super) mod create_sale;
pub(super) mod edit_order;
pub(super) mod edit_reservation;
pub(super) mod erase_buyer;
pub(super) mod event_consumers;
pub(super) mod exchange_units;
pub(super) mod init_shard;
pub(super) mod lane_transfer;
pub(super) mod pay;
mod product_edit;
pub(super) mod provider_event;
pub(super) mod purchase;
pub(super) mod put_product;
pub(super) mod report_payment_task;
pub(super) mod request_withdrawal;
pub(super) mod resend_confirmation;
pub(super) mod reserve;
pub(super) mod return_units;
pub(super) mod set_cas_value;
pub(super) mod stock_lanes;
pub(super) mod sync_order_payment;
pub(super) mod upgrade_state_machine;
