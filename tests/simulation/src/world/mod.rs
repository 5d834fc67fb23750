//! The top level of the simulation: steps machines, network, clients and faults together, one millisecond at
//! a time.

mod final_checks;
mod nemesis;
mod plan;
#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod world;

pub(crate) use world::{RunReport, World};
