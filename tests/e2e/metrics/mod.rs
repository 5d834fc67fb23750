//! Tests the metrics of real node processes.

mod exposition;
mod reference;
mod sale;
