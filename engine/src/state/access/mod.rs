//! Queues, waitlists, draws, gates and access codes: the records that decide who may reserve.

pub(crate) mod access_codes;
pub(crate) mod access_list;
pub(crate) mod access_store;
pub(crate) mod admitted_filter;
pub(crate) mod gate_visitors;
pub(crate) mod waiting_buyers;
