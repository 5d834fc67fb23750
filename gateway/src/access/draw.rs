//! Routes for the draw that allocates a product group's stock.
//!
//! When entries close, the draw publishes a hash of the entries and the stock, called its commitment. A
//! public randomness beacon later publishes a signature that decides the winners. Anyone can then download a
//! proof document and recompute the result.

use api_model::request::{BeaconSignatureBody, Valid};
use api_model::{AccessModeJson, ApiEnum, DrawJson};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::access::{AccessCommand, DrawPhase, DrawView};
use engine::{Command, GroupId, ProductId};
use utoipa::openapi::Response as ResponseDescription;

use crate::backend_api::{BeaconError, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::responses::{CACHE_FOR_A_SECOND, cacheable_json_response, expect_access, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

/// `Cache-Control` for a finished draw's proof. The proof never changes, but it is cached only briefly,
/// because the product group's next draw uses the same URL.
const CACHE_FOR_A_MINUTE: HeaderValue = HeaderValue::from_static("public, max-age=60");

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups/{group}/draw", "get_draw", "Retrieve a draw")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<DrawJson>(200, "Returns the latest draw, which can be about a second out of date.")
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::SharedRead, get_draw);
    get("/v1/groups/{group}/draw/proof", "get_draw_proof", "Retrieve a draw's proof")
        .description(
            "The proof lists every entry's ticket, and no buyer IDs. It is available from the commitment on, \
             and has the signature and the winners once the draw is `done`. Check it with `flashsale draw \
             verify`. It can be cached for a second, or for a minute once the draw is `done`. Returns 409 \
             before the commitment, 503 while the node builds the proof, and 404 once the draw is purged.",
        )
        .raw_response("application/json", "Returns the proof.")
        .response_headers(&[("ETag", "The proof's version. Send it in `If-None-Match` to skip a download.")])
        .response(304, ResponseDescription::new("The proof has the version in `If-None-Match`."))
        .error_codes(&[ErrorCode::Conflict, ErrorCode::Unavailable])
        .register(table, RouteCategory::SharedRead, get_draw_proof);
    post("/v1/groups/{group}/draw/beacon", "submit_beacon", "Submit a draw's beacon signature")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Use this if the nodes cannot reach a beacon relay. The node verifies the signature. Repeating \
             the request has no further effect. A wrong signature or `round` gets 400. Returns 409 before \
             the commitment, or if the node is configured for another beacon.",
        )
        .request_body::<BeaconSignatureBody>()
        .json_response::<AccessModeJson>(200, "The signature is recorded, and the draw continues.")
        .error_codes(&[ErrorCode::SalePaused, ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, submit_beacon_signature);
}

impl ResponseObject for DrawJson {}

async fn get_draw(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let mut group_status =
        context.public_group_status(&group, request.deadline).await.map_err(map_not_found_to_no_draw)?;
    if group_status.draw_view_and_json.is_none() {
        group_status = Box::pin(context.group_status_from_leader(&group, request.deadline))
            .await
            .map_err(map_not_found_to_no_draw)?;
    }
    let (_, body) = group_status.draw_view_and_json.as_ref().ok_or_else(no_draw_problem)?;
    Ok(cacheable_json_response(body.clone(), CACHE_FOR_A_SECOND))
}

async fn get_draw_proof(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let mut group_status =
        context.public_group_status(&group, request.deadline).await.map_err(map_not_found_to_no_draw)?;
    if group_status.draw_view_and_json.as_ref().is_none_or(|(draw, _)| draw.progress.phase < DrawPhase::Done)
    {
        // Ask the leader, because this node's cached state may be behind. A client that saw the status `done`
        // on another node expects a proof that lists the winners.
        match context.group_status_from_leader(&group, request.deadline).await {
            // `NotFound` here means that queries to the leader are being rate limited, so use the cached
            // state.
            Err(problem) if problem.code() == ErrorCode::NotFound => {}
            confirmed => group_status = confirmed?,
        }
    }

    let draw = group_status.draw_view_and_json.as_ref().ok_or_else(no_draw_problem)?.0.clone();
    let (etag_suffix, cache_control) = match draw.progress.phase {
        DrawPhase::Purged => {
            let detail = "the proof was deleted 30 days after the draw; ask the shop for a saved copy";
            return Err(Problem::not_found().with_detail(detail));
        }
        DrawPhase::Done => ("done", CACHE_FOR_A_MINUTE),
        _ => ("committed", CACHE_FOR_A_SECOND),
    };
    let etag = format!("\"{}-{etag_suffix}\"", hex::encode(require_commitment(&draw)?));

    let mut response = if matches_etag(&request.headers, &etag) {
        (StatusCode::NOT_MODIFIED, [(header::CACHE_CONTROL, cache_control)]).into_response()
    } else {
        let document = context.backend.access.draw_proof(context.shard_of(&ProductId::from(&group)), draw);
        let document = with_deadline(request.deadline, document).await.flatten().ok_or_else(|| {
            Problem::from(SubmitError::Unavailable)
                .with_detail("this node is still preparing the proof; retry")
        })?;
        cacheable_json_response(document, cache_control)
    };
    response.headers_mut().extend(HeaderValue::try_from(etag).map(|etag| (header::ETAG, etag)).ok());
    Ok(response)
}

/// Returns whether `If-None-Match` matches `etag`. The comparison is weak, because a proxy that compresses a
/// response weakens its ETag.
fn matches_etag(headers: &HeaderMap, etag: &str) -> bool {
    let header_values = headers.get_all(header::IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
    let mut tags = header_values.flat_map(|list| list.split(',')).map(str::trim);
    tags.any(|tag| tag == "*" || tag.strip_prefix("W/").unwrap_or(tag) == etag)
}

async fn submit_beacon_signature(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let Valid::<BeaconSignatureBody> { signature, round, .. } =
        request.parse_body::<BeaconSignatureBody>().await?;
    let context = request.authorize()?;

    let mut access =
        context.access_from_leader(&group, request.deadline).await.map_err(map_not_found_to_no_draw)?;
    let draw = access.draw.as_ref().ok_or_else(no_draw_problem)?;
    require_commitment(draw)?;
    let beacon_round = draw.settings.beacon_round;
    if round.is_some_and(|round| round != beacon_round.round) {
        return Err(Problem::invalid_field(
            "round",
            &format!("{}, the round of this draw", beacon_round.round),
        ));
    }

    let is_recorded = |draw: &DrawView| draw.progress.signature == Some(signature);
    if !is_recorded(draw) {
        let verification = with_deadline(
            request.deadline,
            context.backend.access.verify_beacon_signature(beacon_round, signature),
        );
        verification.await.ok_or(SubmitError::Unavailable)?.map_err(|error| beacon_problem(error, draw))?;
        let command = Command::Access(Box::new(AccessCommand::RevealDraw { draw: draw.id, signature }));
        let shard = context.shard_of(&ProductId::from(&group));
        access = match context.submit(shard, command, None, request.deadline).await {
            Ok(output) => *expect_access(output.response)?,
            // The shard's leader also fetches the signature from the beacon, and may have recorded it first.
            // That counts as success.
            Err(problem) if problem.code() == ErrorCode::Conflict => {
                let latest_access_lists = context.access_from_leader(&group, request.deadline).await?;
                Some(latest_access_lists)
                    .filter(|lists| lists.draw.as_ref().is_some_and(is_recorded))
                    .ok_or(problem)?
            }
            Err(problem) => return Err(problem),
        };
    }

    Ok(json_response(StatusCode::OK, &AccessModeJson::new(&access, None)))
}

fn beacon_problem(error: BeaconError, draw: &DrawView) -> Problem {
    let chain = hex::encode(draw.settings.beacon_round.chain_hash);
    let round = draw.settings.beacon_round.round;
    match error {
        BeaconError::WrongSignature => Problem::invalid_request(format!(
            "`signature` is not the beacon's signature of round {round}; send a drand relay's answer to GET \
             /{chain}/public/{round}"
        )),
        BeaconError::BeaconMismatch => Problem::new(
            ErrorCode::Conflict,
            format!(
                "the draw uses the beacon {chain}, which this node is not configured for; set \
                 `draw.chain_file` to that beacon's description and restart the node"
            ),
        ),
    }
}

/// Returns the draw's commitment, or a conflict if it has none yet.
fn require_commitment(draw: &DrawView) -> Result<[u8; 32], Problem> {
    draw.progress.commitment.ok_or_else(|| {
        let detail = "the draw has no commitment yet; retry after `closes_at`, when GET \
                      /v1/groups/{group}/draw shows `committed`";
        let status = ProblemExtension::CurrentStatus(draw.progress.phase.api_name());
        Problem::new(ErrorCode::Conflict, detail).with_extension(status)
    })
}

fn no_draw_problem() -> Problem {
    Problem::not_found().with_detail(
        "this group has no draw; check the group's name, or start a draw with PUT /v1/groups/{group}/access",
    )
}

fn map_not_found_to_no_draw(problem: Problem) -> Problem {
    if problem.code() == ErrorCode::NotFound { no_draw_problem() } else { problem }
}
