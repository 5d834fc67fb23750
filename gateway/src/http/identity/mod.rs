//! Authentication and authorization: API tokens, roles and buyer identity.

mod caller;
mod credential;
mod email_address;
pub mod jwt;
mod session;
mod sign_in_token;
mod staff_token;
mod token;

pub use api_model::Role;
pub use caller::BuyerAuth;
pub(crate) use caller::{
    ApiTokenCaller, AttemptCaller, Authenticator, ReadPermission, ResponseAudience, parse_buyer_id_field,
    unverified_bearer_token,
};
pub(crate) use credential::Credential;
pub(crate) use email_address::{BuyerAddress, NamedBuyer};
pub(crate) use session::{Session, SetCookie, is_same_origin_script};
pub use sign_in_token::{EmailSignInConfig, SignInTokens};
pub(crate) use staff_token::{STAFF_TOKEN_PREFIX, StaffTokens};
pub(crate) use token::ApiToken;
pub use token::{ApiTokens, TokenError, credential_hash};
