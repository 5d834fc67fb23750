//! Routes that read and change a group's quotas.

use api_model::request::QuotaBody;
use api_model::{QuotaJson, QuotaListJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::quota::{QuotaTerms, QuotaView, SetQuota};
use engine::{Command, GroupId, InvalidField, ProductId, Query, QuotaName, Refusal, ShardResponse};

use super::changes::{explain_group_not_found, submit_group_command};
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, delete, get, put};
use crate::handler::responses::{json_response, with_replayed_header};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::{PathId, PathIds};
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/groups/{group}/quotas/{name}";
/// Fits the longest list of products.
pub(crate) const LIST_BODY_BYTES_MAX: usize = 512 * 1024;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups/{group}/quotas", "list_quotas", "List a group's quotas")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<QuotaListJson>(200, "Returns all quotas, by name.")
        .register(table, RouteCategory::Operator, list_quotas);
    get(PATH, "get_quota", "Retrieve a quota")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<QuotaJson>(200, "Returns the quota.")
        .register(table, RouteCategory::Operator, get_quota);
    put(PATH, "put_quota", "Create or replace a quota")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("A unit needs room in its product's stock and in each of its quotas. Existing holds and orders count.")
        .request_body::<QuotaBody>()
        .json_response::<QuotaJson>(200, "Returns the quota.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::StockCommitted])
        .register(table, RouteCategory::Operator, put_quota);
    delete(PATH, "delete_quota", "Delete a quota")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .json_response::<QuotaJson>(200, "Returns the deleted quota.")
        .register(table, RouteCategory::Operator, delete_quota);
}

impl ResponseObject for QuotaJson {}
impl ResponseObject for QuotaListJson {}

async fn list_quotas(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let quotas = read_quotas(group, request).await?;
    Ok(json_response(StatusCode::OK, &QuotaListJson { data: quotas.iter().map(Into::into).collect() }))
}

async fn get_quota(
    PathIds(group, name): PathIds<GroupId, QuotaName>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    quota_response(&read_quotas(group, request).await?, &name)
}

async fn put_quota(
    PathIds(group, name): PathIds<GroupId, QuotaName>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.raise_body_limit(LIST_BODY_BYTES_MAX);
    let body = request.parse_body::<QuotaBody>().await?;
    check_group_products(&group, &body.products, |index| format!("products[{index}]"))?;
    let terms = QuotaTerms { capacity: body.capacity, products: body.products };

    set_quota(group, name, Some(terms), request).await.map_err(|problem| match problem.code() {
        ErrorCode::StockCommitted => {
            let detail =
                format!("`capacity` is too low: {}", problem.detail().replacen("the stock", "it", 1));
            problem.with_detail(detail)
        }
        _ => explain_group_not_found(problem),
    })
}

async fn delete_quota(
    PathIds(group, name): PathIds<GroupId, QuotaName>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let result = set_quota(group, name, None, request).await;
    result.map_err(|problem| if problem.code() == ErrorCode::NotFound { no_such_quota() } else { problem })
}

async fn set_quota(
    group: GroupId,
    name: QuotaName,
    terms: Option<QuotaTerms>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let listed = terms.as_ref().map_or(Vec::new(), |terms| terms.products.clone());
    let command = Command::SetQuota(Box::new(SetQuota { group: group.clone(), name: name.clone(), terms }));
    let output = submit_group_command(&group, request, &format!("set quota {name}"), command).await;
    let output = output.map_err(|problem| name_missing_product(&listed, problem))?;
    Ok(with_replayed_header(quota_response(&expect_quotas(output.response)?, &name)?, output.replayed))
}

/// Replaces the position in the shard's refusal of a list with the id.
pub(crate) fn name_missing_product(listed: &[ProductId], problem: Problem) -> Problem {
    let is_refused = |&(index, _): &(u16, &ProductId)| {
        problem.detail() == Problem::from(Refusal::Invalid(InvalidField::ListedProduct(index))).detail()
    };
    match (0..).zip(listed).find(is_refused) {
        Some((_, id)) => {
            problem.with_detail(format!("the product {id} does not exist; check its id, or create it first"))
        }
        None => problem,
    }
}

async fn read_quotas(group: GroupId, request: ApiRequest) -> Result<Vec<QuotaView>, Problem> {
    let context = request.authorize()?;
    let shard = context.shard_of(&ProductId::from(&group));
    expect_quotas(
        context
            .query(shard, Query::Quotas(group), request.deadline)
            .await
            .map_err(explain_group_not_found)?,
    )
}

fn expect_quotas(response: ShardResponse) -> Result<Vec<QuotaView>, Problem> {
    match response {
        ShardResponse::Quotas(quotas) => Ok(quotas),
        other => Err(Problem::unexpected_response(&other)),
    }
}

fn quota_response(quotas: &[QuotaView], name: &QuotaName) -> Result<Response, Problem> {
    let quota = quotas.iter().find(|quota| quota.name == *name).ok_or_else(no_such_quota)?;
    Ok(json_response(StatusCode::OK, &QuotaJson::from(quota)))
}

fn no_such_quota() -> Problem {
    Problem::not_found().with_detail("the group has no quota with this name")
}

/// Checks that `ids` are different products of `group`. `field` names a position of the list in errors.
pub(crate) fn check_group_products(
    group: &GroupId,
    ids: &[ProductId],
    field: impl Fn(usize) -> String,
) -> Result<(), Problem> {
    for (index, id) in ids.iter().enumerate() {
        let fault = if id.group() != &**group {
            format!("is not in the group {group}, whose ids start with `{group}.`")
        } else if ids[..index].contains(id) {
            "is listed twice; list each product once".to_owned()
        } else {
            continue;
        };
        return Err(Problem::invalid_request(format!("`{}`: {id} {fault}", field(index))));
    }
    Ok(())
}
