//! Accepts connections from peers and serves their requests.

mod append_queue;
mod handler;
mod pending_handshakes;
mod receive_snapshot;
mod requests;
mod responder;
mod server;
mod session;

pub use handler::{IncomingCall, PeerRequestHandler};
pub use responder::CallResponder;
pub use server::PeerServer;
