//! Anti-bot challenges for suspicious clients: work that is cheap for one browser and expensive at scale.
//!
//! A challenge is a proof of work in the format of the ALTCHA v2 library, signed with a secret that all nodes
//! share. Challenges are stateless: the signature covers the request (route, buyer, product and idempotency
//! key) and the expiry time. Any node can therefore verify another node's challenge. A replayed solution can
//! only repeat the request that the challenge was issued for.
//!
//! An external CAPTCHA service ([`crate::backend_api::CaptchaVerifier`]) can replace the proof of work.

mod enforcer;
mod proof_of_work;
mod scope;
mod verified_tokens;

pub use enforcer::BotChallengeConfig;
pub(crate) use enforcer::{ChallengeEnforcer, SolutionSource};
pub(crate) use scope::ChallengeScope;
