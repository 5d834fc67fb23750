//! Sends and receives frames on a byte stream between two nodes. Covers the frame format, the opening
//! handshake (`hello`) and the limits on in-flight requests.

mod backlog;
mod budget;
mod frame;
mod hello;
mod packet_check;
mod read;
mod release_check;
mod send_queue;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests;
mod write;

pub(crate) use backlog::Backlog;
pub(crate) use budget::{BudgetPermit, InflightBudget};
pub use frame::FrameKind;
pub(crate) use frame::{Frame, FrameBody, FrameHeader, OutgoingFrame, body_bytes_max, body_size_bytes};
#[cfg(feature = "fuzzing")]
pub(crate) use hello::Hello;
#[cfg(feature = "fuzzing")]
pub(crate) use hello::HelloRejection;
pub(crate) use hello::{
    EstablishedConnection, HelloError, UnregisteredPeer, accept_hello, read_hello, send_hello,
    write_hello_frame, write_probe,
};
pub(crate) use packet_check::{check_full_packets, pong_body};
pub(crate) use read::{FrameReader, ReadError, ReadProgress};
pub use release_check::OutdatedPeer;
pub(crate) use release_check::check_release;
pub(crate) use send_queue::{Priority, SendQueue, new_send_queue};
pub(crate) use write::write_frames;
