//! Tests the log lines and trace spans that nodes emit for requests.

mod buyer_client;
mod logs;
mod traces;
