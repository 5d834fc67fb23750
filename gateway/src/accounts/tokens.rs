//! Routes that create, list and revoke API tokens.

use std::time::Instant;

use api_model::request::{Body, TokenBody, Valid};
use api_model::{TokenJson, TokenListJson, time_text};
use axum::http::StatusCode;
use axum::response::Response;
use engine::limits::STAFF_TOKENS_PER_PAGE;
use engine::operator::Revocation;
use engine::{ActivityText, Command, ConflictingStatus, Query, Refusal, ShardResponse, UnixMillis};

use crate::backend_api::OPERATOR_SHARD;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::operator_change::OPERATOR_SHARD_TIMEOUT;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::{ApiToken, Role, StaffTokens};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/tokens", "list_tokens", "List the API tokens")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .json_response::<TokenListJson>(200, "Returns this node's configured tokens, and all created ones.")
        .register(table, RouteCategory::Operator, list_tokens);
    post("/v1/tokens", "create_token", "Create a staff token")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Every node accepts the token within about a second. If the response is lost, revoke the token \
             and create it again.",
        )
        .request_body::<TokenBody>()
        .json_response::<TokenJson>(201, "Returns the token with its secret, which is not shown again.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, create_token);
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

impl HandlerContext {
    /// Learns of the staff tokens that a replica has.
    pub(crate) async fn copy_staff_tokens(&self) {
        self.read_staff_tokens(|query| self.poll_operator_shard(query)).await;
    }

    /// Learns of every staff token so far. If that fails, this node's own copy has to do.
    pub(crate) async fn refresh_staff_tokens(&self) {
        let deadline = Instant::now() + OPERATOR_SHARD_TIMEOUT;
        self.read_staff_tokens(|query| async move { self.query(OPERATOR_SHARD, query, deadline).await.ok() })
            .await;
    }

    async fn read_staff_tokens<F: Future<Output = Option<ShardResponse>>>(&self, ask: impl Fn(Query) -> F) {
        let staff = self.authenticator.api_tokens().staff();
        loop {
            let known_count = staff.iter().count();
            let Some(ShardResponse::StaffTokens(page)) = ask(Query::StaffTokens(known_count)).await else {
                return;
            };
            let is_last = page.len() < STAFF_TOKENS_PER_PAGE;
            staff.add(known_count, page);
            if is_last {
                return;
            }
        }
    }

    /// A revoked token's name can be reused, so a valid token comes first.
    async fn find_token(&self, name: &str) -> Option<&ApiToken> {
        self.refresh_staff_tokens().await;
        let tokens = self.authenticator.api_tokens().iter();
        let namesakes = tokens.filter(|token| token.name.to_lowercase() == name.to_lowercase());
        namesakes.max_by_key(|token| token.revoked_at().unwrap_or(UnixMillis::NEVER))
    }
}

fn token_json(token: &ApiToken) -> TokenJson {
    TokenJson {
        name: token.name.to_string(),
        role: token.role.as_str().to_string(),
        revoked_at: token.revoked_at().map(time_text),
        created_at: token.staff.as_ref().map(|staff| time_text(staff.created_at)),
        created_by: token.staff.as_ref().map(|staff| staff.created_by.to_string()),
        token: None,
    }
}

async fn list_tokens(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    tokio::join!(context.refresh_staff_tokens(), context.refresh_revocations());
    let data = context.authenticator.api_tokens().iter().map(token_json).collect();
    Ok(json_response(StatusCode::OK, &TokenListJson { data }))
}

async fn create_token(mut request: ApiRequest) -> Result<Response, Problem> {
    let Valid::<TokenBody> { name, role } = request.parse_body::<TokenBody>().await?;
    // A URL cannot name `..`, so such a token could not be revoked.
    TokenBody::check_field("name", name.contains(char::is_alphanumeric))?;

    let context = request.authorize()?;
    let creator = context
        .authenticator
        .api_tokens()
        .token_from_headers(&request.headers)
        .ok_or_else(Problem::internal)?;
    if context.find_token(&name).await.is_some_and(|token| token.revoked_at().is_none()) {
        return Err(Refusal::Conflict(ConflictingStatus::TokenNameTaken).into());
    }
    let (secret, token) = StaffTokens::generate(name, role, creator.name.clone());
    context
        .submit(OPERATOR_SHARD, Command::CreateToken(Box::new(token.clone())), None, request.deadline)
        .await?;
    context.refresh_staff_tokens().await;
    let created = TokenJson { token: Some(secret), ..token_json(&ApiToken::from_staff(token, None)) };
    Ok(json_response(StatusCode::CREATED, &created))
}

async fn revoke_token(
    PathId(name): PathId<ActivityText>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
    let tokens = context.authenticator.api_tokens();
    let token = context.find_token(&name).await.ok_or_else(|| {
        Problem::not_found()
            .with_detail("this node has no token with that name; `flashsale token list` shows them")
    })?;
    // After a restart without a quorum, only a configured token can repair the cluster.
    let is_other_admin = |other: &ApiToken| {
        other.staff.is_none()
            && other.role == Role::Admin
            && other.credential != token.credential
            && other.revoked_at().is_none()
    };
    if token.staff.is_none() && !tokens.iter().any(is_other_admin) {
        let detail =
            "this is the last admin token in `auth.tokens.admin`; add another and restart the nodes first";
        return Err(Problem::new(ErrorCode::Conflict, detail));
    }
    let credential = token.credential;
    context.submit(OPERATOR_SHARD, Command::Revoke(credential, None), None, request.deadline).await?;
    // The shard's time is the one that every node shows. This node's own is a fallback.
    context.refresh_revocations().await;
    tokens.revoke(&[Revocation { credential, revoked_at: time::now(), expires_at: None }]);
    Ok(json_response(StatusCode::OK, &token_json(token)))
}
