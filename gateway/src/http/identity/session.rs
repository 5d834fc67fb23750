//! Browser sessions: a cookie that stands in for an API token, so that page scripts need not keep the token.
//!
//! The cookie is `EXPIRY.MAC`, where the MAC is keyed with the token and covers the cluster name and the
//! expiry. Signing in stores nothing, so every node that has the token accepts the cookie, even without a quorum.
//! Signing out revokes the cookie, and revoking or removing the token ends all of its sessions.
//!
//! A [staff token's](super::staff_token) cookie is `EXPIRY.MAC.PROOF`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::{HeaderMap, HeaderName, header};
use engine::UnixMillis;
use engine::operator::{CredentialHash, Revocation};
use ring::hmac;
use subtle::ConstantTimeEq;

use super::staff_token::{StaffTokens, session_proof};
use super::token::{ApiToken, credential_hash};
use crate::http::header::{Headers, Known};
use crate::http::time;

/// A header that must be `1` on every request that uses a session. Only a same-origin script can send it,
/// because the CORS policy never allows this header.
const SESSION_HEADER: HeaderName = HeaderName::from_static("flashsale-session");
const FETCH_SITE_HEADER: HeaderName = HeaderName::from_static("sec-fetch-site");
const COOKIE_PREFIX: &str = "flashsale_session_";
const LIFETIME_SECS: u64 = 12 * 60 * 60;

/// Issues and verifies the session cookies of a cluster's tokens.
#[derive(Clone, Default)]
pub(crate) struct SessionSigner {
    cluster_name: String,
    configured: Vec<Arc<ApiToken>>,
    pub(super) staff: StaffTokens,
    /// With the time at which each would have expired.
    revoked: Arc<Mutex<BTreeMap<CredentialHash, UnixMillis>>>,
}

#[derive(Clone, Copy)]
pub(crate) struct Session<'a> {
    pub(crate) token: &'a ApiToken,
    pub(crate) credential: CredentialHash,
    pub(crate) expires_at: UnixMillis,
}

/// A change to a cookie in the browser.
pub(crate) struct SetCookie {
    name: String,
    value: String,
    max_age_secs: u64,
}

impl SetCookie {
    pub(crate) fn header_value(&self, is_https: bool) -> String {
        let SetCookie { name, value, max_age_secs } = self;
        let secure = if is_https { "; Secure" } else { "" };
        format!("{name}={value}; Max-Age={max_age_secs}; Path=/v1; HttpOnly; SameSite=Strict{secure}")
    }
}

impl SessionSigner {
    pub(super) fn add_token(&mut self, token: Arc<ApiToken>) {
        self.configured.push(token);
    }

    fn tokens(&self) -> impl Iterator<Item = &ApiToken> {
        self.configured.iter().map(|token| &**token).chain(self.staff.iter())
    }

    pub(super) fn revoke(&self, revocations: &[Revocation]) {
        let mut revoked = self.revoked();
        let now = time::now();
        revoked.extend(revocations.iter().filter_map(|it| Some((it.credential, it.expires_at?))));
        revoked.retain(|_, expires_at| now < *expires_at);
    }

    fn revoked(&self) -> MutexGuard<'_, BTreeMap<CredentialHash, UnixMillis>> {
        self.revoked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_cluster_name(&mut self, name: &str) {
        name.clone_into(&mut self.cluster_name);
    }

    /// Starts a session for `token`. The caller must have verified `secret`. The returned
    /// cookies replace any session that the request has.
    pub(super) fn start<'a>(
        &self,
        token: &'a ApiToken,
        secret: &str,
        headers: &HeaderMap,
    ) -> (Session<'a>, Vec<SetCookie>) {
        let expires_at = UnixMillis(time::now().0 + LIFETIME_SECS * 1_000);
        let name = self.cookie_name(token);
        let mut value = self.cookie_value(&token.session_key, expires_at);
        if token.staff.is_some() {
            value = format!("{value}.{}", session_proof(secret));
        }
        let mut cookies = self.deletion_cookies(headers);
        cookies.retain(|cookie| cookie.name != name);
        let credential = credential_hash(&value);
        cookies.push(SetCookie { name, value, max_age_secs: LIFETIME_SECS });
        (Session { token, credential, expires_at }, cookies)
    }

    /// Returns one deleting `SetCookie` for each session cookie of this cluster that the request carries.
    pub(crate) fn deletion_cookies(&self, headers: &HeaderMap) -> Vec<SetCookie> {
        let sent = session_cookies(headers);
        let present =
            self.tokens().map(|token| self.cookie_name(token)).filter(|name| sent.contains_key(&**name));
        present.map(|name| SetCookie { name, value: String::new(), max_age_secs: 0 }).collect()
    }

    /// Returns the request's session if its cookie is authentic, unexpired and not revoked. Ignores the cookie if the
    /// request has an `Authorization` header or fails [`is_same_origin_script`].
    pub(crate) fn verify(&self, headers: &impl Headers) -> Option<Session<'_>> {
        headers.find(Known::Cookie).first?;
        self.authentic_sessions(headers.all()).find(|session| {
            time::now() < session.expires_at
                && session.token.revoked_at().is_none()
                && !self.revoked().contains_key(&session.credential)
        })
    }

    /// Like [`SessionSigner::verify`], but also returns a session that has ended.
    pub(super) fn find(&self, headers: &impl Headers) -> Option<Session<'_>> {
        headers.find(Known::Cookie).first?;
        self.verify(headers).or_else(|| self.authentic_sessions(headers.all()).next())
    }

    /// Returns whether a session that expires at this time, and has not yet, was signed out.
    pub(super) fn is_signed_out(&self, expires_at: UnixMillis) -> bool {
        self.revoked().values().any(|&time| time == expires_at)
    }

    fn authentic_sessions(&self, headers: &HeaderMap) -> impl Iterator<Item = Session<'_>> {
        let may_have_session = !headers.contains_key(header::AUTHORIZATION) && is_same_origin_script(headers);
        let sent = if may_have_session { session_cookies(headers) } else { BTreeMap::new() };
        let tokens = (!sent.is_empty()).then(|| self.tokens());
        tokens.into_iter().flatten().filter_map(move |token| {
            let value = *sent.get(&*self.cookie_name(token))?;
            let signed = match &token.staff {
                Some(staff) => {
                    value
                        .rsplit_once('.')
                        .filter(|(_, proof)| credential_hash(proof) == staff.session_proof)?
                        .0
                }
                None => value,
            };
            let expires_at = UnixMillis(signed.split_once('.')?.0.parse().ok()?);
            let is_authentic =
                self.cookie_value(&token.session_key, expires_at).as_bytes().ct_eq(signed.as_bytes());
            bool::from(is_authentic).then(|| Session {
                token,
                credential: credential_hash(value),
                expires_at,
            })
        })
    }

    /// Returns a cookie name derived from the cluster name and the token. Cookies ignore ports, so clusters
    /// on one host need different cookie names. Local development clusters all have the same cluster name, so
    /// only their tokens tell them apart.
    fn cookie_name(&self, token: &ApiToken) -> String {
        // There can be too many staff tokens to sign a name for each.
        let digits = match token.staff {
            Some(_) => hex::encode(&token.credential[..4]),
            None => self.sign(&token.session_key, "name"),
        };
        format!("{COOKIE_PREFIX}{}", &digits[..8])
    }

    fn cookie_value(&self, key: &hmac::Key, expires_at: UnixMillis) -> String {
        let expiry = expires_at.0.to_string();
        format!("{expiry}.{}", self.sign(key, &expiry))
    }

    fn sign(&self, key: &hmac::Key, subject: &str) -> String {
        hex::encode(hmac::sign(key, format!("flashsale session {subject} {}", self.cluster_name).as_bytes()))
    }
}

/// Returns whether the request comes from a same-origin script or from a client that is not a browser. This
/// is the defense against cross-site request forgery.
pub(crate) fn is_same_origin_script(headers: &HeaderMap) -> bool {
    headers.get(SESSION_HEADER).is_some_and(|value| value == "1")
        && headers.get(FETCH_SITE_HEADER).is_none_or(|site| site == "same-origin")
}

/// Returns the session cookies by name. It searches all `Cookie` headers, because HTTP/2 clients send
/// several. It splits them as bytes, because another application on the host may have set a cookie that is
/// not ASCII.
fn session_cookies(headers: &HeaderMap) -> BTreeMap<&str, &str> {
    let lines = headers.get_all(header::COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b';'));
    let cookies = pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='));
    // The first of a name has the most specific path, so it must win.
    cookies.filter(|(name, _)| name.starts_with(COOKIE_PREFIX)).rev().collect()
}
