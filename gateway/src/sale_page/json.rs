//! The JSON responses behind the sale page, the storefront that this server hosts for a product group. They
//! are public, so they contain no SKUs or metadata.

use std::sync::Arc;

use api_model::{
    ApiEnum, DrawJson, OutlookBuilder, ProductStockJson, SaleJson, SalePageProductJson, SalePageStockJson,
    image_path, optional_opens_at, schemas, time_text,
};
use engine::ProductStatus;
use engine::access::{AccessModeKind, AccessView, DrawPhase};
use engine::sale::SaleView;
use engine::view::ProductView;
use serde::Serialize;
use utoipa::ToSchema;

use crate::handler::context::HandlerContext;
use crate::handler::queue_progress::queue_status_json;
use crate::handler::sale_page_config::{
    CaptchaWidget, Messages, OpenIdClient, PaymentFormKind, SalePageConfig, ShopProfile,
};
use crate::http::html::LinkPreview;
use crate::http::identity::BuyerAuth;
use crate::http::time;
use crate::storefront::photos::GroupPhotos;

/// The settings and products of a group's sale page.
#[derive(Serialize, ToSchema)]
#[schema(as = SalePage)]
pub(crate) struct SalePageJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    shop: ShopProfile,
    #[schema(inline)]
    identity: BuyerIdentityMode,
    /// Null without a payment provider.
    #[schema(schema_with = schemas::enum_or_null::<PaymentFormKind>, required)]
    payment_form: Option<&'static str>,
    /// Whether the payment provider has test keys, so that only test cards are accepted.
    test_mode: bool,
    /// Null if challenges are proofs of work.
    #[schema(required)]
    captcha: Option<&'a CaptchaWidget>,
    products: Vec<SalePageProductJson>,
    sale: SaleJson,
    /// Whether the seller has cancelled the sale. Only its settings can then be retrieved.
    pub(super) cancelled: bool,
    /// Whether buyers can sign in by email.
    email_sign_in: bool,
    /// Null unless buyers can sign in by OpenID Connect.
    #[schema(required)]
    openid: Option<&'a OpenIdClient>,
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
    pub(crate) shop: ShopProfile,
    /// Whether buyers can sign in by email.
    pub(crate) email_sign_in: bool,
    /// Null unless buyers can sign in by OpenID Connect.
    #[schema(required)]
    pub(crate) openid: Option<&'a OpenIdClient>,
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
    opens_at: Option<String>,
    /// Present if the group is sold by a draw. Nobody can then reserve, whatever `status` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::enum_of::<DrawPhase>)]
    draw_status: Option<&'static str>,
}

impl ListedSaleJson {
    /// Returns `None` without products.
    pub(crate) fn new(
        context: &HandlerContext,
        sale: &SaleView,
        access: Option<&AccessView>,
        products: &[Arc<ProductView>],
    ) -> Option<ListedSaleJson> {
        let price = products.iter().map(|product| product.terms.price).min_by_key(|price| price.amount)?;
        let lead = products.iter().min_by_key(|product| {
            (
                product.status != ProductStatus::Open,
                product.status == ProductStatus::Closed,
                product.terms.opens_at,
            )
        })?;
        let preview = link_preview(context, sale, products);
        let draw = access.filter(|it| it.mode == AccessModeKind::Draw).and_then(|it| it.draw.as_ref());
        Some(ListedSaleJson {
            group: sale.group.to_string(),
            title: preview.title.to_owned(),
            image_url: preview.image_url,
            amount: price.amount,
            currency: price.currency.to_string(),
            prices_vary: products.iter().any(|product| product.terms.price != price),
            status: lead.status.api_name(),
            sold_out: products.iter().all(|product| product.room().unsold == 0),
            opens_at: optional_opens_at(lead.terms.opens_at),
            draw_status: draw.map(|draw| draw.progress.phase.api_name()),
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

impl<'a> SalePageJson<'a> {
    pub(crate) fn new(
        sale: &'a SaleView,
        config: &'a SalePageConfig,
        context: &HandlerContext,
        products: &'a [Arc<ProductView>],
    ) -> SalePageJson<'a> {
        let (language, messages) = config.messages(sale.settings.language.as_ref());
        let photos = GroupPhotos::new(context, &sale.group);
        SalePageJson {
            group: &sale.group,
            sale: sale.into(),
            cancelled: false,
            email_sign_in: context.authenticator.email_sign_in().is_some(),
            openid: config.openid.as_ref(),
            mails: &config.mails,
            language,
            messages,
            shop: config.profile.with_brand(context.storefront().brand, ""),
            identity: if matches!(context.authenticator.buyer_auth(), BuyerAuth::Open) {
                BuyerIdentityMode::Test
            } else {
                BuyerIdentityMode::Jwt
            },
            payment_form: config.payment_form.map(ApiEnum::api_name),
            test_mode: config.is_test_mode,
            captcha: config.captcha.as_ref(),
            products: products.iter().map(|product| photos.product_json(product)).collect(),
        }
    }
}

pub(crate) fn page_stock_json(
    (access, unsold_units): (&AccessView, u64),
    sale_revision: u64,
    products: &[Arc<ProductView>],
    poll_after_seconds: u64,
) -> SalePageStockJson {
    let now = time::now();
    let mut outlook = OutlookBuilder::default();
    for product in products {
        outlook.add(product, now);
    }

    let products = products.iter().map(|product| ProductStockJson::new(product));
    SalePageStockJson {
        now: time_text(now),
        mode: access.mode.into(),
        state: Some(outlook.finish(Some(access), now).state.into()),
        products: products.collect(),
        sale_revision,
        has_codes: None,
        queue: access.queue.is_some().then(|| queue_status_json(access, unsold_units)),
        draw: access.draw.as_ref().filter(|_| access.mode == AccessModeKind::Draw).map(DrawJson::from),
        poll_after_seconds: Some(poll_after_seconds),
    }
}

/// Takes what the sale's settings lack from its first product.
pub(super) fn link_preview<'a>(
    context: &HandlerContext,
    sale: &'a SaleView,
    products: &'a [Arc<ProductView>],
) -> LinkPreview<'a> {
    let settings = &sale.settings;
    let mut products = Vec::from_iter(products);
    products.sort_by_key(|product| product.details.position.map_or(u64::MAX, u64::from));
    let first = products.first().copied();
    let photos = GroupPhotos::new(context, &sale.group);
    // A messenger needs an absolute URL.
    let origin = context.sale_page_origin();
    let image_of = |product: &Arc<ProductView>| match photos.of(product).first() {
        Some(photo) => Some(format!("{origin}{}", image_path(photo))),
        None => product.details.image_url.as_deref().map(String::from),
    };
    LinkPreview {
        title: settings
            .title
            .as_deref()
            .or(first.map(|it| it.details.article.as_deref().unwrap_or(&it.terms.name)))
            .unwrap_or(&sale.group),
        description: settings.description.as_deref().or_else(|| first?.details.description.as_deref()),
        image_url: settings
            .image_url
            .as_deref()
            .map(String::from)
            .or_else(|| products.into_iter().find_map(image_of)),
    }
}
