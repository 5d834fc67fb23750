//! The request that an anti-bot challenge is bound to: a request to reserve units, to change a reservation's
//! quantity, or to join a queue, waitlist or lottery.

use engine::{BuyerId, ProductId};
use sha2::{Digest, Sha256};
use uuid::{Builder, Uuid};

use crate::idempotency::IdempotencyKey;

/// Identifies a reservation request and its retries. A solution is valid only within its scope.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChallengeScope<'a> {
    /// The request's route. It is included because idempotency keys are scoped by route.
    pub(crate) route: &'static str,
    pub(crate) buyer: &'a BuyerId,
    /// The product's id or, for a request to join a queue, the id of the queue's product group.
    pub(crate) product: &'a ProductId,
    pub(crate) key: &'a IdempotencyKey,
}

impl ChallengeScope<'_> {
    /// Returns an id for this scope that is the same on every node.
    pub(super) fn id(self) -> Uuid {
        self.id_with_token(b"")
    }

    /// Returns an id for the combination of this scope and a CAPTCHA token.
    pub(super) fn id_with_token(self, token: &[u8]) -> Uuid {
        let parts: [&str; 4] = [self.route, self.buyer, self.product, self.key.as_str()];
        // No part can contain a newline, so the encoding is unambiguous.
        let digest =
            parts.iter().fold(Sha256::new(), |digest, part| digest.chain_update(part).chain_update("\n"));
        let digest: [u8; 32] = digest.chain_update(token).finalize().into();
        let prefix = digest.first_chunk().expect("a digest has 32 bytes");
        Builder::from_random_bytes(*prefix).into_uuid()
    }
}
