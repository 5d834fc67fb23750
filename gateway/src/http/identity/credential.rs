//! What a stream or its ticket was authorized with, so that it ends when that is revoked.

use engine::UnixMillis;
use engine::operator::CredentialHash;

use super::caller::{Authenticator, unverified_bearer_token};
use super::sign_in_token::SignInTokens;
use crate::http::header::Headers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// A JWT, or nothing.
    Irrevocable,
    ApiToken(CredentialHash),
    /// A session of that token, identified by its expiry.
    Session(CredentialHash, UnixMillis),
    /// A buyer's token, with the time of the last sign-out of all buyers before it was accepted.
    SignIn(UnixMillis),
}

impl Authenticator {
    pub(crate) fn last_sign_out(&self) -> UnixMillis {
        self.email_sign_in().map_or(UnixMillis(0), |config| config.tokens.revoked_until())
    }

    /// Returns the credential of an authorized request, even if it has been revoked since. `last_sign_out` must be
    /// from before the request was authorized.
    pub(crate) fn credential(&self, headers: &impl Headers, last_sign_out: UnixMillis) -> Credential {
        let tokens = self.api_tokens();
        let Some(secret) = unverified_bearer_token(headers) else {
            let session = tokens.session_signer().find(headers);
            return session.map_or(Credential::Irrevocable, |it| {
                Credential::Session(it.token.credential, it.expires_at)
            });
        };
        match tokens.find_even_if_revoked(secret) {
            Some(token) => Credential::ApiToken(token.credential),
            None if SignInTokens::is_sign_in_token(secret) => Credential::SignIn(last_sign_out),
            None => Credential::Irrevocable,
        }
    }

    /// Expiry is not a revocation.
    pub(crate) fn is_revoked(&self, credential: Credential) -> bool {
        let tokens = self.api_tokens();
        let is_token_revoked =
            |hash| tokens.iter().any(|it| it.credential == hash && it.revoked_at().is_some());
        match credential {
            Credential::Irrevocable => false,
            Credential::ApiToken(hash) => is_token_revoked(hash),
            Credential::Session(hash, expires_at) => {
                is_token_revoked(hash) || tokens.session_signer().is_signed_out(expires_at)
            }
            Credential::SignIn(last_sign_out) => last_sign_out < self.last_sign_out(),
        }
    }

    /// Iterates over the credentials that a ticket can be valid for. A session's ticket states its expiry.
    pub(crate) fn valid_credentials(
        &self,
        session_expiry: Option<UnixMillis>,
    ) -> impl Iterator<Item = Credential> {
        let valid_tokens = self.api_tokens().iter().filter(|token| token.revoked_at().is_none());
        let of_tokens = valid_tokens.map(move |token| match session_expiry {
            Some(expires_at) => Credential::Session(token.credential, expires_at),
            None => Credential::ApiToken(token.credential),
        });
        let of_buyers = [Credential::Irrevocable, Credential::SignIn(self.last_sign_out())];
        let of_buyers = of_buyers.into_iter().filter(move |_| session_expiry.is_none());
        let is_signed_out =
            session_expiry.is_some_and(|time| self.api_tokens().session_signer().is_signed_out(time));
        of_buyers.chain(of_tokens).filter(move |_| !is_signed_out)
    }
}
