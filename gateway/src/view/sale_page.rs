//! The JSON responses behind the sale page, the storefront that this server hosts for a product group. They
//! are public, so they contain no SKUs or metadata.

use std::sync::Arc;

use engine::access::{AccessModeKind, AccessView};
use engine::quota::QuotaRoom;
use engine::sale::SaleView;
use engine::view::ProductView;
use engine::{PaymentMode, ProductStatus};
use serde::Serialize;
use utoipa::ToSchema;

use super::product::{PriceJson, optional_opens_at};
use super::sale_settings::SaleJson;
use super::{DrawJson, QueueStatusJson};
use crate::api_enum::ApiEnum;
use crate::context::HandlerContext;
use crate::html::LinkPreview;
use crate::identity::BuyerAuth;
use crate::json::{SerializeAsString, Timestamp};
use crate::sale_page::{CaptchaWidget, Messages, PaymentFormKind, SalePageConfig, ShopProfile};
use crate::{schemas, time};

/// The settings and products of a group's sale page.
#[derive(Serialize, ToSchema)]
#[schema(as = SalePage)]
pub(crate) struct SalePageJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    shop: &'a ShopProfile,
    #[schema(inline)]
    identity: BuyerIdentityMode,
    /// Null without a payment provider.
    #[schema(schema_with = schemas::enum_or_null::<PaymentFormKind>, required)]
    payment_form: Option<&'static str>,
    /// Null if challenges are proofs of work.
    #[schema(required)]
    captcha: Option<&'a CaptchaWidget>,
    products: Vec<SalePageProductJson<'a>>,
    sale: SaleJson<'a>,
    /// Whether buyers can sign in by email.
    email_sign_in: bool,
    /// The kinds of mail that the shop sends, such as `offer`.
    mails: &'a [&'a str],
    language: &'a str,
    /// The page's texts that differ from the built-in English ones.
    #[schema(value_type = BTreeMap<String, String>)]
    messages: &'a Messages,
}

/// The shop's front page.
#[derive(Serialize, ToSchema)]
#[schema(as = FrontPage)]
pub(crate) struct FrontPageJson<'a> {
    pub(crate) shop: &'a ShopProfile,
    pub(crate) language: &'a str,
    /// The page's texts that differ from the built-in English ones.
    #[schema(value_type = BTreeMap<String, String>)]
    pub(crate) messages: &'a Messages,
    pub(crate) sales: Vec<ListedSaleJson>,
}

/// A sale on the front page.
#[derive(Serialize, ToSchema)]
#[schema(as = ListedSale)]
pub(crate) struct ListedSaleJson {
    group: String,
    title: String,
    #[schema(required)]
    image_url: Option<String>,
    /// The lowest price, in the smallest currency unit.
    amount: u64,
    currency: String,
    /// Whether some products cost more.
    prices_vary: bool,
    /// The status of the product that is closest to being on sale.
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    status: &'static str,
    /// Whether no unit is available or held.
    sold_out: bool,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
}

impl ListedSaleJson {
    /// Returns `None` without products.
    pub(crate) fn new(sale: &SaleView, products: &[Arc<ProductView>]) -> Option<ListedSaleJson> {
        let price = products.iter().map(|product| product.terms.price).min_by_key(|price| price.amount)?;
        let lead = products.iter().min_by_key(|product| {
            (
                product.status != ProductStatus::Open,
                product.status == ProductStatus::Closed,
                product.terms.opens_at,
            )
        })?;
        let preview = LinkPreview::new(sale, products);
        Some(ListedSaleJson {
            group: sale.group.to_string(),
            title: preview.title.to_owned(),
            image_url: preview.image_url.map(str::to_owned),
            amount: price.amount,
            currency: price.currency.to_string(),
            prices_vary: products.iter().any(|product| product.terms.price != price),
            status: lead.status.api_name(),
            sold_out: products.iter().all(|product| product.room().unsold == 0),
            opens_at: optional_opens_at(lead.terms.opens_at),
        })
    }
}

/// The way that a buyer is identified: by a JWT, or by an unverified `Buyer-Id` header.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Identity)]
enum BuyerIdentityMode {
    Jwt,
    Test,
}

/// The public fields of a product.
#[derive(Serialize, ToSchema)]
#[schema(as = SalePageProduct)]
pub(super) struct SalePageProductJson<'a> {
    id: &'a str,
    name: &'a str,
    #[schema(required)]
    article: Option<&'a str>,
    #[schema(required)]
    description: Option<&'a str>,
    #[schema(required)]
    image_url: Option<&'a str>,
    price: PriceJson<'a>,
    max_per_buyer: u32,
    #[schema(required)]
    max_per_buyer_in_group: Option<u32>,
    hold_seconds: u64,
    #[schema(schema_with = schemas::enum_of::<PaymentMode>)]
    payment: &'static str,
    waitlist: bool,
    require_charges: bool,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
    #[schema(schema_with = schemas::time_or_null, required)]
    closes_at: Option<Timestamp>,
    revision: u64,
}

impl<'a> SalePageJson<'a> {
    pub(crate) fn new(
        sale: &'a SaleView,
        config: &'a SalePageConfig,
        context: &HandlerContext,
        products: &'a [Arc<ProductView>],
    ) -> SalePageJson<'a> {
        let (language, messages) = config.messages(sale.settings.language.as_ref());
        SalePageJson {
            group: &sale.group,
            sale: sale.into(),
            email_sign_in: context.authenticator.email_sign_in().is_some(),
            mails: &config.mails,
            language,
            messages,
            shop: &config.profile,
            identity: if matches!(context.authenticator.buyer_auth(), BuyerAuth::Open) {
                BuyerIdentityMode::Test
            } else {
                BuyerIdentityMode::Jwt
            },
            payment_form: config.payment_form.map(ApiEnum::api_name),
            captcha: config.captcha.as_ref(),
            products: products.iter().map(|product| SalePageProductJson::new(product)).collect(),
        }
    }
}

impl<'a> SalePageProductJson<'a> {
    pub(super) fn new(product: &'a ProductView) -> SalePageProductJson<'a> {
        let terms = &product.terms;
        let details = &product.details;
        SalePageProductJson {
            id: &product.id,
            name: &terms.name,
            article: details.article.as_deref(),
            description: details.description.as_deref(),
            image_url: details.image_url.as_deref(),
            price: PriceJson {
                amount: terms.price.amount,
                currency: SerializeAsString(&terms.price.currency),
            },
            max_per_buyer: terms.max_per_buyer,
            max_per_buyer_in_group: terms.max_per_buyer_in_group,
            hold_seconds: terms.hold_duration.0 / 1_000,
            payment: terms.payment_mode.api_name(),
            waitlist: details.has_waitlist,
            require_charges: details.require_charges,
            opens_at: optional_opens_at(terms.opens_at),
            closes_at: terms.closes_at.map(Timestamp),
            revision: product.revision,
        }
    }
}

/// The parts of a sale page that change during the sale.
#[derive(Serialize, ToSchema)]
#[schema(as = SalePageStock)]
pub(crate) struct SalePageStockJson<'a> {
    /// The server's time. Add the `Age` header if a cache served the response.
    #[schema(schema_with = schemas::time)]
    now: Timestamp,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    mode: &'static str,
    products: Vec<ProductStockJson<'a>>,
    /// The `revision` of the group's settings.
    sale_revision: u64,
    /// Present if the group has access codes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) has_codes: Option<bool>,
    /// The queue's status, if `mode` is `queue`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    queue: Option<QueueStatusJson<'a>>,
    /// The draw, if `mode` is `draw`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    draw: Option<DrawJson<'a>>,
    /// The longest time to wait before the next request. It depends on the state of the sale and on the load.
    #[schema(required = false)]
    poll_after_seconds: u64,
}

/// A product's status and stock.
#[derive(Serialize, ToSchema)]
#[schema(as = SalePageProductStock)]
pub(super) struct ProductStockJson<'a> {
    id: &'a str,
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    status: &'static str,
    /// The units for which both the stock and all quotas have room.
    available: u64,
    /// The further units that become available if every hold ends unpaid.
    held: u64,
    revision: u64,
}

impl<'a> ProductStockJson<'a> {
    pub(super) fn new(product: &'a ProductView) -> ProductStockJson<'a> {
        let QuotaRoom { available, unsold } = product.room();
        let status = product.status.api_name();
        let revision = product.revision;
        ProductStockJson { id: &product.id, status, available, held: unsold - available, revision }
    }
}

impl<'a> SalePageStockJson<'a> {
    pub(crate) fn new(
        (access, unsold_units): (&'a AccessView, u64),
        sale_revision: u64,
        products: &'a [Arc<ProductView>],
        poll_after_seconds: u64,
    ) -> SalePageStockJson<'a> {
        let products = products.iter().map(|product| ProductStockJson::new(product));
        SalePageStockJson {
            now: Timestamp(time::now()),
            mode: access.mode.api_name(),
            products: products.collect(),
            sale_revision,
            has_codes: None,
            queue: access.queue.is_some().then(|| QueueStatusJson::new(access, unsold_units)),
            draw: access.draw.as_ref().filter(|_| access.mode == AccessModeKind::Draw).map(DrawJson::from),
            poll_after_seconds,
        }
    }
}
