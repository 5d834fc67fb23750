//! Cache of verified CAPTCHA tokens. The CAPTCHA service accepts a token only once, so a retried request is
//! checked against this cache instead.

use std::time::{Duration, Instant};

use governor::nanos::Nanos;
use uuid::Uuid;

use crate::http::expiry_table::{ExpiryTable, KeyHasher};

/// How long a verified token is remembered. Proof-of-work challenges, the alternative to CAPTCHAs, are valid
/// for the same time.
const TTL: Duration = Duration::from_mins(10);

/// Node-local set of the requests whose CAPTCHA token was verified recently.
pub(super) struct VerifiedTokens {
    expiries: ExpiryTable,
    hasher: KeyHasher,
    started_at: Instant,
}

impl Default for VerifiedTokens {
    fn default() -> VerifiedTokens {
        VerifiedTokens {
            expiries: ExpiryTable::default(),
            hasher: KeyHasher::default(),
            started_at: Instant::now(),
        }
    }
}

impl VerifiedTokens {
    /// Returns whether the request and token that `verification_id` identifies were verified recently.
    pub(super) fn contains(&self, verification_id: Uuid) -> bool {
        self.contains_at(self.started_at.elapsed(), verification_id)
    }

    pub(super) fn insert(&self, verification_id: Uuid) {
        self.insert_at(self.started_at.elapsed(), verification_id);
    }

    fn contains_at(&self, now: Duration, verification_id: Uuid) -> bool {
        self.expiries
            .get(self.hasher.hash_key(&verification_id))
            .is_some_and(|expiry| expiry > Nanos::from(now))
    }

    fn insert_at(&self, now: Duration, verification_id: Uuid) {
        self.expiries
            .update(self.hasher.hash_key(&verification_id), now.into(), |_| ((), Nanos::from(now + TTL)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_inserted_id_is_found_until_it_expires() {
        let (tokens, now) = (VerifiedTokens::default(), Duration::from_secs(5));
        let [verified, unverified] = [1, 2].map(Uuid::from_u128);
        tokens.insert_at(now, verified);
        assert!(tokens.contains_at(now, verified));
        assert!(!tokens.contains_at(now, unverified));
        assert!(!tokens.contains_at(now + TTL, verified));
    }
}
