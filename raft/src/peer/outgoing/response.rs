//! Decodes responses and converts transport errors for openraft.

use bincode::Decode;
use openraft::RPCTypes;
use openraft::errors::{NetworkError, RPCError, Timeout, Unreachable};

use crate::peer::{Error, wire};
use crate::types::{NodeId, Types};

pub(super) fn decode_response<A: Decode<()>>(node: NodeId, body: &[u8]) -> Result<A, Error> {
    wire::decode(body).map_err(|error| Error::InvalidResponse { node, reason: error.to_string().into() })
}

/// Converts a transport error. openraft backs off after `Unreachable` and otherwise retries immediately.
pub(super) fn rpc_error(node: NodeId, target: NodeId, action: RPCTypes, error: &Error) -> RPCError<Types> {
    match error {
        Error::Timeout { after, .. } => {
            RPCError::Timeout(Timeout { action, id: node, target, timeout: *after })
        }
        Error::ConnectionLost { .. } => RPCError::Network(NetworkError::new(error)),
        _ => RPCError::Unreachable(Unreachable::new(error)),
    }
}
