//! Types for the peer calls that are not part of the Raft protocol. A subsystem declares its own with
//! [`call!`].

use std::any::Any;
use std::marker::PhantomData;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{ShardId, codec};
use futures_util::FutureExt;
use raft::peer::{CallKind, Error, PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::Instant;

/// The shard of a call that is about the node itself.
pub(crate) const ANY_SHARD: ShardId = ShardId(0);

/// Declares a call as `Name = number: Request => Response`. A released call never changes.
macro_rules! call {
    ($visibility:vis $name:ident = $number:literal: $request:ty => $response:ty) => {
        $visibility struct $name;

        impl $crate::base::peer_call::Call for $name {
            const KIND: raft::peer::CallKind = raft::peer::CallKind($number);
            type Request = $request;
            type Response = $response;
        }

        impl $crate::base::peer_call::TakenNumber<$number> for () {}
    };
}
pub(crate) use call;

/// Makes a second call with the same number a compile error.
pub trait TakenNumber<const NUMBER: u8> {}

/// Only the encoding is generic. All calls share the code that sends them and waits.
pub trait Call {
    const KIND: CallKind;
    /// `()` is sent as an empty body, which the handler does not decode.
    type Request: Encode + Decode<()> + 'static;
    type Response: Encode + Decode<()>;

    fn send<'a>(
        peers: &'a PeerPool,
        node: NodeId,
        shard: ShardId,
        request: &Self::Request,
        deadline: Instant,
    ) -> impl Future<Output = Result<Self::Response, Error>> + Send + use<'a, Self> {
        let response = peers.call(node, shard.0, Self::KIND, Self::body(request), deadline);
        response.map(move |response| Self::response(node, response))
    }

    /// Like [`Call::send`], for a [`PerVariant`] call.
    fn ask<T: Decode<()>>(
        peers: &PeerPool,
        node: NodeId,
        shard: ShardId,
        request: impl FnOnce(Reply<T>) -> Self::Request,
        deadline: Instant,
    ) -> impl Future<Output = Result<T, Error>> + Send {
        let response = peers.call(node, shard.0, Self::KIND, Self::body(&request(Reply::new())), deadline);
        response.map(move |response| decode_response(node, response))
    }

    fn body(request: &Self::Request) -> Bytes {
        if <dyn Any>::is::<()>(request) { Bytes::new() } else { codec::encode(request).into() }
    }

    fn response(node: NodeId, response: Result<Bytes, Error>) -> Result<Self::Response, Error> {
        decode_response(node, response)
    }

    fn request(body: &[u8]) -> Result<Self::Request, PeerRefusal> {
        codec::decode(body).map_err(PeerRefusal::failed)
    }

    fn respond(response: &Self::Response) -> Result<Bytes, PeerRefusal> {
        Reply::new().with(response)
    }
}

/// The response of a call whose request is an enum with a [`Reply`] in each variant.
#[derive(Encode, Decode)]
pub(crate) enum PerVariant {}

/// Declares the response to one variant of a request. It takes no bytes.
#[derive(Encode, Decode)]
pub struct Reply<T>(PhantomData<fn() -> T>);

impl<T> Reply<T> {
    pub(crate) fn new() -> Reply<T> {
        Reply(PhantomData)
    }
}

impl<T: Encode> Reply<T> {
    pub(crate) fn with(self, response: &T) -> Result<Bytes, PeerRefusal> {
        Ok(codec::encode(response).into())
    }
}

fn decode_response<T: Decode<()>>(node: NodeId, response: Result<Bytes, Error>) -> Result<T, Error> {
    codec::decode(&response?)
        .map_err(|error| Error::InvalidResponse { node, reason: error.to_string().into() })
}
