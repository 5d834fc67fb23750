//! Routes that read and change the settings of a group's sale.

use std::time::Instant;

use api_model::SaleJson;
use api_model::request::{ChargeFault, SalePatch, check_charges};
use axum::http::StatusCode;
use axum::response::Response;
use engine::sale::{SaleSettings, SaleView, SetSale};
use engine::{Command, Currency, Feature, GroupId, PaymentMode, ProductId, ProductStatus, Query, SaleTerms};

use super::changes::{explain_group_not_found, reject_preconditions};
use super::settings_body::{self, SaleContext};
use super::state;
use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, patch};
use crate::handler::responses::{expect_sale, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/groups/{group}";
/// Fits the longest description with every character escaped.
const BODY_BYTES_MAX: usize = 256 * 1024;
/// How often a patch is merged again after a concurrent change.
const MERGES_MAX: usize = 5;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get(PATH, "get_group", "Retrieve a group's state and settings")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<SaleJson>(200, "Returns the state, the totals and the settings.")
        .register(table, RouteCategory::Operator, get_settings);
    patch(PATH, "update_group", "Change a group's settings")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("Repeating the request changes nothing. A hold keeps its charges until it is edited.")
        .request_body::<SalePatch>()
        .json_response::<SaleJson>(200, "Returns the new settings.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, update_settings);
}

impl ResponseObject for SaleJson {}

async fn get_settings(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let (sale, totals) = tokio::join!(
        read_settings(&context, &group, request.deadline),
        state::read_totals(&context, &group, request.deadline)
    );

    let mut json = settings_json(&context, &sale?);
    if let Some(totals) = totals {
        state::add_state(&context, &mut json, &totals);
    }
    Ok(json_response(StatusCode::OK, &json))
}

async fn update_settings(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.raise_body_limit(BODY_BYTES_MAX);
    let patch = request.parse_unchecked_body::<SalePatch>().await?;
    reject_preconditions(&request.headers)?;
    let context = request.authorize()?;

    let shard = context.shard_of(&ProductId::from(&group));
    let deadline = request.deadline;
    context.catch_up_shards(vec![shard], deadline).await?;
    for _ in 0..MERGES_MAX {
        let sale = read_settings(&context, &group, deadline).await?;
        let old = SaleJson::from(&sale);
        let SaleView { revision, settings, .. } = sale;
        let currency = currency_of(&context, &group)?;
        let settings = settings_body::apply(patch.clone(), settings, &SaleContext::new(&context, currency))?;
        if settings.extension.max_per_buyer > old.max_per_buyer {
            check_limit_is_chargeable(&context, &group, &settings)?;
        }

        let command =
            Command::SetSale(Box::new(SetSale { group: group.clone(), settings, if_revision: revision }));
        match context.submit(shard, command, None, deadline).await {
            Err(problem) if problem.code() == ErrorCode::PreconditionFailed => {}
            result => {
                let mut new = settings_json(&context, &expect_sale(result?.response)?);
                new.warnings = settings_body::warnings(&patch, &old, &new);
                if let Some(limit) = patch.max_per_buyer.flatten()
                    && context.catch_up_shards(vec![shard], deadline).await.is_ok()
                {
                    new.warnings.extend(lower_limits_warning(&context, &group, limit));
                }
                return Ok(json_response(StatusCode::OK, &new));
            }
        }
    }

    Err(Problem::new(ErrorCode::Conflict, "other requests keep changing these settings; repeat the request"))
}

/// Checks the products that would take the sale's limit, as a change of their own limit would.
fn check_limit_is_chargeable(
    context: &HandlerContext,
    group: &GroupId,
    settings: &SaleSettings,
) -> Result<(), Problem> {
    if !context.has(Feature::SaleSchedules, context.shard_of(&ProductId::from(group))) {
        return Ok(());
    }
    let max_per_buyer = settings.extension.max_per_buyer.unwrap_or(1);
    for product in context.cached_products_of(group) {
        let terms = SaleTerms { max_per_buyer, ..product.terms.clone() };
        let provider = context.backend.payment_provider.amount_limits(terms.price.currency);
        if let Some(limits) = provider.filter(|_| terms.payment_mode == PaymentMode::Provider)
            && product.status != ProductStatus::Archived
            && product.own_terms.max_per_buyer.is_none()
            && let Err(ChargeFault::BuyerLimit { chargeable_units }) = check_charges(&terms, limits, true)
        {
            let expected = format!(
                "at most {chargeable_units}, because the payment provider cannot charge for more of {}; or give that \
                 product its own limit first",
                product.id
            );
            return Err(Problem::invalid_field("max_per_buyer", &expected));
        }
    }
    Ok(())
}

/// A product's own limit would silently hold back a higher one.
fn lower_limits_warning(context: &HandlerContext, group: &GroupId, limit: u32) -> Option<String> {
    let products = context.cached_products_of(group);
    let mut lower =
        products.iter().filter(|it| it.status != ProductStatus::Archived && it.terms.max_per_buyer < limit);
    let first = lower.next()?;

    let others = match lower.count() {
        0 => String::new(),
        count => format!(" and of {count} more"),
    };
    Some(format!(
        "the own `max_per_buyer` of {}{others} is below {limit}, and applies too; clear it if one buyer may have {limit} \
         of the same product",
        first.id
    ))
}

pub(crate) fn settings_json(context: &HandlerContext, sale: &SaleView) -> SaleJson {
    let has_page = context.check_group_has_page(&sale.group).is_ok();
    let page_url = has_page.then(|| format!("{}/shop/{}", context.sale_page_origin(), sale.group));
    SaleJson { page_url, ..sale.into() }
}

pub(super) async fn read_settings(
    context: &HandlerContext,
    group: &GroupId,
    deadline: Instant,
) -> Result<SaleView, Problem> {
    let shard = context.shard_of(&ProductId::from(group));
    expect_sale(
        context.query(shard, Query::Sale(group.clone()), deadline).await.map_err(explain_group_not_found)?,
    )
}

/// Returns the currency of one of the group's products. The shard checks that the others agree.
fn currency_of(context: &HandlerContext, group: &GroupId) -> Result<Currency, Problem> {
    let products = context.cached_products_of(group);
    let product = products.iter().min_by_key(|product| product.status == ProductStatus::Archived);
    Ok(product.ok_or(SubmitError::Unavailable)?.terms.price.currency)
}
