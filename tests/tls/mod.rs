//! Tests clusters that use TLS between nodes and HTTPS for clients.

mod sale_with_ca_rotation;
