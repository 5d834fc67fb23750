//! The merchant's accounts at the payment provider, and the assignment of buyers to them.

use std::collections::BTreeMap;

use engine::BuyerId;
use engine::types::text::AccountName;
use sha2::{Digest, Sha256};

use super::Secret;

/// Maximum number of accounts. More would not raise throughput, because the cluster would be the bottleneck.
const ACCOUNTS_MAX: usize = 64;
/// Prefixes of the provider's secret keys, restricted keys and webhook secrets.
const SECRET_PREFIXES: [&str; 3] = ["sk_", "rk_", "whsec_"];
const PUBLISHABLE_PREFIX: &str = "pk_";

/// Rate limits that one node applies to an account, in requests per second.
///
/// Nodes do not coordinate these limits. Only shard leaders call the provider. If several nodes call it at
/// once, the provider sees the sum of their rates, and its 429 responses slow each node down.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AccountRateLimits {
    /// Limit across all endpoints.
    pub per_account: f64,
    /// Limit per endpoint.
    pub per_endpoint: f64,
}

impl Default for AccountRateLimits {
    /// Returns Stripe's limits for live mode.
    fn default() -> AccountRateLimits {
        AccountRateLimits { per_account: 100.0, per_endpoint: 25.0 }
    }
}

impl AccountRateLimits {
    /// Returns Stripe's limits for the mode of `secret_key`.
    pub fn default_for_key(secret_key: &Secret) -> AccountRateLimits {
        match ApiKeyMode::from_key(secret_key.expose()) {
            Some(ApiKeyMode::Test) => AccountRateLimits { per_account: 25.0, per_endpoint: 25.0 },
            Some(ApiKeyMode::Live) | None => AccountRateLimits::default(),
        }
    }
}

/// Whether an API key belongs to a sandbox or moves real money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiKeyMode {
    Test,
    Live,
}

impl ApiKeyMode {
    /// Reads the mode from a prefix such as `sk_test_`. Returns `None` for a key of another form.
    fn from_key(key: &str) -> Option<ApiKeyMode> {
        match key.get(..8)? {
            "sk_test_" | "rk_test_" | "pk_test_" => Some(ApiKeyMode::Test),
            "sk_live_" | "rk_live_" | "pk_live_" => Some(ApiKeyMode::Live),
            _ => None,
        }
    }
}

/// One of the merchant's accounts at the payment provider.
#[derive(Clone, Debug)]
pub struct Account {
    /// Name in the configuration. Reservations store the name, not the API key, so the key can be rotated.
    pub name: AccountName,
    /// API key that authenticates requests.
    pub secret_key: Secret,
    /// Public key for tokenising buyers' cards.
    pub publishable_key: String,
    pub rate_limits: AccountRateLimits,
    /// Whether the account is closed to new buyers. Its existing payments continue.
    pub is_retired: bool,
}

impl Account {
    pub fn secret_key_mode(&self) -> Option<ApiKeyMode> {
        ApiKeyMode::from_key(self.secret_key.expose())
    }
}

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum AccountsError {
    #[error("no payment account accepts buyers: configure at least one that is not retired")]
    NoActiveAccount,
    #[error("{0} payment accounts are configured, but the maximum is 64")]
    TooMany(usize),
    #[error("two payment accounts are named {0}: names must be unique")]
    DuplicateName(AccountName),
    /// The publishable key has the prefix of a secret. It must not be used, because every buyer receives it.
    #[error(
        "the publishable_key of the payment account {0} looks like a secret and would be sent to every \
         buyer: use the key that begins with pk_, and roll this one at the provider if it was exposed"
    )]
    PublishableKeyIsSecret(AccountName),
    #[error(
        "the secret_key of the payment account {0} begins with pk_, so it is a publishable key: use the key \
         that begins with sk_ or rk_"
    )]
    SecretKeyIsPublishable(AccountName),
    #[error(
        "the payment account {0} has a test key and a live key, so every buyer would be declined: copy \
         secret_key and publishable_key from the same mode"
    )]
    KeysOfDifferentModes(AccountName),
    #[error(
        "the payment account {test} has test keys and {live} has live keys, so some buyers could order with a test \
         card: set `retired = true` for {test}, or give it live keys"
    )]
    TestBesideLive { test: AccountName, live: AccountName },
    /// Two accounts share a secret key and are therefore the same provider account.
    #[error(
        "the payment accounts {0} and {1} have the same secret_key, so they are one account: give each its own key, or \
         leave one of them out"
    )]
    DuplicateSecretKey(AccountName, AccountName),
    #[error("the rate limits of the payment account {0} must be between 0.01 and 100000 requests per second")]
    InvalidRateLimit(AccountName),
}

/// Validated set of accounts.
#[derive(Clone, Debug)]
pub struct Accounts(BTreeMap<AccountName, Account>);

impl Accounts {
    /// Validates `accounts` and indexes them by name.
    ///
    /// # Errors
    /// Returns [`AccountsError`] if no account is active, there are too many, a name or secret key is
    /// duplicated, a key is of the wrong kind or mode, or a rate limit is out of range.
    pub fn new(accounts: Vec<Account>) -> Result<Accounts, AccountsError> {
        if accounts.len() > ACCOUNTS_MAX {
            return Err(AccountsError::TooMany(accounts.len()));
        }
        let mut by_name = BTreeMap::new();
        for account in accounts {
            let rates = [account.rate_limits.per_account, account.rate_limits.per_endpoint];
            if !rates.iter().all(|rate| (0.01..=100_000.0).contains(rate)) {
                return Err(AccountsError::InvalidRateLimit(account.name));
            }
            check_key_prefixes(&account)?;
            if let Some(duplicate) = by_name.insert(account.name.clone(), account) {
                return Err(AccountsError::DuplicateName(duplicate.name));
            }
        }
        check_unique_secret_keys(&by_name)?;
        if by_name.values().all(|account| account.is_retired) {
            return Err(AccountsError::NoActiveAccount);
        }

        let accounts = Accounts(by_name);
        if let Some((test, live)) =
            accounts.find_active(ApiKeyMode::Test).zip(accounts.find_active(ApiKeyMode::Live))
        {
            return Err(AccountsError::TestBesideLive { test: test.name.clone(), live: live.name.clone() });
        }
        Ok(accounts)
    }

    fn find_active(&self, mode: ApiKeyMode) -> Option<&Account> {
        self.iter().find(|account| !account.is_retired && account.secret_key_mode() == Some(mode))
    }

    pub fn get(&self, name: &str) -> Option<&Account> {
        self.0.get(name)
    }

    /// Iterates over the accounts in name order.
    pub fn iter(&self) -> impl Iterator<Item = &Account> {
        self.0.values()
    }

    /// Returns whether buyers pay in a sandbox.
    pub fn is_test_mode(&self) -> bool {
        self.find_active(ApiKeyMode::Test).is_some()
    }

    /// Returns the account that receives `buyer`'s payments. The choice must be known before the sale,
    /// because a tokenised card works only with the account that tokenised it.
    ///
    /// Uses rendezvous hashing (Thaler and Ravishankar, 1998): each account's name is hashed with the buyer
    /// id, and the highest hash wins. Adding an account only moves buyers to that account, and retiring an
    /// account only moves its own buyers.
    ///
    /// The hash input is the account name, a zero byte (which no name contains) and the buyer id. The hash is
    /// the first 8 bytes of the input's SHA-256, so it is the same on every node and in every release. Costs
    /// one hash per account.
    pub fn for_buyer(&self, buyer: &BuyerId) -> &Account {
        self.0
            .values()
            .filter(|account| !account.is_retired)
            .max_by_key(|account| rendezvous_hash(&account.name, buyer))
            .expect("the constructor checked that at least one account is active")
    }
}

/// Checks by prefix that the secret and publishable keys are not mixed up.
fn check_key_prefixes(account: &Account) -> Result<(), AccountsError> {
    if SECRET_PREFIXES.iter().any(|prefix| account.publishable_key.starts_with(prefix)) {
        return Err(AccountsError::PublishableKeyIsSecret(account.name.clone()));
    }
    if account.secret_key.expose().starts_with(PUBLISHABLE_PREFIX) {
        return Err(AccountsError::SecretKeyIsPublishable(account.name.clone()));
    }

    // No buyer gets the publishable key of a retired account.
    let modes = account.secret_key_mode().zip(ApiKeyMode::from_key(&account.publishable_key));
    if !account.is_retired && modes.is_some_and(|(secret, publishable)| secret != publishable) {
        return Err(AccountsError::KeysOfDifferentModes(account.name.clone()));
    }
    Ok(())
}

/// Rejects duplicate secret keys. Each name has its own rate limit, so two names for one account would let a
/// node call it at twice the allowed rate.
fn check_unique_secret_keys(accounts: &BTreeMap<AccountName, Account>) -> Result<(), AccountsError> {
    let mut names_by_secret_key: BTreeMap<&str, &AccountName> = BTreeMap::new();
    for (name, account) in accounts {
        if let Some(other_name) = names_by_secret_key.insert(account.secret_key.expose(), name) {
            return Err(AccountsError::DuplicateSecretKey(other_name.clone(), name.clone()));
        }
    }
    Ok(())
}

fn rendezvous_hash(account: &AccountName, buyer: &BuyerId) -> u64 {
    let digest =
        Sha256::new().chain_update(account.as_bytes()).chain_update([0]).chain_update(buyer.as_bytes());
    let digest = digest.finalize();
    digest.iter().take(8).fold(0, |hash, &byte| (hash << 8) | u64::from(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(name: &str) -> Account {
        Account {
            name: AccountName::new(name).expect("a name"),
            secret_key: Secret::new(&format!("sk_test_{name}")).expect("a secret"),
            publishable_key: "pk_test_1".to_owned(),
            rate_limits: AccountRateLimits::default(),
            is_retired: false,
        }
    }

    fn accounts(names: &[&str]) -> Accounts {
        Accounts::new(names.iter().map(|name| account(name)).collect()).expect("valid accounts")
    }

    fn buyers() -> impl Iterator<Item = BuyerId> {
        (0..5_000).map(|n| BuyerId::new(&format!("buyer-{n}")).expect("an id"))
    }

    #[test]
    fn buyers_spread_evenly() {
        let accounts = accounts(&["a", "b", "c", "d", "e"]);
        let mut counts = BTreeMap::new();
        buyers().for_each(|buyer| *counts.entry(accounts.for_buyer(&buyer).name.clone()).or_insert(0) += 1);
        assert!(counts.len() == 5 && counts.values().all(|count| (900..1_100).contains(count)), "{counts:?}");
    }

    #[test]
    fn adding_account_only_moves_buyers_to_it() {
        let (before, after) = (accounts(&["a", "b", "c", "d"]), accounts(&["a", "b", "c", "d", "e"]));
        let moved: Vec<_> =
            buyers().filter(|buyer| before.for_buyer(buyer).name != after.for_buyer(buyer).name).collect();
        assert!((800..1_200).contains(&moved.len()), "{}", moved.len());
        assert!(moved.iter().all(|buyer| &*after.for_buyer(buyer).name == "e"));
    }

    #[test]
    fn assignment_is_stable_across_releases() {
        let accounts = accounts(&["eu", "uk", "us"]);
        let account_of = |buyer| &*accounts.for_buyer(&BuyerId::new(buyer).expect("an id")).name;
        assert_eq!(
            ["b-1", "b-2", "anna", "ben", "carla", "dora"].map(account_of),
            ["uk", "eu", "us", "eu", "uk", "us"]
        );
    }

    #[test]
    fn retired_account_gets_no_buyers() {
        let mut configured = vec![account("a"), account("b")];
        configured[0].is_retired = true;
        let accounts = Accounts::new(configured.clone()).expect("valid accounts");
        assert!(buyers().all(|buyer| &*accounts.for_buyer(&buyer).name == "b"));
        assert!(accounts.get("a").is_some());
        configured[1].is_retired = true;
        assert_eq!(Accounts::new(configured).err(), Some(AccountsError::NoActiveAccount));
    }

    #[test]
    fn swapped_keys_are_rejected_and_error_omits_key() {
        let with_publishable_key = |key: &str| Account { publishable_key: key.to_owned(), ..account("a") };
        for key in ["sk_live_x7", "sk_test_x7", "rk_live_x7", "whsec_x7"] {
            let error = Accounts::new(vec![with_publishable_key(key)]).expect_err(key);
            assert!(
                matches!(&error, AccountsError::PublishableKeyIsSecret(name) if &**name == "a"),
                "{error:?}"
            );
            assert!(!format!("{error} {error:?}").contains("x7"), "{error}");
        }
        assert!(Accounts::new(vec![with_publishable_key("task_sk_")]).is_ok());
        let secret_key = Secret::new("pk_live_x7").expect("a secret");
        let error = Accounts::new(vec![Account { secret_key, ..account("a") }])
            .expect_err("the secret key is publishable");
        assert_eq!(error, AccountsError::SecretKeyIsPublishable(account("a").name));
    }

    #[test]
    fn duplicate_secret_key_is_rejected() {
        let secret_key = Secret::new("sk_test_x7").expect("a secret");
        let with_shared_key = |name: &str| Account { secret_key: secret_key.clone(), ..account(name) };
        let duplicates =
            vec![with_shared_key("a"), account("b"), Account { is_retired: true, ..with_shared_key("c") }];
        let error = Accounts::new(duplicates).expect_err("the secret key is duplicated");
        assert_eq!(error, AccountsError::DuplicateSecretKey(account("a").name, account("c").name));
        assert!(!format!("{error} {error:?}").contains("x7"), "{error}");
    }

    #[test]
    fn invalid_accounts_are_rejected() {
        let duplicates = Accounts::new(vec![account("a"), account("a")]);
        assert!(matches!(duplicates, Err(AccountsError::DuplicateName(_))));
        for rate in [0.0, -1.0, f64::NAN, f64::INFINITY] {
            let rate_limits = AccountRateLimits { per_account: 100.0, per_endpoint: rate };
            let result = Accounts::new(vec![Account { rate_limits, ..account("a") }]);
            assert!(matches!(result, Err(AccountsError::InvalidRateLimit(_))), "{rate}");
        }
        let too_many = (0..65).map(|n| account(&n.to_string())).collect();
        assert_eq!(Accounts::new(too_many).err(), Some(AccountsError::TooMany(65)));
    }
}
