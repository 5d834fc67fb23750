//! Sign-in by email. One shard keeps every pending sign-in, so that its limits hold for the whole cluster.

use bincode::{Decode, Encode};

use super::id::{ShardId, SignInId};
use super::text::{BuyerId, EmailAddress, GroupId, SignInSecret};
use super::time::UnixMillis;

pub const SIGN_IN_SHARD: ShardId = ShardId(0);

/// Variant order is persisted: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SignInCommand {
    Start {
        request: SignInRequest,
        /// The most sign-ins that may be pending.
        pending_max: u32,
        /// The most that may wait for their mail.
        unmailed_max: u32,
    },
    Verify {
        id: SignInId,
        /// The mail's code, or the secret in its link.
        secret: SignInSecret,
        /// Identifies the request. Its retries succeed although it has used the sign-in.
        request: u64,
    },
    /// Records that these sign-ins need no more mail.
    Mailed(Vec<SignInId>),
    /// Ends every pending sign-in, and invalidates the tokens issued so far.
    RevokeAll,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignInRequest {
    pub id: SignInId,
    pub buyer: BuyerId,
    /// The address as the buyer typed it.
    pub address: EmailAddress,
    /// The sale that the mail links to.
    pub group: Option<GroupId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SignInOutcome {
    Started {
        expires_at: UnixMillis,
    },
    Verified {
        buyer: BuyerId,
        at: UnixMillis,
    },
    /// The guess was counted.
    WrongCode {
        guesses_left: u8,
    },
    /// Tokens issued until this time are invalid.
    Revoked {
        until: UnixMillis,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SignInConflict {
    /// The address has its most pending sign-ins. The first of them expires at this time.
    AddressLimit(UnixMillis),
    /// The cluster has its most pending or unmailed sign-ins.
    TotalLimit,
    /// No more codes are accepted. The link still works.
    TooManyGuesses,
}

/// The content of a sign-in's mail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignInMail {
    pub request: SignInRequest,
    pub code: SignInSecret,
    pub link_secret: SignInSecret,
    pub expires_at: UnixMillis,
}
