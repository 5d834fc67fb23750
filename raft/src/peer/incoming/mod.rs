//! Accepts connections from peers and serves their requests.

mod answer;
mod append_lane;
mod dispatch;
mod handler;
mod newcomers;
mod receive_snapshot;
mod reply;
mod requests;
mod server;
mod session;

pub use answer::Answer;
pub use handler::Handler;
pub use requests::Called;
pub use server::{Server, ServerHandle};
