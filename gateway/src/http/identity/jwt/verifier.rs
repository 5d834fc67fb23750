//! JWT verification.

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use engine::{BuyerId, UnixMillis};

use super::cache::{TokenDigest, VerifiedTokenCache};
use super::claims::{ClaimsPolicy, IdentifyingClaims, VerifiedClaims};
use super::crypto;
use super::error::JwtError;
use super::fetch_schedule::FetchSchedule;
use super::header::Header;
use super::key_set::{KeySet, PUBLIC_KEY_ALGORITHMS};
use crate::http::limits::signature_line;

/// Number of distinct token headers that are remembered. An identity provider typically uses one header per
/// key and token type.
const KNOWN_HEADERS_MAX: usize = 12;
/// Unverified tokens may fill only this many slots, so that a forger cannot leave none for the provider's headers.
const UNVERIFIED_HEADERS_MAX: usize = 4;

/// Verifier of buyer JWTs. Clones are cheap and share their keys and cache.
#[derive(Clone)]
pub struct JwtVerifier(Arc<VerifierInner>);

struct VerifierInner {
    policy: ClaimsPolicy,
    key_state: RwLock<Arc<KeyState>>,
    /// `None` if the keys do not come from an identity provider.
    fetch_schedule: Option<FetchSchedule>,
}

/// A token that has passed every check, except perhaps that of its signature.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadToken {
    pub(crate) digest: TokenDigest,
    /// Whether the signature is known to be valid.
    pub(crate) is_verified: bool,
    /// When the claims were valid.
    pub(crate) read_at: UnixMillis,
}

/// A key set and the tokens verified with it. Replacing the keys also discards the cache.
struct KeyState {
    keys: KeySet,
    cache: VerifiedTokenCache,
    /// Encoded headers that name one of `keys`, each including the dot that follows it. A token that starts with one of
    /// them needs no fetch of new keys, and its header is not parsed again.
    known_headers: [OnceLock<(Box<[u8]>, Header)>; KNOWN_HEADERS_MAX],
}

impl JwtVerifier {
    /// Creates a verifier that accepts a token if it is signed with one of `keys` and satisfies `policy`.
    pub fn new(policy: ClaimsPolicy, keys: KeySet) -> JwtVerifier {
        JwtVerifier::build(policy, keys, None)
    }

    /// Like [`JwtVerifier::new`], for a verifier that gets more keys through
    /// [`JwtVerifier::run_key_fetch_loop`].
    pub fn with_fetched_keys(policy: ClaimsPolicy, keys: KeySet) -> JwtVerifier {
        JwtVerifier::build(policy, keys, Some(FetchSchedule::new()))
    }

    fn build(policy: ClaimsPolicy, keys: KeySet, fetch_schedule: Option<FetchSchedule>) -> JwtVerifier {
        crypto::install_provider();
        JwtVerifier(Arc::new(VerifierInner {
            policy,
            key_state: RwLock::new(KeyState::new(keys, VerifiedTokenCache::new())),
            fetch_schedule,
        }))
    }

    pub fn fetches_keys(&self) -> bool {
        self.0.fetch_schedule.is_some()
    }

    /// Calls `fetch` at once, every `interval`, after a failure and when a token has an unknown key. `fetch`
    /// passes new keys to [`JwtVerifier::replace_keys`] and returns whether it succeeded. Runs until dropped.
    /// Returns immediately if this verifier does not fetch keys.
    pub async fn run_key_fetch_loop(&self, interval: Duration, fetch: impl AsyncFnMut() -> bool) {
        if let Some(schedule) = &self.0.fetch_schedule {
            schedule.run(interval, fetch).await;
        }
    }

    /// Requests a fetch of the identity provider's keys if `token` may be signed with a new key. Returns a
    /// future that waits for the fetch. For a token with a known header, this costs only a few comparisons.
    pub(crate) fn fetch_missing_key(&self, token: &[u8]) -> Option<impl Future<Output = ()> + Send + use<>> {
        let schedule = self.0.fetch_schedule.as_ref()?;
        let state = self.0.key_state.read().unwrap_or_else(PoisonError::into_inner);
        if state.has_known_header(token) || !state.lacks_public_key(&Header::of_token(token).ok()?) {
            return None;
        }
        schedule.request_fetch()
    }

    /// Returns whether [`JwtVerifier::verify`] would find `token` in its cache.
    pub(crate) fn is_cached(&self, token: &[u8]) -> bool {
        let state = self.0.key_state.read().unwrap_or_else(PoisonError::into_inner);
        state.cache.contains(state.cache.digest(token))
    }

    #[cfg(test)]
    pub(super) fn has_known_header(&self, token: &[u8]) -> bool {
        self.0.key_state.read().unwrap_or_else(PoisonError::into_inner).has_known_header(token)
    }

    /// Replaces all keys and clears the cache.
    pub fn replace_keys(&self, keys: KeySet) {
        let mut state = self.0.key_state.write().unwrap_or_else(PoisonError::into_inner);
        *state = KeyState::new(keys, state.cache.emptied());
    }

    #[inline]
    pub(crate) fn defers_signatures(&self) -> bool {
        self.0.policy.defers_signatures
    }

    #[inline]
    pub(crate) fn uses_email(&self) -> bool {
        self.0.policy.uses_email
    }

    /// Returns the `sub` of `token` and the id of its verified address, without checking anything.
    pub(crate) fn ids(token: &[u8]) -> Option<(BuyerId, Option<BuyerId>)> {
        let claims = IdentifyingClaims::of_token(token)?;
        Some((claims.subject().ok()?, claims.verified_email()))
    }

    /// Makes all checks of [`JwtVerifier::verify`] except that of the signature, and returns the buyer whom the token
    /// names. If the result is `None`, only `verify` can tell whether and why the token is invalid.
    pub(crate) fn read(&self, token: &[u8], now: UnixMillis) -> Option<(BuyerId, ReadToken)> {
        let policy = &self.0.policy;
        let buyer = policy.read_unsigned(token)?.validate_at(now, policy.leeway).ok()?;

        let state = self.0.key_state.read().unwrap_or_else(PoisonError::into_inner);
        if !state.has_known_header(token) {
            let header = Header::of_token(token).ok().filter(|it| !it.has_other_purpose)?;
            state.keys.candidate_keys(&header).ok()?;
            state.remember_header(token, &header, UNVERIFIED_HEADERS_MAX);
        }

        let digest = state.cache.digest(token);
        Some((buyer, ReadToken { digest, is_verified: state.cache.contains(digest), read_at: now }))
    }

    /// Verifies `token` at `now` and returns its buyer.
    ///
    /// A cached token costs a hash and a scan of its claims. Any other token costs a signature check. The cache matters because
    /// most requests of a sale are refused as sold out, and an ES256 check costs more than all the other work
    /// of such a request.
    ///
    /// # Errors
    /// Returns a [`JwtError`] whose message is suitable for the client.
    pub fn verify(&self, token: &[u8], now: UnixMillis) -> Result<BuyerId, JwtError> {
        let state = Arc::clone(&self.0.key_state.read().unwrap_or_else(PoisonError::into_inner));
        let digest = state.cache.digest(token);
        let claims = match state.cache.contains(digest).then(|| IdentifyingClaims::of_token(token)).flatten()
        {
            Some(claims) => claims.check(self.uses_email())?,
            None => {
                let header = match state.known_header(token) {
                    Some(header) => Cow::Borrowed(header),
                    None => Cow::Owned(Header::of_token(token)?),
                };
                let are_keys_outdated =
                    self.0.fetch_schedule.as_ref().is_some_and(|schedule| !schedule.has_current_keys());
                if are_keys_outdated && state.lacks_public_key(&header) {
                    return Err(JwtError::KeysUnavailable);
                }
                signature_line::count_check();
                let claims = state.verify(token, &header, &self.0.policy)?;
                state.remember_header(token, &header, KNOWN_HEADERS_MAX);
                state.cache.insert(digest, claims.expires_at, now);
                claims
            }
        };
        claims.validate_at(now, self.0.policy.leeway)
    }
}

impl KeyState {
    fn new(keys: KeySet, cache: VerifiedTokenCache) -> Arc<KeyState> {
        Arc::new(KeyState { keys, cache, known_headers: Default::default() })
    }

    fn lacks_public_key(&self, header: &Header) -> bool {
        PUBLIC_KEY_ALGORITHMS.contains(&header.alg) && self.keys.candidate_keys(header).is_err()
    }

    fn has_known_header(&self, token: &[u8]) -> bool {
        self.known_header(token).is_some()
    }

    fn known_header(&self, token: &[u8]) -> Option<&Header> {
        let mut known = self.known_headers.iter().map_while(OnceLock::get);
        known.find(|(encoded, _)| token.starts_with(encoded)).map(|(_, header)| header)
    }

    /// Stores the header of `token` in the first free one of `slot_count` slots, unless an earlier slot has it.
    fn remember_header(&self, token: &[u8], header: &Header, slot_count: usize) {
        let encoded = token.split_inclusive(|&byte| byte == b'.').next().unwrap_or(token);
        for slot in &self.known_headers[..slot_count] {
            if *slot.get_or_init(|| (encoded.into(), header.clone())).0 == *encoded {
                break;
            }
        }
    }

    fn verify(
        &self,
        token: &[u8],
        header: &Header,
        policy: &ClaimsPolicy,
    ) -> Result<VerifiedClaims, JwtError> {
        let parts = str::from_utf8(token).ok().and_then(|token| token.rsplit_once('.'));
        let (signed, signature) = parts.ok_or(JwtError::Malformed)?;

        for key in self.keys.candidate_keys(header)? {
            let result =
                jsonwebtoken::crypto::verify(signature, signed.as_bytes(), &key.decoding_key, header.alg);
            if result.map_err(|_| JwtError::Malformed)? {
                let claims = policy.verify_claims(token)?;
                return if header.has_other_purpose { Err(JwtError::OtherPurpose) } else { Ok(claims) };
            }
        }
        Err(JwtError::InvalidSignature)
    }
}

/// Omits the keys.
impl fmt::Debug for JwtVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JwtVerifier").field("policy", &self.0.policy).finish_non_exhaustive()
    }
}
