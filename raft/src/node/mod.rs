//! A cluster node: storage, peer connections and one replica of every shard.

mod about;
mod agreement;
mod backup;
mod comparing;
mod config;
mod error;
mod found;
mod gauges;
mod ground;
mod handler;
mod keys;
mod leadership;
mod look;
mod recounts;
mod replace;
mod replica;
mod report;
mod room;
mod roster;
mod routes;
mod rules;
mod shortfall;
mod start;
mod succession;
mod survey;
mod swap;

#[cfg(test)]
pub(crate) use about::AboutShard;
pub use about::Census;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use about::{About, AboutRequest};
pub use backup::NoSnapshot;
pub use config::{Config, Timing};
pub use error::Error;
pub use ground::Ground;
pub use leadership::GroupStanding;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use recounts::PageRequest;
#[cfg(test)]
pub(crate) use recounts::Rest;
pub use replace::{Irreplaceable, Progress, Replacement};
pub use report::{Audited, Report};
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use report::{ReportRequest, Reported};
pub use start::Node;
#[cfg(test)]
pub(crate) use swap::Past;
pub use swap::Stage;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use swap::SwapRequest;
