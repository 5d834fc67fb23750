//! Routes that list and revoke API tokens.

use api_model::{TokenJson, TokenListJson, time_text};
use axum::http::StatusCode;
use axum::response::Response;
use engine::operator::Revocation;
use engine::{ActivityText, Command};

use crate::backend_api::OPERATOR_SHARD;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::{ApiToken, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/tokens", "list_tokens", "List the API tokens")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .json_response::<TokenListJson>(200, "Returns the tokens in this node's configuration.")
        .register(table, RouteCategory::Operator, list_tokens);
    post("/v1/tokens/{name}/revoke", "revoke_token", "Revoke an API token")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("Permanently rejects the token and its sessions on every node.")
        .requires_empty_body()
        .json_response::<TokenJson>(200, "Returns the revoked token.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, revoke_token);
}

impl ResponseObject for TokenJson {}
impl ResponseObject for TokenListJson {}

fn token_json(token: &ApiToken) -> TokenJson {
    TokenJson {
        name: token.name.to_string(),
        role: token.role.as_str().to_string(),
        revoked_at: token.revoked_at().map(time_text),
    }
}

async fn list_tokens(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    context.refresh_revocations().await;
    let data = context.authenticator.api_tokens().iter().map(token_json).collect();
    Ok(json_response(StatusCode::OK, &TokenListJson { data }))
}

async fn revoke_token(
    PathId(name): PathId<ActivityText>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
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
    Ok(json_response(StatusCode::OK, &token_json(token)))
}
