//! Tests clusters that use TLS between nodes and HTTPS for clients.

mod cost;
mod sale;
