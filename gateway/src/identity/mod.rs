//! Authentication and authorization: API tokens, roles and buyer identity.

mod caller;
pub mod jwt;
mod role;
mod token;

pub(crate) use caller::{Authenticator, Operator, Reader};
pub use role::Role;
pub use token::{TokenError, Tokens};
