//! Routes that manage and check a group's access codes. Codes travel only in bodies, which proxies do not log.

use api_model::request::{Body, CodeCheckBody, CodeListBody, CodeSetBody, Valid};
use api_model::{CodeChangeJson, CodeJson, CodeSetJson, CodeSetListJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::OmittedIfDefault;
use engine::access_code::{CodeAction, CodeChange, CodeCommand, CodeHash, CodeProblem};
use engine::access_code::{CodeTerms, CodeTermsExtension};
use engine::{CodeSetName, Command, GroupId, ProductId, ProductStatus, Query, ShardResponse};

use crate::groups::changes::{explain_group_not_found, submit_group_command};
use crate::groups::quotas::check_group_products;
use crate::groups::quotas::{LIST_BODY_BYTES_MAX, name_missing_product};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, delete, get, post, put};
use crate::handler::responses::{json_response, with_replayed_header};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::limits::Guesser;
use crate::http::path_id::{PathId, PathIds};
use crate::http::problem::{ErrorCode, Problem};
use crate::storefront::photos::GroupPhotos;

const SET_PATH: &str = "/v1/groups/{group}/code-sets/{name}";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let admin = || AuthRequirement::Role(Role::Admin);
    get("/v1/groups/{group}/code-sets", "list_code_sets", "List a group's sets of access codes")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<CodeSetListJson>(200, "Returns all sets, by name.")
        .register(table, RouteCategory::Operator, list_sets);

    put(SET_PATH, "put_code_set", "Create a set of access codes, or replace its terms")
        .accepts_idempotency_key()
        .requires_auth(admin())
        .description("New terms apply to all codes of the set, which keep their uses.")
        .request_body::<CodeSetBody>()
        .json_response::<CodeSetJson>(200, "Returns the set.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, put_set);

    delete(SET_PATH, "delete_code_set", "Delete a set and its access codes")
        .accepts_idempotency_key()
        .requires_auth(admin())
        .description("Holds and orders that were made with the codes stay.")
        .json_response::<CodeSetJson>(200, "Returns the deleted set.")
        .register(table, RouteCategory::Operator, delete_set);

    post("/v1/groups/{group}/code-sets/{name}/codes", "add_codes", "Add access codes to a set")
        .accepts_idempotency_key()
        .requires_auth(admin())
        .description("Only keyed hashes are stored, so keep the codes. Those that the set already has stay as they are.")
        .request_body::<CodeListBody>()
        .json_response::<CodeChangeJson>(200, "Returns the number of new codes.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, add_codes);

    post("/v1/groups/{group}/codes/revoke", "revoke_codes", "Revoke access codes")
        .accepts_idempotency_key()
        .requires_auth(admin())
        .description("Revokes none if one is unknown. Holds and orders that were made with the codes stay.")
        .request_body::<CodeListBody>()
        .json_response::<CodeChangeJson>(200, "Returns the number of codes that were not revoked before.")
        .register(table, RouteCategory::Operator, revoke_codes);

    post("/v1/groups/{group}/codes/check", "check_code", "Check an access code")
        .description(
            "Takes no use. It needs no credentials if the group has a sale page, and otherwise those for reading \
             products. A wrong code counts against `limits.wrong_codes`.",
        )
        .request_body::<CodeCheckBody>()
        .json_response::<CodeJson>(200, "Returns what the code allows, even if it cannot be used now.")
        .error_codes(&[ErrorCode::Unauthenticated, ErrorCode::AccessCodeRefused, ErrorCode::Unavailable])
        .register(table, RouteCategory::SharedRead, check_code);
}

impl ResponseObject for CodeSetJson {}
impl ResponseObject for CodeSetListJson {}
impl ResponseObject for CodeChangeJson {}
impl ResponseObject for CodeJson {}

async fn list_sets(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let shard = context.shard_of(&ProductId::from(&group));
    match context
        .query(shard, Query::CodeSets(group), request.deadline)
        .await
        .map_err(explain_group_not_found)?
    {
        ShardResponse::CodeSets(sets) => Ok(json_response(
            StatusCode::OK,
            &CodeSetListJson { data: sets.iter().map(Into::into).collect() },
        )),
        other => Err(Problem::unexpected_response(&other)),
    }
}

async fn put_set(
    PathIds(group, name): PathIds<GroupId, CodeSetName>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.raise_body_limit(LIST_BODY_BYTES_MAX);
    let terms = to_terms(request.parse_body::<CodeSetBody>().await?, &group)?;
    let listed = terms.unlocks.clone();
    submit(group, CodeAction::PutSet(name, terms), request)
        .await
        .map_err(|it| name_missing_product(&listed, it))
}

async fn delete_set(
    PathIds(group, name): PathIds<GroupId, CodeSetName>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    submit(group, CodeAction::DeleteSet(name), request).await
}

async fn add_codes(
    PathIds(group, name): PathIds<GroupId, CodeSetName>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let hashes = read_hashes(&group, &mut request).await?;
    submit(group, CodeAction::Add(name, hashes), request).await
}

async fn revoke_codes(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let hashes = read_hashes(&group, &mut request).await?;
    submit(group, CodeAction::Revoke(hashes), request).await
}

async fn check_code(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let code = request.parse_body::<CodeCheckBody>().await?.access_code;
    // A link shows its products before the buyer has signed in.
    let has_api_token = match context.authenticator.authorize_catalog_read(&request.headers) {
        Err(_) if context.check_group_has_page(&group).is_ok() => false,
        result => result?,
    };
    let buyer = context.authenticator.authorize_buyer(&request.headers).ok();
    let product = ProductId::from(&group);
    let query = Query::Code(group, context.code_hasher(&product)?(&code));
    let lookup = context.query(context.shard_of(&product), query, request.deadline);
    let code = match context
        .guess_code(Guesser { buyer: buyer.as_ref(), client_ip: request.client_ip }, lookup)
        .await?
    {
        ShardResponse::Code(code) => code,
        other => return Err(Problem::unexpected_response(&other)),
    };
    let unlocked = code.set.terms.unlocks.iter().filter(|_| code.problem != Some(CodeProblem::Revoked));
    let products = unlocked.filter_map(|id| context.backend.shard_client.cached_product(id));
    let products: Vec<_> = products
        .filter(|it| {
            *it.details.requires_code
                && !it.details.extension.is_draft
                && it.status != ProductStatus::Archived
        })
        .collect();
    let photos = GroupPhotos::new(&context, product.group());
    let code = CodeJson::new(&code, &products, has_api_token, |product| photos.product_json(product));
    Ok(json_response(StatusCode::OK, &code))
}

fn to_terms(body: Valid<CodeSetBody>, group: &GroupId) -> Result<CodeTerms, Problem> {
    let unlocks = body.unlocks.unwrap_or_default();
    check_group_products(group, &unlocks, |index| format!("unlocks[{index}]"))?;

    let valid_from = body.valid_from.flatten();
    let valid_until = body.valid_until.flatten();
    CodeSetBody::check_field("valid_until", valid_until.is_none() || valid_until > valid_from)?;

    if !body.skips_queue && !body.trial && unlocks.is_empty() {
        return Err(Problem::invalid_request(
            "the codes would do nothing; set `skips_queue`, `unlocks` or `trial`",
        ));
    }

    Ok(CodeTerms {
        max_uses: body.max_uses.unwrap_or(Some(1)),
        valid_from,
        valid_until,
        is_reusable_after_refund: OmittedIfDefault(body.reusable_after_refund),
        skips_queue: body.skips_queue,
        extension: CodeTermsExtension { is_trial: body.trial },
        unlocks,
    })
}

async fn read_hashes(group: &GroupId, request: &mut ApiRequest) -> Result<Vec<CodeHash>, Problem> {
    request.raise_body_limit(LIST_BODY_BYTES_MAX);
    let codes = request.parse_body::<CodeListBody>().await?.codes;
    let context = request.authorize()?;
    Ok(codes.iter().map(context.code_hasher(&ProductId::from(group))?).collect())
}

async fn submit(group: GroupId, action: CodeAction, request: ApiRequest) -> Result<Response, Problem> {
    let (scope, needs_set, returns_set) = match &action {
        CodeAction::PutSet(name, _) => (format!("put code set {name}"), false, true),
        CodeAction::DeleteSet(name) => (format!("delete code set {name}"), true, true),
        CodeAction::Add(name, _) => (format!("add codes {name}"), true, false),
        CodeAction::Revoke(_) => ("revoke codes".to_owned(), false, false),
    };
    let command = Command::Code(Box::new(CodeCommand { group: group.clone(), action }));
    let output =
        submit_group_command(&group, request, &scope, command).await.map_err(|problem| {
            match problem.code() {
                ErrorCode::NotFound if needs_set => {
                    problem.with_detail("the group has no set of codes with this name")
                }
                _ => explain_group_not_found(problem),
            }
        })?;
    let ShardResponse::CodeChange(change) = output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };
    let response = match &*change {
        CodeChange { set: Some(set), .. } if returns_set => {
            json_response(StatusCode::OK, &CodeSetJson::from(set))
        }
        _ => json_response(StatusCode::OK, &CodeChangeJson { changed: change.changed_count }),
    };
    Ok(with_replayed_header(response, output.replayed))
}
