//! Tests the log lines and trace spans that nodes emit for requests.

mod buyer;
mod logs;
mod traces;
