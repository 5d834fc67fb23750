//! Routes that change a product's fields and status. A product's stock can be split into lanes, one per
//! shard. These routes read the product from lane 0, which always has its current settings.

use std::sync::Arc;
use std::time::Instant;

use api_model::request::ProductBody;
use api_model::{OutlookBuilder, ProductJson, SaleOutlook, SaleState, has_ended, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{ChangeStatus, PutProduct, SaveProduct, StatusChange};
use engine::sale::SaleSettings;
use engine::view::ProductView;
use engine::{Command, Feature, GroupId, Money, PaymentMode, ProductId, ProductStatus, Query, SaleTerms};
use utoipa::openapi::Object;

use super::product_body::{ProductPatch, ValidatedProduct, check_id};
use super::reads::ETAG_HEADER_DOC;
use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::etag_precondition::Precondition;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, parameters, patch, post, put};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::stream_ticket::StreamUrlSigner;
use crate::handler::{price_limits, responses};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

/// Body size limit for an admin's product edits. It fits the largest product description and metadata, even
/// if the client escapes every character.
pub(crate) const PRODUCT_BODY_BYTES_MAX: usize = 512 << 10;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    put("/v1/products/{id}", "put_product", "Create or replace a product")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Omitted `hold_seconds`, `payment` and `lanes` are reset to their defaults. Other omitted fields are \
             kept, and a new product takes omitted times and limits from its sale. `stock` is the initial stock.",
        )
        .parameters([
            parameters::if_match_header(),
            parameters::optional_header(
                "If-None-Match",
                etag_wildcard_schema(),
                "Set to `*` to create the product only if it does not exist.",
            ),
        ])
        .request_body::<ProductBody>()
        .json_response::<ProductJson>(201, "Returns the created product.")
        .response_headers(&[ETAG_HEADER_DOC, ("Location", "The path of the product.")])
        .json_response::<ProductJson>(200, "Returns the updated product.")
        .response_headers(&[ETAG_HEADER_DOC])
        .error_codes(&[ErrorCode::PreconditionFailed, ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, put_product);
    patch("/v1/products/{id}", "update_product", "Update a product")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .parameters([parameters::if_match_header()])
        .derived_request_body(ProductPatch::SCHEMA_NAME, ProductPatch::schema())
        .json_response::<ProductJson>(200, "Returns the updated product. Fields that you omit are unchanged.")
        .response_headers(&[ETAG_HEADER_DOC])
        .error_codes(&[ErrorCode::PreconditionFailed, ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, update_product);

    let mut declare_status_route = |path, id, summary, change| {
        post(path, id, summary)
            .requires_auth(AuthRequirement::Role(Role::Admin))
            .requires_idempotency_key()
            .parameters([parameters::if_match_header()])
            .requires_empty_body()
            .json_response::<ProductJson>(200, "Returns the updated product.")
            .response_headers(&[ETAG_HEADER_DOC, REPLAYED_HEADER_DOC])
            .error_codes(&[ErrorCode::PreconditionFailed, ErrorCode::Conflict])
            .register(table, RouteCategory::Operator, move |id, request| change_status(id, request, change));
    };
    declare_status_route(
        "/v1/products/{id}/pause",
        "pause_product",
        "Pause a product's sale",
        StatusChange::Pause,
    );
    declare_status_route(
        "/v1/products/{id}/resume",
        "resume_product",
        "Resume a product, or publish a draft",
        StatusChange::Resume,
    );
    declare_status_route(
        "/v1/products/{id}/archive",
        "archive_product",
        "Archive a product permanently",
        StatusChange::Archive,
    );
}

async fn put_product(PathId(id): PathId<ProductId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(PRODUCT_BODY_BYTES_MAX);
    check_id_usable_in_url(&id)?;
    let body = request.parse_unchecked_body::<ProductBody>().await?;
    check_id(&body, &id)?;
    let revision = body.revision;
    let mut validated_product = ValidatedProduct::new(body)?;
    let precondition = match (Precondition::from_headers(&request.headers)?, revision) {
        // A body with a `revision` was copied from an earlier response. Require that revision, so that the
        // request cannot undo later edits.
        (Precondition::None, Some(revision)) => Precondition::RevisionIn(vec![revision]),
        (precondition, _) => precondition,
    };

    let context = request.authorize()?;
    context.check_lane_count(validated_product.terms.lane_count)?;
    validated_product.total_min =
        check_price(&context, &id, &validated_product.terms, request.deadline).await?;

    let stock = validated_product.terms.stock;
    let lane_count = validated_product.terms.lane_count;
    let edit = |_: Option<&ProductView>| Ok(validated_product.clone());
    let result = compare_and_swap_product(&context, &id, &precondition, request.deadline, edit).await;

    match result {
        Err(problem) if problem.code() == ErrorCode::Conflict && problem.has_current_status() => {
            let stored = context.read_lane(&id, 0, request.deadline).await?;
            Err(explain_conflict(problem, stored.as_deref(), stock, lane_count))
        }
        Err(problem) if problem.has_reason("similar_id") => Err(name_similar_id(&context, &id, problem)),
        result => saved_product_response(result?, &context.stream_url_signer(context.credential(&request))),
    }
}

/// Runs [`price_limits::check_chargeable`]. Reads the group's settings only if the result depends on them.
async fn check_price(
    context: &HandlerContext,
    id: &ProductId,
    terms: &SaleTerms,
    deadline: Instant,
) -> Result<Option<Money>, Problem> {
    let check = |allows_carts| {
        price_limits::check_chargeable(&*context.backend.payment_provider, terms, allows_carts)
    };
    let is_below_minimum = matches!(check(true), Ok(Some(_)));
    check(is_below_minimum && allows_low_prices(context, id.group(), deadline).await?)
}

/// Returns whether a group can have prices below the provider's minimum charge.
pub(super) async fn allows_low_prices(
    context: &HandlerContext,
    group: &str,
    deadline: Instant,
) -> Result<bool, Problem> {
    Ok(read_settings(context, group, deadline).await?.allows_carts)
}

/// Returns the defaults for a group without products.
async fn read_settings(
    context: &HandlerContext,
    group: &str,
    deadline: Instant,
) -> Result<SaleSettings, Problem> {
    let Ok(group) = GroupId::new(group) else { return Ok(SaleSettings::default()) };
    let shard = context.shard_of(&ProductId::from(&group));
    match context.query(shard, Query::Sale(group), deadline).await {
        Err(problem) if problem.code() == ErrorCode::NotFound => Ok(SaleSettings::default()),
        response => Ok(responses::expect_sale(response?)?.settings),
    }
}

/// Changes only the given fields.
async fn update_product(PathId(id): PathId<ProductId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(PRODUCT_BODY_BYTES_MAX);
    let patch = ProductPatch::parse(&request.read_json_body().await?)?;
    let precondition = Precondition::from_headers(&request.headers)?;
    let context = request.authorize()?;
    let edit = |stored: Option<&ProductView>| {
        let stored = stored.ok_or_else(Problem::not_found)?;
        patch.apply(&ProductJson::new(stored, None))
    };
    let output = compare_and_swap_product(&context, &id, &precondition, request.deadline, edit).await?;
    saved_product_response(output, &context.stream_url_signer(context.credential(&request)))
}

/// Pauses, resumes or archives a product.
async fn change_status(
    PathId(product): PathId<ProductId>,
    mut request: ApiRequest,
    change: StatusChange,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let precondition = Precondition::from_headers(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;

    let action = match change {
        StatusChange::Pause => "pause",
        StatusChange::Resume => "resume",
        StatusChange::Archive => "archive",
    };
    let scoped_key = key
        .into_scoped(operator.role.idempotency_namespace(), format!("POST /v1/products/{product}/{action}"));

    let id = product.clone();
    let command =
        match (required_revision(&context, &product, request.deadline, &precondition).await?, change) {
            (Some(if_revision), _) => Command::ChangeStatus(ChangeStatus { product, change, if_revision }),
            (None, StatusChange::Pause) => Command::PauseProduct(product),
            (None, StatusChange::Resume) => Command::ResumeProduct(product),
            (None, StatusChange::Archive) => Command::ArchiveProduct(product),
        };
    let output = context.submit_product_edit(&id, command, Some(scoped_key), request.deadline).await?;

    let (product, _) = responses::expect_product(output.response)?;
    Ok(responses::with_replayed_header(
        responses::product_response(
            StatusCode::OK,
            &product,
            &context.stream_url_signer(context.credential(&request)),
        ),
        output.replayed,
    ))
}

/// Reads the product, computes its new value with `edit`, and writes the new value if the revision is still
/// the same. Retries after a concurrent edit, until the deadline.
///
/// `edit` runs in the gateway, not in the shard's state machine, because only the gateway can check the
/// result against the payment provider's price limits.
async fn compare_and_swap_product(
    context: &HandlerContext,
    id: &ProductId,
    precondition: &Precondition,
    deadline: Instant,
    edit: impl Fn(Option<&ProductView>) -> Result<ValidatedProduct, Problem>,
) -> Result<CommandOutput, Problem> {
    while Instant::now() < deadline {
        let must_be_new = *precondition == Precondition::MustNotExist;
        let stored = if must_be_new { None } else { context.read_lane(id, 0, deadline).await? };
        let mut product = edit(stored.as_deref())?;
        complete(context, id, &mut product, stored.as_deref(), deadline).await?;

        let revision = stored.as_ref().map_or(0, |stored| stored.revision);
        precondition.check(revision)?;
        let command = build_write_command(id, product, stored.as_deref(), revision);
        match context.submit_product_edit(id, command, None, deadline).await {
            Err(problem) if problem.code() == ErrorCode::PreconditionFailed && !must_be_new => {}
            result => return result,
        }
    }
    Err(SubmitError::Unavailable.into())
}

/// Fills in what the request leaves to the `stored` product or to its sale, and checks the price against that.
async fn complete(
    context: &HandlerContext,
    id: &ProductId,
    product: &mut ValidatedProduct,
    stored: Option<&ProductView>,
    deadline: Instant,
) -> Result<(), Problem> {
    if let Some(stored) = stored {
        product.keep_omitted(&stored.terms)?;
    }
    if !context.has(Feature::SaleSchedules, context.shard_of(id)) {
        if product.inherited.opens_at {
            wait_with_group(context, id, product, deadline).await?;
        }
        product.fit_to_rules_7();
    }

    // The shard derives the limit by itself, but does not know the provider's.
    if product.inherited.max_per_buyer && product.terms.payment_mode == PaymentMode::Provider {
        let settings = read_settings(context, id.group(), deadline).await?;
        product.terms.max_per_buyer = settings.extension.max_per_buyer.unwrap_or(1);
    }
    if stored.is_none_or(|stored| stored.terms != product.terms) {
        product.total_min = check_price(context, id, &product.terms, deadline).await?;
    }
    Ok(())
}

/// Keeps a new product without a time off sale while its sale is, which the shard does not do under rules 7.
async fn wait_with_group(
    context: &HandlerContext,
    id: &ProductId,
    product: &mut ValidatedProduct,
    deadline: Instant,
) -> Result<(), Problem> {
    context.catch_up_shards(vec![context.shard_of(id)], deadline).await?;
    let now = time::now();
    let mut outlook = OutlookBuilder::default();
    for other in products_beside(context, id).iter().filter(|other| !has_ended(other, now)) {
        // The sale has opened, even if it shows as scheduled or paused because this product is sold out.
        if other.status == ProductStatus::SoldOut && other.details.is_public() {
            return Ok(());
        }
        outlook.add(other, now);
    }

    let SaleOutlook { state, opens_at, .. } = outlook.finish(None, now);
    if matches!(state, SaleState::Scheduled | SaleState::Paused) {
        let is_usable =
            |&time: &_| time > now && product.terms.closes_at.is_none_or(|closes_at| time < closes_at);
        let opens_at = opens_at.filter(is_usable);
        product.terms.opens_at = opens_at.unwrap_or_default();
        product.paused.get_or_insert(state == SaleState::Paused || opens_at.is_none());
    }
    Ok(())
}

fn products_beside(context: &HandlerContext, id: &ProductId) -> Vec<Arc<ProductView>> {
    GroupId::new(id.group()).map_or_else(|_| Vec::new(), |group| context.cached_products_of(&group))
}

fn name_similar_id(context: &HandlerContext, id: &ProductId, problem: Problem) -> Problem {
    match products_beside(context, id).iter().find(|other| other.id.eq_ignore_ascii_case(id)) {
        Some(other) => problem.with_detail(format!(
            "this sale has the product {}, whose id differs only by case; use that id to change it, or choose a \
             different one",
            other.id
        )),
        None => problem,
    }
}

fn build_write_command(
    id: &ProductId,
    product: ValidatedProduct,
    stored: Option<&ProductView>,
    revision: u64,
) -> Command {
    let details = product.merge_details(stored.map(|stored| stored.details.0.clone()).unwrap_or_default());
    let ValidatedProduct { terms, inherited, paused, .. } = product;
    let put = PutProduct { product: id.clone(), terms, if_revision: Some(revision) };
    Command::SaveProduct(Box::new(SaveProduct { put, details, inherited, paused }))
}

fn saved_product_response(output: CommandOutput, signer: &StreamUrlSigner<'_>) -> Result<Response, Problem> {
    let (product, created) = responses::expect_product(output.response)?;
    let status = if created { StatusCode::CREATED } else { StatusCode::OK };
    let response = responses::product_response(status, &product, signer);
    Ok(if created {
        responses::with_location(response, &format!("/v1/products/{}", product.id))
    } else {
        response
    })
}

/// Reduces a precondition to the single revision that a command can require. `Some(0)` means that the product
/// must not exist, and `None` that any revision is accepted.
pub(super) async fn required_revision(
    context: &HandlerContext,
    id: &ProductId,
    deadline: Instant,
    precondition: &Precondition,
) -> Result<Option<u64>, Problem> {
    match precondition {
        Precondition::None => Ok(None),
        Precondition::MustNotExist => Ok(Some(0)),
        Precondition::RevisionIn(revisions) if revisions.len() == 1 => Ok(revisions.first().copied()),
        _ => {
            let revision = context.read_lane(id, 0, deadline).await?.map_or(0, |product| product.revision);
            precondition.check(revision)?;
            // `If-Match: *` needs no revision: products are never deleted, so this product will still exist.
            Ok((*precondition != Precondition::MustExist).then_some(revision))
        }
    }
}

/// Rejects the ids `.` and `..`. Clients remove them from URL paths (RFC 3986, section 5.2.4), so such a
/// product would be unreachable.
fn check_id_usable_in_url(id: &ProductId) -> Result<(), Problem> {
    match &**id {
        "." | ".." => Err(Problem::invalid_field(
            "product id",
            &format!("{}, other than . and ..", ProductId::EXPECTED),
        )),
        _ => Ok(()),
    }
}

/// Rewrites the message of a `PUT` conflict to name the immutable field that the request tried to change. The
/// original message blames the product's status, which is the true cause only for an `Archived` or `Frozen`
/// product.
fn explain_conflict(problem: Problem, stored: Option<&ProductView>, stock: u64, lane_count: u16) -> Problem {
    let is_editable =
        |stored: &&ProductView| !matches!(stored.status, ProductStatus::Archived | ProductStatus::Frozen);
    match stored.filter(is_editable) {
        Some(ProductView { id, terms, .. }) if terms.lane_count != lane_count => problem.with_detail(format!(
            "`lanes` cannot be changed, and {id} has {0}; repeat that number in the request, or pass `--lanes {0}` \
             to `flashsale product put`",
            terms.lane_count
        )),
        Some(ProductView { id, terms, .. }) if terms.stock != stock => problem.with_detail(format!(
            "`stock` (the initial stock) cannot be changed, and {id} was created with {}; repeat that number in the \
             request, and change the stock with the stock-adjustments endpoint or `flashsale product adjust`",
            terms.stock
        )),
        _ => problem,
    }
}

/// The literal `*`.
fn etag_wildcard_schema() -> Object {
    schemas::string().enum_values(Some(["*"])).build()
}
