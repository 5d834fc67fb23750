//! Routes that list and revoke API tokens.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::operator::Revocation;
use engine::{ActivityText, Command};
use serde::Serialize;
use utoipa::ToSchema;

use super::route_table::{RouteCategory, RouteTable};
use super::session::role_schema;
use crate::api_request::ApiRequest;
use crate::backend_api::OPERATOR_SHARD;
use crate::context::HandlerContext;
use crate::identity::{ApiToken, Role};
use crate::json::Timestamp;
use crate::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::path_id::PathId;
use crate::problem::{ErrorCode, Problem};
use crate::responses::json_response;
use crate::{schemas, time};

pub(super) fn declare_routes(table: &mut RouteTable) {
    get("/v1/tokens", "list_tokens", "List the API tokens")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .json_response::<TokenListJson<'_>>(200, "Returns the tokens in this node's configuration.")
        .register(table, RouteCategory::Operator, list_tokens);
    post("/v1/tokens/{name}/revoke", "revoke_token", "Revoke an API token")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("Permanently rejects the token and its sessions on every node.")
        .requires_empty_body()
        .json_response::<TokenJson<'_>>(200, "Returns the revoked token.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, revoke_token);
}

/// An API token, without its secret.
#[derive(Serialize, ToSchema)]
#[schema(as = Token)]
struct TokenJson<'a> {
    name: &'a str,
    #[schema(schema_with = role_schema)]
    role: &'static str,
    #[schema(schema_with = schemas::time_or_null, required)]
    revoked_at: Option<Timestamp>,
}

/// The API tokens of a node.
#[derive(Serialize, ToSchema)]
#[schema(as = TokenList)]
struct TokenListJson<'a> {
    data: Vec<TokenJson<'a>>,
}

impl ResponseObject for TokenJson<'_> {}
impl ResponseObject for TokenListJson<'_> {}

impl<'a> From<&'a ApiToken> for TokenJson<'a> {
    fn from(token: &'a ApiToken) -> TokenJson<'a> {
        TokenJson {
            name: &token.name,
            role: token.role.as_str(),
            revoked_at: token.revoked_at().map(Timestamp),
        }
    }
}

async fn list_tokens(
    State(context): State<HandlerContext>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    context.authenticator.authorize_role(&request.headers, Role::Admin)?;
    context.refresh_revocations().await;
    let data = context.authenticator.api_tokens().iter().map(TokenJson::from).collect();
    Ok(json_response(StatusCode::OK, &TokenListJson { data }))
}

async fn revoke_token(
    State(context): State<HandlerContext>,
    PathId(name): PathId<ActivityText>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    context.authenticator.authorize_role(&request.headers, Role::Admin)?;
    let tokens = context.authenticator.api_tokens();
    let token =
        tokens.iter().find(|token| token.name.to_lowercase() == name.to_lowercase()).ok_or_else(|| {
            Problem::not_found()
                .with_detail("this node has no token with that name; `flashsale token list` shows them")
        })?;
    let is_other_admin = |other: &ApiToken| {
        other.role == Role::Admin && other.credential != token.credential && other.revoked_at().is_none()
    };
    if !tokens.iter().any(is_other_admin) {
        let detail =
            "this is the last admin token; add another to `auth.tokens.admin` and restart the nodes first";
        return Err(Problem::new(ErrorCode::Conflict, detail));
    }
    let credential = token.credential;
    context.submit(OPERATOR_SHARD, Command::Revoke(credential, None), None, request.deadline).await?;
    // The shard's time is the one that every node shows. This node's own is a fallback.
    context.refresh_revocations().await;
    tokens.revoke(&[Revocation { credential, revoked_at: time::now(), expires_at: None }]);
    Ok(json_response(StatusCode::OK, &TokenJson::from(token)))
}
