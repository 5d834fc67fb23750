//! Simulated machines. Each has a disk that outlives its processes, a wall clock, and at most one node
//! process.

mod client_network;
mod liveness;
mod node_environment;
mod process;
mod sim_machine;

pub(crate) use client_network::{ClientLink, ClientNetwork, ClientRequest, ClientResult};
pub(crate) use liveness::{CrashPoint, LiveProcesses, ProcessLiveness};
pub(crate) use node_environment::MachineTiming;
pub(crate) use process::{NodeState, SimProcess};
pub(crate) use sim_machine::{CrashKind, MachineEnv, SimMachine};
