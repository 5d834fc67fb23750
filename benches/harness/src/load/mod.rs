//! The load generator. All clients run on one thread and do minimal work, because they share the machine
//! with the servers.

mod buyers;
mod closed_loop;
mod jwt_issuer;
mod tls;
mod workload;

pub(crate) use buyers::{
    BuyerRequest, Connection, SHIPPING_METADATA, distribute_requests, send_at_fixed_rate,
};
pub(crate) use closed_loop::{HttpClients, sample_response};
pub(crate) use jwt_issuer::{JWT_AUDIENCE, JWT_ISSUER, TokenIssuer};
pub(crate) use tls::tls_connector;
use tokio::runtime::{Builder, Runtime};
pub(crate) use workload::{Credentials, RequestTemplate, Workload, next_id_number};

pub(crate) const RESERVATION_GRANTED_STATUS: u16 = 201;
pub(crate) const RESERVATION_REFUSED_STATUS: u16 = 409;

pub(crate) fn current_thread_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
