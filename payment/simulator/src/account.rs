//! The simulated Stripe accounts, and authentication by API key.

use std::fmt;

use base64::Engine as _;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use subtle::ConstantTimeEq;

use crate::object::{ApiError, ErrorType};
use crate::permissions::Permissions;

#[derive(Clone)]
pub struct Account {
    /// Account id (`acct_…`).
    pub id: String,
    /// Secret key (`sk_test_…` or `sk_live_…`), with full access to the account. With `rk_` in place of `sk_`, it
    /// is a restricted key, whose permissions suffixes such as `.review_read` change.
    pub secret_key: String,
    /// Publishable key (`pk_test_…`). It can tokenize cards and retrieve an intent by its client secret.
    pub publishable_key: String,
    /// Id of the platform account that may act for this one through the `Stripe-Account` header.
    pub platform_account_id: Option<String>,
    /// Whether the merchant has activated the account. Only live mode requires that.
    pub is_activated: bool,
}

impl Account {
    /// Returns an account whose id and keys are derived from `number`. For example, number 1 is
    /// `acct_1flashsale0001`, with the keys `sk_test_flashsale_0001` and `pk_test_flashsale_0001`.
    pub fn numbered(number: u16) -> Account {
        Account {
            id: format!("acct_1flashsale{number:04}"),
            secret_key: format!("sk_test_flashsale_{number:04}"),
            publishable_key: format!("pk_test_flashsale_{number:04}"),
            platform_account_id: None,
            is_activated: true,
        }
    }

    /// Returns an account in live mode, such as `acct_1flashsalelive0001` with `sk_live_flashsale_0001`. It shares no
    /// objects with the sandbox of the same number.
    pub fn live(number: u16) -> Account {
        Account {
            id: format!("acct_1flashsalelive{number:04}"),
            secret_key: format!("sk_live_flashsale_{number:04}"),
            publishable_key: format!("pk_live_flashsale_{number:04}"),
            ..Account::numbered(number)
        }
    }

    pub fn is_live(&self) -> bool {
        self.secret_key.starts_with("sk_live_")
    }

    /// Returns the kind of `key`, or `None` if it is not this account's.
    fn key_kind(&self, key: &str) -> Option<ApiKeyKind> {
        let is_same = |one: &str, other: &str| bool::from(one.as_bytes().ct_eq(other.as_bytes()));
        if is_same(&self.secret_key, key) {
            return Some(ApiKeyKind::Secret);
        }
        if is_same(&self.publishable_key, key) {
            return Some(ApiKeyKind::Publishable);
        }

        let mut parts = key.strip_prefix("rk_")?.split('.');
        if !is_same(self.secret_key.strip_prefix("sk_")?, parts.next()?) {
            return None;
        }
        Permissions::parse(parts).map(ApiKeyKind::Restricted)
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account")
            .field("id", &self.id)
            .field("platform", &self.platform_account_id)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiKeyKind {
    Secret,
    Restricted(Permissions),
    Publishable,
}

/// The authenticated sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    /// Index of the account that the request acts for, in the slice passed to [`authenticate`].
    pub(crate) account_index: usize,
    pub(crate) key_kind: ApiKeyKind,
}

/// Authenticates a request by its API key and `Stripe-Account` header.
pub(crate) fn authenticate(accounts: &[Account], headers: &HeaderMap) -> Result<Caller, ApiError> {
    let key = api_key(headers).ok_or_else(missing_key_error)?;
    let key_match = accounts
        .iter()
        .enumerate()
        .find_map(|(index, account)| Some((index, account, account.key_kind(&key)?)));
    let (index, key_owner, key_kind) = key_match.ok_or_else(|| invalid_key_error(&key))?;

    let Some(account_header) = headers.get("stripe-account") else {
        return Ok(Caller { account_index: index, key_kind });
    };

    let acting_for = account_header.to_str().unwrap_or_default();
    let target = accounts.iter().position(|account| {
        account.id == acting_for
            && (account.id == key_owner.id || account.platform_account_id.as_ref() == Some(&key_owner.id))
    });
    match target {
        Some(account_index) => Ok(Caller { account_index, key_kind }),
        None => Err(ApiError::new(
            403,
            ErrorType::InvalidRequest,
            format!(
                "The provided key '{}' does not have access to account '{acting_for}' (or that account does not \
                 exist). Application access may have been revoked.",
                mask_key(&key)
            ),
        )
        .with_code("account_invalid")),
    }
}

/// Returns the Bearer token, or the user name of Basic authentication.
fn api_key(headers: &HeaderMap) -> Option<String> {
    let header = headers.get(AUTHORIZATION)?.to_str().ok()?;
    let (scheme, credentials) = header.split_once(' ')?;
    let key = if scheme.eq_ignore_ascii_case("bearer") {
        credentials.trim().to_owned()
    } else if scheme.eq_ignore_ascii_case("basic") {
        let bytes = base64::engine::general_purpose::STANDARD.decode(credentials.trim()).ok()?;
        let pair = String::from_utf8(bytes).ok()?;
        pair.split_once(':').map_or(pair.clone(), |(user, _)| user.to_owned())
    } else {
        return None;
    };
    Some(key).filter(|key| !key.is_empty())
}

fn missing_key_error() -> ApiError {
    ApiError::new(
        401,
        ErrorType::InvalidRequest,
        "You did not provide an API key. You need to provide your API key in the Authorization header, using Bearer \
         auth (e.g. 'Authorization: Bearer YOUR_SECRET_KEY'). See https://stripe.com/docs/api#authentication for \
         details, or we can help at https://support.stripe.com/.",
    )
}

fn invalid_key_error(key: &str) -> ApiError {
    ApiError::new(401, ErrorType::InvalidRequest, format!("Invalid API Key provided: {}", mask_key(key)))
}

/// Masks a key for error messages. Keys of 16 or more characters keep their first eight and last four.
fn mask_key(key: &str) -> String {
    let prefix: String = key.chars().take(8).collect();
    let length = key.chars().count();
    if length < 16 {
        return "*".repeat(length);
    }
    let suffix: String = key.chars().skip(length - 4).collect();
    format!("{prefix}{}{suffix}", "*".repeat((length - 12).min(32)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn authenticate_with(headers: &[(&'static str, &str)]) -> Result<Caller, u16> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, value.parse().expect("valid header value"));
        }
        let connected =
            Account { platform_account_id: Some(Account::numbered(1).id), ..Account::numbered(3) };
        let accounts = [Account::numbered(1), Account::numbered(2), connected];
        authenticate(&accounts, &map).map_err(|error| error.status)
    }

    #[test]
    fn accepts_bearer_and_basic_auth() {
        let caller = Caller { account_index: 1, key_kind: ApiKeyKind::Secret };
        assert_eq!(authenticate_with(&[("authorization", "Bearer sk_test_flashsale_0002")]), Ok(caller));
        // Base64 of "sk_test_flashsale_0002:".
        assert_eq!(
            authenticate_with(&[("authorization", "Basic c2tfdGVzdF9mbGFzaHNhbGVfMDAwMjo=")]),
            Ok(caller)
        );
        let publishable = Caller { key_kind: ApiKeyKind::Publishable, ..caller };
        assert_eq!(authenticate_with(&[("authorization", "Bearer pk_test_flashsale_0002")]), Ok(publishable));
    }

    #[test]
    fn rejects_missing_or_unknown_key() {
        assert_eq!(authenticate_with(&[]), Err(401));
        assert_eq!(authenticate_with(&[("authorization", "Bearer sk_test_other")]), Err(401));
        assert_eq!(authenticate_with(&[("authorization", "Bearer ")]), Err(401));
        assert_eq!(authenticate_with(&[("authorization", "Digest sk_test_flashsale_0002")]), Err(401));
    }

    #[test]
    fn only_platform_can_act_for_connected_account() {
        let platform = ("authorization", "Bearer sk_test_flashsale_0001");
        let connected = Caller { account_index: 2, key_kind: ApiKeyKind::Secret };
        assert_eq!(authenticate_with(&[platform, ("stripe-account", "acct_1flashsale0003")]), Ok(connected));
        assert_eq!(authenticate_with(&[platform, ("stripe-account", "acct_1flashsale0002")]), Err(403));
        assert_eq!(authenticate_with(&[platform, ("stripe-account", "acct_unknown")]), Err(403));
    }

    #[test]
    fn keys_are_masked() {
        assert_eq!(mask_key("sk_test_flashsale_0002"), "sk_test_**********0002");
        assert_eq!(mask_key("short"), "*****");
    }
}
