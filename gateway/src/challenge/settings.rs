//! Challenge configuration.

use std::sync::Arc;

use engine::ProductId;

use crate::limits::Rate;
use crate::port::CaptchaVerifier;

/// Rules for which attempts require a solved challenge.
#[derive(Clone, Debug, Default)]
pub struct ChallengeConfig {
    /// Attempt rate above which a buyer or client address is challenged.
    pub suspicious: Option<Rate>,
    /// Products that always require a challenge. A group name matches all products of the group.
    pub always: Vec<String>,
    /// External CAPTCHA service to use instead of the proof of work.
    pub verifier: Option<Arc<dyn CaptchaVerifier>>,
}

impl ChallengeConfig {
    /// Returns whether every attempt at `product` requires a challenge.
    pub(crate) fn is_always_required(&self, product: &ProductId) -> bool {
        self.always.iter().any(|name| **name == **product || name == product.group())
    }
}
