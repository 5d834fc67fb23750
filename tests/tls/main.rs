//! Tests clusters that use TLS between nodes and HTTPS for clients.

mod cpu_cost;
mod sale;
