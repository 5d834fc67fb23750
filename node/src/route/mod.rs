//! Routes requests from any node to the leader of their shard.

mod attempts;
mod forward;
mod leader_cache;
mod parkable;
mod pause_detector;
pub mod refusals;
mod router;
mod send;
mod stock_lane_redirect;

pub use attempts::AttemptOptions;
pub(crate) use forward::ForwardCall;
pub use forward::{ForwardRequest, ForwardResponse, Forwarder};
pub use leader_cache::{LeaderCache, LeaderInfoCall};
pub use pause_detector::PauseDetector;
pub use router::ShardRouter;
pub use send::ShardRoute;
