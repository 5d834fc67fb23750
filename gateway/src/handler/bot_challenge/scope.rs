//! Binds an anti-bot challenge to one request. The request may reserve units, change a reservation's
//! quantity, or join a queue, waitlist or draw.

use engine::{BuyerId, ProductId};
use sha2::{Digest, Sha256};
use uuid::{Builder, Uuid};

use crate::http::idempotency::IdempotencyKey;

/// Identifies a request and its retries. The solution to a challenge is valid only for that request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChallengeScope<'a> {
    /// Included because one idempotency key can name different requests on different routes.
    pub(crate) route: &'static str,
    pub(crate) buyer: &'a BuyerId,
    /// A queue covers a whole product group, so a request to join a queue uses the group's id.
    pub(crate) product_or_group: &'a ProductId,
    pub(crate) idempotency_key: &'a IdempotencyKey,
}

impl ChallengeScope<'_> {
    /// Returns an id for this scope that is the same on every node.
    pub(super) fn id(self) -> Uuid {
        self.id_with_captcha_token(b"")
    }

    /// Returns an id for the combination of this scope and a CAPTCHA token.
    pub(super) fn id_with_captcha_token(self, token: &[u8]) -> Uuid {
        let parts: [&str; 4] = [self.route, self.buyer, self.product_or_group, self.idempotency_key.as_str()];
        // No part can contain a newline, so the encoding is unambiguous.
        let digest =
            parts.iter().fold(Sha256::new(), |digest, part| digest.chain_update(part).chain_update("\n"));
        let digest: [u8; 32] = digest.chain_update(token).finalize().into();
        let prefix = digest.first_chunk().expect("a digest has 32 bytes");
        Builder::from_random_bytes(*prefix).into_uuid()
    }
}
