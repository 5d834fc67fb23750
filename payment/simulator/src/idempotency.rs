//! Idempotency keys: stored responses and the handling of duplicate requests.
//!
//! Once a request starts executing, its response is stored whatever the outcome, so declines and 500s are
//! replayed like successes. Validation failures, 401s, 429s and conflicts are not stored, because nothing was
//! executed.

use std::collections::{HashMap, HashSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::object::{ApiError, ErrorType};

/// How long a key is retained.
const RETENTION_MS: i64 = 24 * 60 * 60 * 1_000;
/// Maximum key length in characters.
pub(crate) const KEY_LENGTH_MAX: usize = 255;

/// The record of an idempotency key: the request that first used it, and that request's response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredResponse {
    pub(crate) key: String,
    pub(crate) path: String,
    /// Digest of the request parameters.
    pub(crate) digest: String,
    pub(crate) status: u16,
    pub(crate) body: String,
    /// The value of the `Stripe-Should-Retry` response header, if it was sent.
    pub(crate) should_retry: Option<bool>,
    /// Id of the request that was executed.
    pub(crate) request: String,
    /// When the request was executed, in milliseconds on the simulator's clock.
    pub(crate) at: i64,
}

/// The idempotency keys of one account.
#[derive(Debug, Default)]
pub(crate) struct IdempotencyKeys {
    stored_responses: HashMap<String, StoredResponse>,
    in_flight: HashSet<String>,
    expiry_queue: VecDeque<(i64, String)>,
}

impl IdempotencyKeys {
    /// Returns the response to replay for `key`, or marks a new key as in flight and returns `None`. Fails if
    /// the key is already in flight, or was used with another path or other parameters.
    pub(crate) fn acquire(
        &mut self,
        key: &str,
        path: &str,
        params_digest: &str,
        now_ms: i64,
    ) -> Result<Option<StoredResponse>, ApiError> {
        self.remove_expired(now_ms);
        if let Some(record) = self.stored_responses.get(key) {
            if record.path != path {
                return Err(mismatch_error(format!(
                    "Keys for idempotent requests can only be used for the same endpoint they were first used for \
                     ('{path}' vs '{}'). Try using a key other than '{key}' if you meant to execute a different \
                     request.",
                    record.path
                )));
            }
            if record.digest != params_digest {
                return Err(mismatch_error(format!(
                    "Keys for idempotent requests can only be used with the same parameters they were first used \
                     with. Try using a key other than '{key}' if you meant to execute a different request."
                )));
            }
            return Ok(Some(record.clone()));
        }
        if !self.in_flight.insert(key.to_owned()) {
            return Err(key_in_use_error(key));
        }
        Ok(None)
    }

    pub(crate) fn release(&mut self, key: &str) {
        self.in_flight.remove(key);
    }

    /// Stores a response, replacing any expired record for the same key.
    pub(crate) fn insert(&mut self, record: StoredResponse) {
        self.expiry_queue.push_back((record.at, record.key.clone()));
        self.stored_responses.insert(record.key.clone(), record);
    }

    /// Returns all records, oldest first.
    pub(crate) fn stored_responses(&self) -> impl Iterator<Item = &StoredResponse> {
        self.expiry_queue.iter().filter_map(|(stored_at, key)| {
            self.stored_responses.get(key).filter(|record| record.at == *stored_at)
        })
    }

    fn remove_expired(&mut self, now_ms: i64) {
        while let Some((stored_at, key)) = self.expiry_queue.front() {
            if now_ms - stored_at < RETENTION_MS {
                return;
            }
            if self.stored_responses.get(key).is_some_and(|record| record.at == *stored_at) {
                self.stored_responses.remove(key);
            }
            self.expiry_queue.pop_front();
        }
    }
}

pub(crate) fn key_in_use_error(key: &str) -> ApiError {
    ApiError::new(
        409,
        ErrorType::InvalidRequest,
        format!(
            "There is currently another in-progress request using this Idempotent Key (that probably means you \
             submitted twice, and the other request is still going through): {key}. Please try again later."
        ),
    )
    .with_code("idempotency_key_in_use")
}

fn mismatch_error(message: String) -> ApiError {
    ApiError::new(400, ErrorType::Idempotency, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored_response(key: &str, stored_at: i64) -> StoredResponse {
        StoredResponse {
            key: key.into(),
            path: "/v1/refunds".into(),
            digest: "d".into(),
            status: 200,
            body: "{}".into(),
            should_retry: None,
            request: "req_1".into(),
            at: stored_at,
        }
    }

    #[test]
    fn reused_key_replays_only_a_finished_identical_request() {
        let mut keys = IdempotencyKeys::default();
        assert!(matches!(keys.acquire("k", "/v1/refunds", "d", 0), Ok(None)));
        let duplicate = keys.acquire("k", "/v1/refunds", "d", 0).expect_err("key is in flight");
        assert_eq!((duplicate.status, duplicate.code.as_deref()), (409, Some("idempotency_key_in_use")));
        keys.insert(stored_response("k", 0));
        keys.release("k");
        assert!(matches!(keys.acquire("k", "/v1/refunds", "d", 1), Ok(Some(_))));
        for (path, digest) in [("/v1/refunds", "other"), ("/v1/other", "d")] {
            let mismatch =
                keys.acquire("k", path, digest, 1).expect_err("key was used for a different request");
            assert_eq!((mismatch.status, mismatch.kind), (400, ErrorType::Idempotency));
        }
    }

    #[test]
    fn key_expires_after_retention() {
        let mut keys = IdempotencyKeys::default();
        keys.insert(stored_response("k", 0));
        assert!(matches!(keys.acquire("k", "/v1/refunds", "d", RETENTION_MS - 1), Ok(Some(_))));
        assert!(matches!(keys.acquire("k", "/v1/refunds", "other", RETENTION_MS), Ok(None)));
        keys.insert(stored_response("k", RETENTION_MS));
        assert_eq!(keys.stored_responses().count(), 1);
    }
}
