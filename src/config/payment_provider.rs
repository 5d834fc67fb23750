//! Reads the configuration file's `[payment]` section, which sets up the payment provider.

use std::time::Duration;

use payment::config::{Account, AccountRateLimits, Accounts, BaseUrl, Config, Timeouts, WebhookSecret};
use serde::{Deserialize, Deserializer};

use super::deserializers::{deserialize_and_convert, duration, number, public_key};
use super::error::Error;
use super::schema::ACCOUNT_SECTIONS;
use super::secret::Secret;
use super::untyped_settings::RawSettings;

#[derive(Deserialize)]
struct PaymentSection {
    base_url: String,
    #[serde(deserialize_with = "signing_secrets")]
    webhook_secrets: Vec<Secret>,
    /// Interval between checks that the buyer's bank has not rejected a succeeded refund.
    #[serde(deserialize_with = "duration::<_, 1_000, { 7 * 86_400_000 }>")]
    refund_recheck: Duration,
    /// Time that a buyer has to authorize a payment.
    #[serde(deserialize_with = "duration::<_, 5_000, { 14 * 60_000 }>")]
    window: Duration,
    #[serde(deserialize_with = "duration::<_, 5_000, { 14 * 60_000 }>")]
    redirect_window: Duration,
    /// Interval between polls of the provider's event list.
    #[serde(deserialize_with = "duration::<_, 100, 86_400_000>")]
    event_poll: Duration,
}

#[derive(Deserialize)]
struct AccountSection {
    #[serde(deserialize_with = "account_name")]
    name: engine::AccountName,
    secret_key: Secret,
    #[serde(deserialize_with = "public_key")]
    publishable_key: String,
    #[serde(deserialize_with = "signing_secrets")]
    webhook_secrets: Vec<Secret>,
    #[serde(deserialize_with = "optional_requests_per_second")]
    requests_per_second: Option<u32>,
    #[serde(deserialize_with = "number::<_, _, 1, 100_000>")]
    requests_per_second_per_endpoint: u32,
    retired: bool,
}

/// Returns `None` if there are no payment settings. `allows_plain_http` allows a remote provider over plain HTTP.
pub(super) fn read_payment_config(
    settings: &RawSettings,
    allows_plain_http: bool,
) -> Result<Option<Config>, Error> {
    if !settings.is_set("payment") {
        return Ok(None);
    }

    let section: PaymentSection = settings.parse_section("payment")?;
    let webhook_secret = |account, secret| WebhookSecret { account, secret: to_payment_secret(secret) };
    let mut webhook_secrets: Vec<_> =
        section.webhook_secrets.into_iter().map(|secret| webhook_secret(None, secret)).collect();
    let mut accounts = Vec::new();
    for name in settings.item_names(&ACCOUNT_SECTIONS) {
        let account: AccountSection = settings.parse_section(&ACCOUNT_SECTIONS.item_key(name))?;
        let secrets = account.webhook_secrets.into_iter();
        webhook_secrets.extend(secrets.map(|secret| webhook_secret(Some(account.name.clone()), secret)));
        let secret_key = to_payment_secret(account.secret_key);
        let default_rates = AccountRateLimits::default_for_key(&secret_key);
        accounts.push(Account {
            name: account.name,
            secret_key,
            publishable_key: account.publishable_key,
            rate_limits: AccountRateLimits {
                per_account: account.requests_per_second.map_or(default_rates.per_account, f64::from),
                per_endpoint: account.requests_per_second_per_endpoint.into(),
            },
            is_retired: account.retired,
        });
    }
    let accounts = Accounts::new(accounts)
        .map_err(|error| settings.error_at("payment", format!("[payment]: {error}")))?;

    let base_url = BaseUrl::new(&section.base_url, allows_plain_http).map_err(|error| {
        let value_description = settings.describe_value("payment.base_url").unwrap_or_default();
        settings.error_at(
            "payment.base_url",
            format!("`payment.base_url` cannot be {value_description}: {error}"),
        )
    })?;
    if webhook_secrets.is_empty() {
        let message = "[payment] has no `webhook_secrets`, so the provider's events cannot be authenticated; \
                       add at least one";
        return Err(settings.error_at("payment", message));
    }

    Ok(Some(Config {
        base_url,
        accounts,
        webhook_secrets,
        timeouts: Timeouts::default(),
        refund_recheck_interval: section.refund_recheck,
        payment_window: section.window,
        redirect_window: section.redirect_window,
        event_poll_interval: section.event_poll,
    }))
}

fn optional_requests_per_second<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u32>, D::Error> {
    deserialize_and_convert(input, |rate: Option<u32>| {
        rate.is_none_or(|rate| (1..=100_000).contains(&rate)).then_some(rate)
    })
}

fn account_name<'de, D: Deserializer<'de>>(input: D) -> Result<engine::AccountName, D::Error> {
    deserialize_and_convert(input, |name: String| engine::AccountName::new(&name).ok())
}

/// Deserializes webhook signing secrets, and rejects API keys that were pasted here by mistake. With an API
/// key as the secret, every real event would fail verification. With a publishable key, which is public,
/// anyone could also forge events.
fn signing_secrets<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Secret>, D::Error> {
    let is_api_key =
        |secret: &Secret| ["pk_", "sk_", "rk_"].iter().any(|prefix| secret.expose().starts_with(prefix));
    deserialize_and_convert(input, |secrets: Vec<Secret>| {
        (!secrets.iter().any(is_api_key)).then_some(secrets)
    })
}

fn to_payment_secret(secret: Secret) -> payment::config::Secret {
    payment::config::Secret::new(secret.expose())
        .expect("both types accept 1 to 256 visible ASCII characters")
}
