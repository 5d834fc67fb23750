//! Routes for signing in to and out of the operators' web console.

use api_model::request::SignInBody;
use api_model::{role_schema, schemas};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use engine::Command;
use engine::operator::Revocation;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{self, ObjectBuilder, Type};

use crate::backend_api::OPERATOR_SHARD;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{ResponseObject, delete, get, parameters, post};
use crate::handler::responses::{json_response, no_content_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::{STAFF_TOKEN_PREFIX, Session, SetCookie, is_same_origin_script};
use crate::http::json::Timestamp;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

const SESSION_PATH: &str = "/v1/session";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let session_header = || {
        let header_schema = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["1"])).build();
        let description = "Prevents cross-site request forgery. Without it, a session cookie is ignored.";
        [parameters::make_required(parameters::optional_header(
            "Flashsale-Session",
            header_schema,
            description,
        ))]
    };

    post(SESSION_PATH, "create_session", "Sign in")
        .description(
            "Exchanges an API token for a cookie that every node accepts for 12 hours. A request with the \
             cookie, the `Flashsale-Session` header and no `Authorization` header has the token's role.",
        )
        .parameters(session_header())
        .request_body::<SignInBody>()
        .json_response::<SessionJson<'_>>(200, "Returns the session.")
        .response_headers(&[("Set-Cookie", "The session cookie. Scripts cannot read it.")])
        .error_codes(&[ErrorCode::Unauthenticated, ErrorCode::Forbidden])
        .register(table, RouteCategory::Operator, sign_in);

    get(SESSION_PATH, "get_session", "Retrieve the current session")
        .parameters(session_header())
        .json_response::<SessionJson<'_>>(200, "Returns the session of the request's cookie.")
        .error_codes(&[ErrorCode::Unauthenticated])
        .register(table, RouteCategory::Operator, get_session);

    delete(SESSION_PATH, "delete_session", "Sign out")
        .description(
            "Ends the session on every node, and deletes the cookie. After an error, the session may still be valid, \
             so repeat the request.",
        )
        .parameters(session_header())
        .response(204, openapi::Response::new("The browser has no session."))
        .error_codes(&[ErrorCode::Forbidden, ErrorCode::Conflict, ErrorCode::Unavailable])
        .register(table, RouteCategory::Operator, sign_out);
}

/// A browser's session.
#[derive(Serialize, ToSchema)]
#[schema(as = Session)]
struct SessionJson<'a> {
    #[schema(schema_with = role_schema)]
    role: &'static str,
    /// The name of that token.
    name: &'a str,
    /// The name of the cluster.
    cluster: &'a str,
    #[schema(schema_with = schemas::time)]
    expires_at: Timestamp,
}

impl ResponseObject for SessionJson<'_> {}

async fn sign_in(context: HandlerContext, mut request: ApiRequest) -> Result<Response, Problem> {
    check_origin(&request.headers)?;
    let token = request.parse_body::<SignInBody>().await?.token;
    // Another node may just have created it.
    if token.starts_with(STAFF_TOKEN_PREFIX) && context.admit_anonymous_read() {
        context.refresh_staff_tokens().await;
    }
    let Some((session, cookies)) = context.authenticator.api_tokens().start_session(&token, &request.headers)
    else {
        context.authenticator.api_tokens().staff().check_loaded(token.as_bytes())?;
        let detail = "unknown token, or it was revoked; ask an admin, or use one from the configuration";
        return Err(Problem::new(ErrorCode::Unauthenticated, detail));
    };
    Ok(with_cookies(session_response(&context, session), &cookies, context.is_tls, &request.headers))
}

async fn get_session(context: HandlerContext, request: ApiRequest) -> Result<Response, Problem> {
    let session = context.authenticator.api_tokens().session_signer().verify(&request.headers);
    session.map(|session| session_response(&context, session)).ok_or_else(|| {
        let detail = "the request has no valid session; sign in, then send the cookie with \
                      `Flashsale-Session: 1` and without an `Authorization` header";
        Problem::new(ErrorCode::Unauthenticated, detail)
    })
}

async fn sign_out(context: HandlerContext, request: ApiRequest) -> Result<Response, Problem> {
    check_origin(&request.headers)?;
    let tokens = context.authenticator.api_tokens();
    if let Some(Session { credential, expires_at, .. }) = tokens.session_signer().verify(&request.headers) {
        let command = Command::Revoke(credential, Some(expires_at));
        context.submit_or_refusal(OPERATOR_SHARD, command, request.deadline).await??;
        tokens.revoke(&[Revocation { credential, revoked_at: time::now(), expires_at: Some(expires_at) }]);
    }
    let cookies = tokens.session_signer().deletion_cookies(&request.headers);
    Ok(with_cookies(no_content_response(), &cookies, context.is_tls, &request.headers))
}

fn check_origin(headers: &HeaderMap) -> Result<(), Problem> {
    let detail = "sessions are only for this listener's own pages; send `Flashsale-Session: 1` from the same \
                  origin, or use a token in the `Authorization` header";
    if is_same_origin_script(headers) { Ok(()) } else { Err(Problem::new(ErrorCode::Forbidden, detail)) }
}

fn session_response(context: &HandlerContext, Session { token, expires_at, .. }: Session<'_>) -> Response {
    let cluster_name = &context.cluster_name;
    json_response(
        StatusCode::OK,
        &SessionJson {
            role: token.role.as_str(),
            name: &token.name,
            cluster: cluster_name,
            expires_at: Timestamp(expires_at),
        },
    )
}

fn with_cookies(response: Response, cookies: &[SetCookie], is_tls: bool, headers: &HeaderMap) -> Response {
    // If a proxy terminates TLS, only the `X-Forwarded-Proto` or `Origin` header shows that the browser uses
    // HTTPS. It is safe to trust these headers: a forged one only restricts the sender's own cookie to HTTPS.
    let indicates_https =
        |name| headers.get(name).is_some_and(|value| value.as_bytes().starts_with(b"https"));
    let is_https = is_tls || indicates_https("origin") || indicates_https("x-forwarded-proto");
    let cookies = cookies.iter().map(|cookie| (header::SET_COOKIE, cookie.header_value(is_https)));
    (AppendHeaders(cookies), response).into_response()
}
