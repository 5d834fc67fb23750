//! The route that creates a whole sale. Its body nests those of a product, of a group's settings and of an access mode,
//! and each part is converted as its own route converts it.

use std::collections::BTreeSet;

use api_model::SaleJson;
use api_model::request::{AccessModeBody, Body, NewSaleBody, ProductBody};
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::{AccessField, AccessMode, AccessModeKind};
use engine::sale::{CreateSale, NewProduct, SaleSchedule, SaleSettings};
use engine::{Command, Feature, GroupId, InheritedTerms, InvalidField, ProductDetails, ProductId, Refusal};

use crate::access::mode_body::to_mode;
use crate::groups::changes::reject_preconditions;
use crate::groups::settings::settings_json;
use crate::groups::settings_body::{self, SaleContext};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, post};
use crate::handler::price_limits;
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::problem::{ErrorCode, Problem};
use crate::products::edits::PRODUCT_BODY_BYTES_MAX;
use crate::products::product_body::ValidatedProduct;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/groups", "create_group", "Create a sale")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .requires_idempotency_key()
        .description(
            "Creates a group with its products, settings and access mode, atomically. The group must have no products \
             yet. The body can have 512 KiB. Photos, products with `lanes` and further products are added afterwards.",
        )
        .request_body::<NewSaleBody>()
        .json_response::<SaleJson>(201, "Returns the group's settings.")
        .response_headers(&[REPLAYED_HEADER_DOC, ("Location", "The path of the group.")])
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, create_sale);
}

async fn create_sale(mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(PRODUCT_BODY_BYTES_MAX);
    let body = request.parse_unchecked_body::<NewSaleBody>().await?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    reject_preconditions(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;

    let sale = to_command(&context, body)?;
    // Only the group's shard stores the key, so the scope includes the group.
    let path = format!("/v1/groups/{}", sale.group);
    let scoped_key = key.into_scoped(operator.role.idempotency_namespace(), format!("POST {path}"));
    let shard = context.shard_of(&ProductId::from(&sale.group));
    let command = Command::CreateSale(Box::new(sale));
    let output =
        context.submit_explaining(shard, command, scoped_key, request.deadline, explain_refusal).await?;

    let settings = settings_json(&context, &responses::expect_sale(output.response)?);
    let response = responses::with_location(json_response(StatusCode::CREATED, &settings), &path);
    Ok(responses::with_replayed_header(response, output.replayed))
}

fn to_command(context: &HandlerContext, mut body: NewSaleBody) -> Result<CreateSale, Problem> {
    // Checking the whole body first gives a wrong value its full path in the error.
    let valid = body.clone().check()?;
    NewSaleBody::check_field("closes_at", valid.closes_at.is_none() || valid.closes_at > valid.opens_at)?;
    let has_own_schedule =
        context.has(Feature::SaleSchedules, context.shard_of(&ProductId::from(&valid.group)));
    let inherits_limit = Vec::from_iter(valid.products.iter().map(|it| it.max_per_buyer.flatten().is_none()));
    apply_defaults(&mut body);

    let sale_context = SaleContext::new(context, valid.products[0].price.currency);
    let settings =
        settings_body::apply(body.settings.unwrap_or_default(), SaleSettings::default(), &sale_context)
            .map_err(|problem| in_part("settings", problem))?;
    let mode = match body.access {
        Some(access) => {
            to_mode(access, &*context.backend.access).map_err(|problem| in_part("access", problem))?.0
        }
        None => AccessMode::Open,
    };

    if matches!(&mode, AccessMode::Draw(draw) if valid.closes_at.is_some_and(|time| time <= draw.closes_at)) {
        return Err(Problem::invalid_field(
            "closes_at",
            "after `access.closes_at`, when the draw's entries close",
        ));
    }

    let mut ids = BTreeSet::new();
    let mut products = Vec::new();
    for (index, product) in body.products.into_iter().enumerate() {
        let part = format!("products[{index}]");
        let inherited = InheritedTerms { max_per_buyer: inherits_limit[index], ..InheritedTerms::default() };
        let product =
            to_product(context, &valid.group, &settings, product, has_own_schedule.then_some(inherited))
                .map_err(|it| in_part(&part, it))?;
        if !ids.insert(product.id.clone()) {
            return Err(Problem::invalid_field(&format!("{part}.id"), "different from the ids before it"));
        }
        let is_paused = product.is_paused || (!has_own_schedule && valid.paused == Some(true));
        products.push(NewProduct { is_paused, ..product });
    }

    let schedule = SaleSchedule {
        opens_at: valid.opens_at.unwrap_or_default(),
        closes_at: valid.closes_at,
        is_paused: valid.paused == Some(true),
    };
    let schedule = if has_own_schedule { schedule } else { SaleSchedule::default() };
    Ok(CreateSale { group: valid.group, products, settings, schedule, mode })
}

/// Gives the parts without their own times and limit those of the sale. Rules 7 need that, and rules 8 store no copy.
fn apply_defaults(body: &mut NewSaleBody) {
    let limit = body.settings.as_ref().and_then(|settings| settings.max_per_buyer.flatten());
    for product in &mut body.products {
        product.max_per_buyer = Some(product.max_per_buyer.flatten().or(limit));
        product.opens_at.get_or_insert_with(|| body.opens_at.clone());
        product.closes_at.get_or_insert_with(|| body.closes_at.clone());
    }

    let has_opening = |access: &&mut AccessModeBody| access.mode != AccessModeKind::Open;
    if let Some(access) = body.access.as_mut().filter(has_opening) {
        access.opens_at = access.opens_at.take().flatten().or_else(|| body.opens_at.clone()).map(Some);
    }
}

/// `inherited` is `None` under rules 7.
fn to_product(
    context: &HandlerContext,
    group: &GroupId,
    settings: &SaleSettings,
    body: ProductBody,
    inherited: Option<InheritedTerms>,
) -> Result<NewProduct, Problem> {
    let id = body.id.as_deref().and_then(|id| ProductId::new(id).ok()).filter(|id| id.group() == &**group);
    let id = id.ok_or_else(|| {
        Problem::invalid_field(
            "id",
            &format!("the group, a dot and a name, like {group}.m: {}", ProductId::EXPECTED),
        )
    })?;

    let mut product = ValidatedProduct::new(body)?;
    if product.terms.lane_count > 1 {
        return Err(Problem::invalid_request(
            "a product with `lanes` is on several shards, so it cannot be created atomically; create it with PUT \
             /v1/products/{id}",
        ));
    }
    product.total_min = price_limits::check_chargeable(
        &*context.backend.payment_provider,
        &product.terms,
        settings.allows_carts,
    )?;

    if inherited.is_none() {
        product.fit_to_rules_7();
    }
    let details = product.merge_details(ProductDetails::default());
    Ok(NewProduct {
        id,
        terms: product.terms,
        details,
        inherited: inherited.unwrap_or_default(),
        is_paused: product.paused == Some(true),
    })
}

fn explain_refusal(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::Invalid(InvalidField::Access(AccessField::DrawClosesAt)) => {
            in_part("access", refusal.into())
        }
        _ => refusal.into(),
    }
}

fn in_part(part: &str, problem: Problem) -> Problem {
    let detail = format!("in `{part}`, {}", problem.detail());
    problem.with_detail(detail)
}
