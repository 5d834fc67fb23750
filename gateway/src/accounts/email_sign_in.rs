//! Routes with which buyers sign in by email. The leader of the sign-in shard sends the mail.

use std::time::{Duration, Instant};

use api_model::request::{Body, EmailSignInBody, Valid, VerificationBody};
use api_model::schemas;
use axum::http::StatusCode;
use axum::response::Response;
use engine::limits::SIGN_IN_LIFETIME;
use engine::sign_in::{SIGN_IN_SHARD, SignInCommand, SignInOutcome, SignInRequest};
use engine::{Command, DurationMillis, ProductId, ShardResponse, SignInId, UnixMillis};
use serde::Serialize;
use utoipa::ToSchema;

use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::{ChallengeEnforcer, ChallengeScope};
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, post};
use crate::handler::refusal::SIGN_IN_TOTAL_LIMIT;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{BuyerAddress, EmailSignInConfig, Role};
use crate::http::json::Timestamp;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;
use crate::reservations::steps::challenge_solution_header;

const START_PATH: &str = "/v1/sign-in";
/// A sign-in is refused if its mail would wait longer, because its code would be about to expire.
const MAIL_WAIT_MAX: Duration = Duration::from_secs(600);

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let shard_errors =
        &[ErrorCode::NotFound, ErrorCode::Forbidden, ErrorCode::Unavailable, ErrorCode::OutcomeUnknown];

    post(START_PATH, "start_sign_in", "Start a sign-in by email")
        .description("Mails a code and a link. Returns 404 unless `auth.email.enabled` is true.")
        .accepts_idempotency_key()
        .parameters([challenge_solution_header()])
        .request_body::<EmailSignInBody>()
        .json_response::<SignInJson>(202, "The mail will be sent.")
        .error_codes(shard_errors)
        .error_codes(&[ErrorCode::ChallengeRequired])
        .register(table, RouteCategory::Shop, start);

    post("/v1/sign-in/verify", "verify_sign_in", "Complete a sign-in by email")
        .description(
            "A wrong code gets 401, and after too many of them 403. An expired or used sign-in gets 404, unless the \
             request repeats the `Idempotency-Key` of the one that used it.",
        )
        .accepts_idempotency_key()
        .request_body::<VerificationBody>()
        .json_response::<BuyerTokenJson<'_>>(200, "Returns a token that every node accepts.")
        .error_codes(shard_errors)
        .error_codes(&[ErrorCode::Unauthenticated])
        .register(table, RouteCategory::Shop, verify);

    post("/v1/sign-in/revoke", "revoke_sign_ins", "Sign out all buyers")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Invalidates every token, code and link of sign-ins by email. Other nodes follow within about a second. \
             Buyers keep their places, holds and orders.",
        )
        .requires_empty_body()
        .json_response::<RevocationJson>(200, "The tokens are invalid.")
        .error_codes(&[ErrorCode::NotFound])
        .register(table, RouteCategory::Operator, revoke);
}

/// A sign-in that waits for its code.
#[derive(Serialize, ToSchema)]
#[schema(as = SignIn)]
struct SignInJson {
    #[schema(schema_with = schemas::uuid)]
    sign_in_id: String,
    #[schema(schema_with = schemas::time)]
    expires_at: Timestamp,
}

/// The credentials of a buyer who has signed in.
#[derive(Serialize, ToSchema)]
#[schema(as = BuyerToken)]
struct BuyerTokenJson<'a> {
    /// Send it as `Authorization: Bearer TOKEN`.
    token: String,
    buyer_id: &'a str,
    #[schema(schema_with = schemas::time)]
    expires_at: Timestamp,
}

/// The time until which sign-ins are invalid.
#[derive(Serialize, ToSchema)]
#[schema(as = SignInRevocation)]
struct RevocationJson {
    #[schema(schema_with = schemas::time)]
    revoked_at: Timestamp,
}

impl ResponseObject for SignInJson {}
impl ResponseObject for BuyerTokenJson<'_> {}
impl ResponseObject for RevocationJson {}

async fn start(context: HandlerContext, mut request: ApiRequest) -> Result<Response, Problem> {
    let Valid::<EmailSignInBody> { email, group, state } = request.parse_body::<EmailSignInBody>().await?;
    let address = BuyerAddress::parse(&email).ok_or_else(|| EmailSignInBody::invalid_field("email"))?;
    let key = IdempotencyKey::from_optional_header(&request.headers)?;
    let config = config(&context)?;
    let is_allowed = config.allowed_domains.is_empty() || address.is_at(&config.allowed_domains);
    if !is_allowed || address.is_at(&config.blocked_domains) {
        return Err(Problem::new(
            ErrorCode::Forbidden,
            "this shop does not accept addresses at this domain; use another address",
        ));
    }

    let BuyerAddress { buyer, address } = address;
    let limit = context.sign_in_limit.as_ref().zip(request.client_ip);
    let suspicion_level = limit.map_or(Ok(0), |(limit, client)| limit.admit(client))?;
    let shard_client = &*context.backend.shard_client;
    // Each state makes another id and mail, so one solution must not serve several.
    let operation = state.map_or_else(|| "sign-in".to_owned(), |state| format!("sign-in {state}"));
    let scope = ChallengeScope {
        route: START_PATH,
        buyer: &buyer.id.clone(),
        product_or_group: &ProductId::new("sign-in").expect("a valid id"),
        idempotency_key: &IdempotencyKey::derive_for_request(&operation, key.as_ref()),
    };
    let headers = &request.headers;
    let challenge = |level| context.challenge_enforcer.enforce_always(shard_client, headers, scope, level);
    let suspicion_level = suspicion_level.max(ChallengeEnforcer::has_solution(headers).into());
    challenge(suspicion_level).await?;

    let _permit =
        context.limiter.acquire_shard_permit(SIGN_IN_SHARD, || shard_client.queue_delay(SIGN_IN_SHARD))?;
    let buyer = context.resolve_buyer(buyer, request.deadline).await?;
    // A retry gets the same id and so no second mail. The id determines the code, so it must never return once
    // its sign-in has expired.
    let period = time::now().0 / (SIGN_IN_LIFETIME.0 / 2);
    let (high, low) =
        config.tokens.keyed_hash(&format!("{period} {buyer} {}", key_or_random(key.as_ref())))?;
    // The id keeps 78 bits that a stranger cannot guess.
    let low = state.map_or(low, |state| (low << 32) | u64::from(state));
    let id = SignInId::new(SIGN_IN_SHARD, high >> 16, low);

    let mail_period = context.mail_interval.unwrap_or_default();
    let unmailed_max =
        u32::try_from(MAIL_WAIT_MAX.as_micros() / mail_period.as_micros().max(1)).unwrap_or(u32::MAX);
    // The second half of the backlog needs a challenge, so that a flood from many networks cannot fill it for free.
    let can_be_challenged = suspicion_level == 0 && request.client_ip.is_some();
    let share = |max: u32| if can_be_challenged { max.div_ceil(2) } else { max };
    let command = SignInCommand::Start {
        request: SignInRequest { id, buyer, address, group },
        pending_max: share(config.pending_max),
        unmailed_max: share(unmailed_max.max(1)),
    };
    let outcome = submit(&context, command, request.deadline).await;

    if can_be_challenged && outcome.as_ref().is_err_and(|problem| problem.names_limit(SIGN_IN_TOTAL_LIMIT)) {
        challenge(1).await?;
    }
    let SignInOutcome::Started { expires_at } = outcome? else {
        return Err(Problem::internal());
    };
    Ok(json_response(
        StatusCode::ACCEPTED,
        &SignInJson { sign_in_id: id.to_string(), expires_at: Timestamp(expires_at) },
    ))
}

async fn verify(context: HandlerContext, mut request: ApiRequest) -> Result<Response, Problem> {
    let Valid::<VerificationBody> { sign_in_id: id, code: secret } =
        request.parse_body::<VerificationBody>().await?;
    let key = IdempotencyKey::from_optional_header(&request.headers)?;
    let config = config(&context)?;
    let (nonce, _) = config.tokens.keyed_hash(&key_or_random(key.as_ref()))?;
    let queue_delay = || context.backend.shard_client.queue_delay(SIGN_IN_SHARD);
    let _permit = context.limiter.acquire_shard_permit(SIGN_IN_SHARD, queue_delay)?;
    match submit(&context, SignInCommand::Verify { id, secret, request: nonce }, request.deadline).await {
        Ok(SignInOutcome::Verified { buyer, at }) => {
            let lifetime = DurationMillis::from_secs(config.token_lifetime.as_secs());
            let expires_at = UnixMillis(at.after(lifetime).0 / 1_000 * 1_000);
            let token = config.tokens.issue(&buyer, at, expires_at).ok_or_else(Problem::internal)?;
            Ok(json_response(
                StatusCode::OK,
                &BuyerTokenJson { token, buyer_id: &buyer, expires_at: Timestamp(expires_at) },
            ))
        }
        Ok(SignInOutcome::WrongCode { guesses_left }) => Err(Problem::new(
            ErrorCode::Unauthenticated,
            format!(
                "the code is wrong; {guesses_left} more can be tried, and the link in the mail always works"
            ),
        )),
        Ok(_) => Err(Problem::internal()),
        Err(problem) if problem.code() == ErrorCode::NotFound => {
            Err(problem.with_detail("this sign-in has expired or was already used; start a new one"))
        }
        Err(problem) => Err(problem),
    }
}

async fn revoke(mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
    let config = config(&context)?;
    let SignInOutcome::Revoked { until } =
        submit(&context, SignInCommand::RevokeAll, request.deadline).await?
    else {
        return Err(Problem::internal());
    };
    config.tokens.revoke_until(until);
    Ok(json_response(StatusCode::OK, &RevocationJson { revoked_at: Timestamp(until) }))
}

fn config(context: &HandlerContext) -> Result<&EmailSignInConfig, Problem> {
    let detail = "sign-in by email is off; set `auth.email.enabled = true` in the configuration";
    context.authenticator.email_sign_in().ok_or_else(|| Problem::not_found().with_detail(detail))
}

fn key_or_random(key: Option<&IdempotencyKey>) -> String {
    key.map_or_else(|| rand::random::<u128>().to_string(), |key| key.as_str().to_owned())
}

/// Sends no idempotency key, because anonymous clients must not fill the shard's table of keys.
async fn submit(
    context: &HandlerContext,
    command: SignInCommand,
    deadline: Instant,
) -> Result<SignInOutcome, Problem> {
    match context.submit(SIGN_IN_SHARD, Command::SignIn(Box::new(command)), None, deadline).await?.response {
        ShardResponse::SignIn(outcome) => Ok(*outcome),
        other => Err(Problem::unexpected_response(&other)),
    }
}
