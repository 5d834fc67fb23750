//! Parses the `[shop]` configuration section, which sets up the sale page that flashsale serves to buyers.

use std::collections::{BTreeMap, BTreeSet};

use engine::limits::METADATA_VALUE_CHARS_MAX;
use engine::{GroupId, Language, MessageToBuyers};
use gateway::{
    CaptchaService, CaptchaWidget, ContactDetails, Messages, PaymentFormKind, SalePageConfig, ShopProfile,
};
use payment::config::Accounts;
use reqwest::Url;
use serde::{Deserialize, Deserializer};
use sinks::mail::Kind;

use super::auth::BuyerAuthConfig;
use super::deserializers::deserialize_and_convert;
use super::error::Error;
use super::limits::CaptchaConfig;
use super::messages;
use super::untyped_settings::RawSettings;
use super::validated_config::Config;

const SHOP_NAME_CHARACTERS_MAX: usize = 200;
const URL_BYTES_MAX: usize = 2_048;
/// Prefix of the payment simulator's publishable keys. Stripe.js rejects these keys, so the sale page offers
/// test cards instead of Stripe's form.
const SIMULATOR_KEY_PREFIX: &str = "pk_test_flashsale_";

#[derive(Deserialize)]
struct ShopSection {
    #[serde(deserialize_with = "deserialize_shop_name")]
    name: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    logo_url: Option<String>,
    #[serde(deserialize_with = "deserialize_color")]
    color: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    login_url: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    checkout_url: Option<String>,
    contact: ContactDetails,
    stripe_receipts: bool,
    #[serde(deserialize_with = "deserialize_seller")]
    seller: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    terms_url: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    privacy_url: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    withdrawal_url: Option<String>,
    #[serde(deserialize_with = "deserialize_web_url")]
    url: Option<String>,
    language: String,
}

#[derive(Deserialize)]
struct PageSection {
    enabled: bool,
    #[serde(deserialize_with = "deserialize_product_groups")]
    groups: Option<BTreeSet<GroupId>>,
    captcha: Option<CaptchaService>,
}

/// What the sale page and mail share.
#[derive(Clone, Debug)]
pub struct ShopConfig {
    /// The public address, without a final slash.
    pub url: Option<String>,
    pub profile: ShopProfile,
    /// One of the keys of `messages`.
    pub language: Language,
    /// Every text in every language.
    pub messages: BTreeMap<Language, Messages>,
}

impl ShopConfig {
    /// Returns a page's branding and texts.
    pub(super) fn page_config(&self) -> SalePageConfig {
        SalePageConfig {
            url: self.url.clone(),
            profile: self.profile.clone(),
            language: Some(self.language.clone()),
            messages: messages::page_overrides(&self.messages),
            ..SalePageConfig::default()
        }
    }
}

pub(super) fn read_shop(settings: &RawSettings) -> Result<ShopConfig, Error> {
    let ShopSection {
        name,
        logo_url,
        color,
        login_url,
        checkout_url,
        contact,
        stripe_receipts,
        seller,
        terms_url,
        privacy_url,
        withdrawal_url,
        url,
        language,
    } = settings.parse_section("shop")?;

    // The page's scripts and API calls use absolute paths.
    let origin = |url: String| {
        Url::parse(&url)
            .map(|url| url.origin().ascii_serialization())
            .ok()
            .filter(|origin| format!("{origin}/") == url)
    };
    let url =
        url.map(|url| origin(url).ok_or_else(|| settings.invalid_value_error("shop.url"))).transpose()?;
    // A buyer's consent is recorded with this URL, as a metadata value.
    if terms_url.as_ref().is_some_and(|url| url.len() > METADATA_VALUE_CHARS_MAX) {
        return Err(settings.invalid_value_error("shop.terms_url"));
    }

    let messages = messages::read(settings)?;
    let language = messages::parse_language(&language).filter(|language| messages.contains_key(language));
    Ok(ShopConfig {
        url,
        profile: ShopProfile {
            name,
            logo_url,
            color,
            login_url,
            checkout_url,
            contact,
            stripe_receipts,
            seller,
            terms_url,
            privacy_url,
            withdrawal_url,
        },
        language: language.ok_or_else(|| settings.invalid_value_error("shop.language"))?,
        messages,
    })
}

/// Reads `[shop]`, or returns `None` if the sale page is off. `config` holds the other sections, already
/// read.
pub(super) fn read(settings: &RawSettings, config: &Config) -> Result<Option<SalePageConfig>, Error> {
    let PageSection { enabled, groups: product_groups, captcha } = settings.parse_section("shop")?;
    let profile = &config.shop.profile;
    if !enabled {
        return Ok(None);
    }

    if matches!(config.auth.buyers, BuyerAuthConfig::Service) {
        let message = "`shop.enabled` is true, but with `auth.buyers` = \"service\" a browser cannot buy; set \
                       `auth.buyers` = \"jwt\" and configure [auth.jwt] or [auth.email]";
        return Err(settings.error_at("shop.enabled", message));
    }
    if profile.stripe_receipts && profile.contact == ContactDetails::None {
        let message = "`shop.stripe_receipts` needs the buyer's address; set `shop.contact` to \"email\" or \"shipping\"";
        return Err(settings.error_at("shop.stripe_receipts", message));
    }
    if config.limits.captcha.is_some() && config.waiting_page.captcha.is_none() {
        return Err(settings.missing_key_error("shop.captcha", "limits.verifier.url"));
    }
    if captcha.is_some() && config.limits.captcha.is_none() {
        return Err(settings.missing_key_error("limits.verifier.url", "shop.captcha"));
    }

    Ok(Some(SalePageConfig {
        product_groups,
        openid: config.auth.buyers.jwt().and_then(|jwt| jwt.openid.clone()),
        mails: config
            .mail
            .iter()
            .flat_map(|mail| Kind::ALL.into_iter().filter(|kind| !mail.disabled.contains(kind)))
            .map(Kind::name)
            .collect(),
        payment_form: config.payment.as_ref().map(|payment| payment_form(&payment.accounts)),
        is_test_mode: config.payment.as_ref().is_some_and(|payment| payment.accounts.is_test_mode()),
        ..config.waiting_page.clone()
    }))
}

/// Returns what the sale page shares with the waiting page of gates, which is always on.
pub(super) fn read_waiting_page(settings: &RawSettings, config: &Config) -> Result<SalePageConfig, Error> {
    let PageSection { captcha, .. } = settings.parse_section("shop")?;
    let widget = |verifier: &CaptchaConfig| {
        let service = captcha.or_else(|| captcha_service(verifier.url.host()?))?;
        Some(CaptchaWidget { service, action: verifier.action.clone() })
    };
    Ok(SalePageConfig {
        captcha: config.limits.captcha.as_ref().and_then(widget),
        ..config.shop.page_config()
    })
}

fn payment_form(accounts: &Accounts) -> PaymentFormKind {
    let is_simulator =
        accounts.iter().all(|account| account.publishable_key.starts_with(SIMULATOR_KEY_PREFIX));
    if is_simulator { PaymentFormKind::TestCards } else { PaymentFormKind::Stripe }
}

/// Recognizes a CAPTCHA service by the host of its verification URL.
pub(super) fn captcha_service(host: &str) -> Option<CaptchaService> {
    match host.to_ascii_lowercase().rsplit('.').collect::<Vec<_>>()[..] {
        ["com", "cloudflare", ..] => Some(CaptchaService::Turnstile),
        ["com", "hcaptcha", ..] => Some(CaptchaService::Hcaptcha),
        ["com", "google", ..] | ["net", "recaptcha", ..] => Some(CaptchaService::Recaptcha),
        _ => None,
    }
}

/// Rejects an empty list, which could mean either all product groups or none.
fn deserialize_product_groups<'de, D: Deserializer<'de>>(
    input: D,
) -> Result<Option<BTreeSet<GroupId>>, D::Error> {
    deserialize_and_convert(input, |names: Option<Vec<String>>| match names {
        None => Some(None),
        Some(names) if names.is_empty() => None,
        Some(names) => names.iter().map(|name| name.parse().ok()).collect::<Option<_>>().map(Some),
    })
}

/// Deserializes optional text with `parse`. Blank text counts as not set, so an environment variable can
/// unset a value.
fn deserialize_optional_text<'de, D: Deserializer<'de>>(
    input: D,
    parse: fn(&str) -> Option<String>,
) -> Result<Option<String>, D::Error> {
    deserialize_and_convert(input, |text: Option<String>| match text.as_deref().map(str::trim) {
        None | Some("") => Some(None),
        Some(text) => parse(text).map(Some),
    })
}

fn deserialize_shop_name<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    deserialize_optional_text(input, |name| {
        (name.chars().count() <= SHOP_NAME_CHARACTERS_MAX && !name.contains(char::is_control))
            .then(|| name.to_owned())
    })
}

fn deserialize_seller<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    deserialize_optional_text(input, |text| {
        text.parse::<MessageToBuyers>().ok().map(|_| text.replace("\r\n", "\n"))
    })
}

/// Accepts only HTTP and HTTPS URLs, because the sale page navigates to them and a `javascript:` URL would
/// run code. Rejects URLs with credentials, because the page shows its URLs to every buyer.
fn deserialize_web_url<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    deserialize_optional_text(input, |text| {
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
        let has_no_credentials = url.username().is_empty() && url.password().is_none();
        (has_no_credentials && url.as_str().len() <= URL_BYTES_MAX).then(|| url.into())
    })
}

fn deserialize_color<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    deserialize_optional_text(input, |text| gateway::parse_color(text).map(gateway::format_color))
}
