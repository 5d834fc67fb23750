//! External CAPTCHA verification, such as Turnstile or hCaptcha.

use std::fmt;
use std::pin::Pin;

use uuid::Uuid;

/// Resolves to whether a token is valid, or to `None` if the service is unavailable or rejects the
/// verification request itself, for example because this node has the wrong secret.
pub type CaptchaVerdictFuture<'a> = Pin<Box<dyn Future<Output = Option<bool>> + Send + 'a>>;

/// A service that verifies the CAPTCHA tokens that it issued to browsers.
pub trait CaptchaVerifier: fmt::Debug + Send + Sync + 'static {
    /// Returns the public site key that the browser widget needs.
    fn site_key(&self) -> &str;

    /// Verifies `token`. The service accepts a token only once, but may repeat its result for the same
    /// `idempotency_key`. Every node derives the same key from a request and its token, so a client can retry
    /// the request on another node.
    fn verify<'a>(&'a self, token: &'a str, idempotency_key: Uuid) -> CaptchaVerdictFuture<'a>;
}
