//! Settings of the sale page, the web page that flashsale hosts for buyers. The page's content security
//! policy is derived from these settings.

use std::collections::{BTreeMap, BTreeSet};

use api_model::image_path;
use engine::storefront::Brand;
use engine::{GroupId, Language};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::context::HandlerContext;
use super::waiting_page_options::WaitingPageOptions;
use crate::http::html::ContentSecurityPolicy;
use crate::http::problem::Problem;

#[derive(Clone, Debug, Default)]
pub struct SalePageConfig {
    /// The product groups that have a sale page, or `None` if all do.
    pub product_groups: Option<BTreeSet<GroupId>>,
    /// The shop's public origin, if it is configured.
    pub url: Option<String>,
    pub profile: ShopProfile,
    /// `None` if no payment provider is configured.
    pub payment_form: Option<PaymentFormKind>,
    pub is_test_mode: bool,
    /// The CAPTCHA that suspected bots must solve. If `None`, they solve a proof of work instead.
    pub captcha: Option<CaptchaWidget>,
    pub openid: Option<OpenIdClient>,
    /// The kinds of mail that are sent.
    pub mails: Vec<&'static str>,
    /// The language of sales that set none. `None` is English.
    pub language: Option<Language>,
    /// For each language, the page's texts that differ from the English ones in its script.
    pub messages: BTreeMap<Language, Messages>,
    /// What only the waiting page of gates uses.
    pub waiting: WaitingPageOptions,
}

/// The identity provider at which the page signs buyers in, by OpenID Connect.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct OpenIdClient {
    pub issuer: String,
    pub client_id: String,
}

/// Texts by key.
pub type Messages = BTreeMap<String, String>;

/// The shop's branding and links.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct ShopProfile {
    #[schema(required)]
    pub name: Option<String>,
    #[schema(required)]
    pub logo_url: Option<String>,
    /// The accent color, as `#rrggbb`.
    #[schema(required)]
    pub color: Option<String>,
    /// The page that signs a buyer in. It gets the query parameter `return_to`.
    #[schema(required)]
    pub login_url: Option<String>,
    /// The page that collects an `external` payment. It gets the query parameters `reservation_id` and
    /// `return_to`.
    #[schema(required)]
    pub checkout_url: Option<String>,
    #[schema(inline)]
    pub contact: ContactDetails,
    /// Whether the page asks Stripe to send the buyer a receipt.
    pub stripe_receipts: bool,
    /// The seller's legal name, address and contact details, as plain text.
    #[schema(required)]
    pub seller: Option<String>,
    /// The terms that a buyer must accept before paying.
    #[schema(required)]
    pub terms_url: Option<String>,
    #[schema(required)]
    pub privacy_url: Option<String>,
    /// The withdrawal policy. If it is set, a buyer can ask to withdraw from an order.
    #[schema(required)]
    pub withdrawal_url: Option<String>,
}

impl ShopProfile {
    /// Returns the profile with the logo and color that an operator has set. `base` precedes the logo's path.
    #[must_use]
    pub fn with_brand(&self, Brand { logo, color }: Brand, base: &str) -> ShopProfile {
        let mut profile = self.clone();
        profile.logo_url = logo.map(|id| format!("{base}{}", image_path(&id))).or(profile.logo_url);
        profile.color = color.map(format_color).or(profile.color);
        profile
    }
}

/// The contact details that a buyer enters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ContactDetails {
    /// A name, an email address and a postal address.
    #[default]
    Shipping,
    Email,
    None,
}

/// The form in which a buyer enters card details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PaymentFormKind {
    /// Stripe's Payment Element.
    Stripe,
    /// A list of the provider simulator's test cards.
    TestCards,
}

api_model::api_enum!(PaymentFormKind {
    Stripe => "stripe",
    TestCards => "test_cards",
});

/// The CAPTCHA widget that the sale page shows to suspected bots.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct CaptchaWidget {
    #[schema(inline)]
    pub service: CaptchaService,
    /// The action name that the page passes to the widget. The CAPTCHA service must report it back.
    #[schema(required)]
    pub action: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CaptchaService {
    Turnstile,
    Hcaptcha,
    Recaptcha,
}

/// Pairs of a content security policy directive and the sources that it must allow.
type CspSources = &'static [(&'static str, &'static [&'static str])];

/// The sources that Stripe.js, 3-D Secure and Stripe Link require. Google Maps is left out, because only
/// Stripe's Address Element needs it and the page does not use that element.
const STRIPE_SOURCES: CspSources = &[
    ("script-src", &["https://js.stripe.com", "https://*.js.stripe.com"]),
    ("frame-src", &["https://js.stripe.com", "https://*.js.stripe.com", "https://hooks.stripe.com"]),
    ("connect-src", &["https://api.stripe.com"]),
    ("frame-src", STRIPE_LINK_HOSTS),
    ("connect-src", STRIPE_LINK_HOSTS),
];
/// Only the discovery document knows the provider's endpoints, which are often on other hosts than the issuer.
const OPENID_SOURCES: CspSources = &[("connect-src", &["https:"])];
const LOCAL_OPENID_SOURCES: CspSources = &[("connect-src", &["http://localhost:*", "http://127.0.0.1:*"])];
const STRIPE_LINK_HOSTS: &[&str] = &["https://link.com", "https://*.link.com"];
const TURNSTILE_HOSTS: &[&str] = &["https://challenges.cloudflare.com"];
const HCAPTCHA_HOSTS: &[&str] = &["https://hcaptcha.com", "https://*.hcaptcha.com"];
const RECAPTCHA_URL: &str = "https://www.google.com/recaptcha/";

impl CaptchaService {
    fn csp_sources(self) -> CspSources {
        match self {
            CaptchaService::Turnstile => &[("script-src", TURNSTILE_HOSTS), ("frame-src", TURNSTILE_HOSTS)],
            CaptchaService::Hcaptcha => &[
                ("script-src", HCAPTCHA_HOSTS),
                ("frame-src", HCAPTCHA_HOSTS),
                ("style-src", HCAPTCHA_HOSTS),
                ("connect-src", HCAPTCHA_HOSTS),
            ],
            CaptchaService::Recaptcha => &[
                ("script-src", &[RECAPTCHA_URL, "https://www.gstatic.com/recaptcha/"]),
                ("frame-src", &[RECAPTCHA_URL, "https://recaptcha.google.com/recaptcha/"]),
                ("connect-src", &[RECAPTCHA_URL]),
            ],
        }
    }
}

impl SalePageConfig {
    /// Returns the language and texts of a sale, or those of the shop if the sale's are unknown.
    pub(crate) fn messages(&self, language: Option<&Language>) -> (&str, &Messages) {
        static BUILT_IN: Messages = Messages::new();
        let found =
            language.into_iter().chain(&self.language).find_map(|tag| self.messages.get_key_value(tag));
        found.map_or(("en", &BUILT_IN), |(language, messages)| (language, messages))
    }

    /// Returns the page's policy, which allows only the outside services that are in use.
    pub(crate) fn content_security_policy(&self) -> ContentSecurityPolicy {
        let payment_sources = (self.payment_form == Some(PaymentFormKind::Stripe)).then_some(STRIPE_SOURCES);
        let captcha_sources = self.captcha.as_ref().map(|widget| widget.service.csp_sources());
        let openid_sources = self.openid.as_ref().map(|client| match client.issuer.starts_with("https:") {
            true => OPENID_SOURCES,
            false => LOCAL_OPENID_SOURCES,
        });
        let sources = payment_sources.into_iter().chain(captcha_sources).chain(openid_sources).flatten();
        sources.fold(ContentSecurityPolicy::default().allow_remote_images(), |csp, (directive, hosts)| {
            csp.allow(directive, hosts)
        })
    }
}

pub fn format_color(channels: [u8; 3]) -> String {
    format!("#{}", hex::encode(channels))
}

impl HandlerContext {
    /// Returns the settings, or `not_found` if the sale page is off.
    pub(crate) fn sale_page_config(&self) -> Result<&SalePageConfig, Problem> {
        let detail = "the sale page is off; set `shop.enabled = true` in the configuration";
        self.sale_page.as_ref().ok_or_else(|| Problem::not_found().with_detail(detail))
    }

    /// Returns `not_found` if the sale page is off, or if the settings list the allowed groups and omit
    /// `group`.
    pub(crate) fn check_group_has_page(&self, group: &str) -> Result<(), Problem> {
        let groups = self.sale_page_config()?.product_groups.as_ref();
        let is_listed =
            groups.is_none_or(|groups| group.parse().is_ok_and(|id: GroupId| groups.contains(&id)));
        if is_listed { Ok(()) } else { Err(no_sale_page_problem()) }
    }

    /// Returns `shop.url`, or an empty text if it is not set.
    pub(crate) fn sale_page_origin(&self) -> &str {
        self.sale_page.as_ref().and_then(|config| config.url.as_deref()).unwrap_or_default()
    }
}

/// Returns the error for a group without a sale page. The error is the same for every cause, so that it does
/// not reveal whether an unlisted group exists.
pub(crate) fn no_sale_page_problem() -> Problem {
    Problem::not_found().with_detail(
        "this group has no sale page; it needs a product that is not archived, and an entry in `shop.groups` \
         if that is set",
    )
}
