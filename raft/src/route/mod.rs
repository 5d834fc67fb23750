//! Routes requests from any node to the leader of their shard.

mod forward;
mod lapse;
mod router;
mod standing;

pub use forward::{Forward, ForwardReply, Forwarder};
pub use lapse::Lapses;
pub use router::{Route, Router};
pub use standing::Standings;
