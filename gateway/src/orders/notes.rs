//! Routes that read and set the note that staff keep on an order.

use api_model::request::NoteBody;
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Command, OrderId, OrderNote, Query, ShardResponse};

use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, put};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/orders/{id}/note";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get(PATH, "get_order_note", "Retrieve an order's note")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<NoteBody>(200, "Returns the note.")
        .register(table, RouteCategory::Operator, get_note);
    put(PATH, "put_order_note", "Set an order's note")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description("No buyer, event, export or mail gets the note. Erasing the buyer removes it.")
        .request_body::<NoteBody>()
        .json_response::<NoteBody>(200, "Returns the new note.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, put_note);
}

impl ResponseObject for NoteBody {}

fn note_response(note: Option<&OrderNote>) -> Response {
    json_response(StatusCode::OK, &NoteBody { note: Some(note.map(OrderNote::to_string)) })
}

async fn get_note(PathId(id): PathId<OrderId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let shard = context.check_shard_exists(id.shard())?;
    match context.query(shard, Query::OrderNote(id), request.deadline).await? {
        ShardResponse::OrderNote(note) => Ok(note_response(note.as_ref())),
        other => Err(Problem::unexpected_response(&other)),
    }
}

async fn put_note(PathId(id): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let note = request.parse_body::<NoteBody>().await?.note;
    let context = request.authorize()?;
    let shard = context.check_shard_exists(id.shard())?;
    let response = note_response(note.as_ref());
    context.submit_for_order(shard, Command::SetOrderNote(id, note), None, request.deadline).await?;
    Ok(response)
}
