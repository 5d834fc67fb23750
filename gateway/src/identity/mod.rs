//! Authentication and authorization: API tokens, roles and buyer identity.

mod caller;
pub use caller::BuyerAuth;
pub mod jwt;
mod session;
mod token;

pub(crate) use caller::{
    ApiTokenCaller, Authenticator, ReadPermission, parse_buyer_id_field, unverified_bearer_token,
};
pub(crate) use session::{Session, SetCookie, is_same_origin_script};
pub use token::{ApiTokens, Role, TokenError};
