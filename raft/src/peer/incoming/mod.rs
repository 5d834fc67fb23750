//! Accepts connections from peers and serves their requests.

mod append_queue;
mod call_responder;
mod dispatch;
mod handler;
mod pending_handshakes;
mod receive_snapshot;
mod requests;
mod responder;
mod server;
mod session;

pub use call_responder::CallResponder;
pub use handler::Handler;
pub use requests::IncomingCall;
pub use server::{Server, ServerHandle};
