//! The payment provider simulator, run in this thread under virtual time, and the network link to it.

mod config;
mod fault_script;
mod link;
mod plan;
mod provider;
mod transport;

pub(crate) use link::ProviderLinkConditions;
pub(crate) use plan::PaymentProviderPlan;
pub(crate) use provider::SimPaymentProvider;
