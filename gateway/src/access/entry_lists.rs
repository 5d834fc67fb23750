//! Routes with which an operator lists and exports the entries of a queue, waitlist or draw.

use std::time::Instant;

use api_model::{ListPageJson, ListedEntryJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::{AccessListName, EntryCursor, ListedEntry};
use engine::{Query, ShardResponse};
use export::Cell;
use serde_json::{Value, json};
use utoipa::openapi::{ObjectBuilder, Type};

use super::entries::shard_of_list;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::download::{self, FileOptions, page_deadline};
use crate::handler::openapi::{ApiOperation, AuthRequirement, get};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::{PathId, PathParam};
use crate::http::problem::{ErrorCode, Problem};

/// The shard's actor reads a page between two batches of commands, so pages stay small.
pub(super) const EXPORT_PAGE_SIZE: usize = 250;
/// Only a draw has the last one.
static COLUMNS: [&str; 9] = [
    "buyer_id",
    "status",
    "position",
    "product_id",
    "quantity",
    "reservation_id",
    "expires_at",
    "ticket",
    "outcome",
];

pub(crate) fn declare_routes(table: &mut RouteTable) {
    declare(
        table,
        AccessListName::Queue,
        get("/v1/groups/{group}/queue/entries", "list_queue_entries", "List a queue's entries"),
        get("/v1/groups/{group}/queue/entries/export", "export_queue_entries", "Export a queue's entries"),
    );
    declare(
        table,
        AccessListName::Waitlist,
        get("/v1/products/{id}/waitlist/entries", "list_waitlist_entries", "List a waitlist's entries"),
        get(
            "/v1/products/{id}/waitlist/entries/export",
            "export_waitlist_entries",
            "Export a waitlist's entries",
        ),
    );
    declare(
        table,
        AccessListName::Draw,
        get("/v1/groups/{group}/draw/entries/all", "list_draw_entries", "List a draw's entries"),
        get("/v1/groups/{group}/draw/entries/export", "export_draw_entries", "Export a draw's entries"),
    );
}

fn declare<Id: PathParam + Send + 'static>(
    table: &mut RouteTable,
    name: fn(Id) -> AccessListName,
    list: ApiOperation,
    export: ApiOperation,
) {
    let [list, export] = [list, export].map(|operation| {
        operation
            .requires_auth(AuthRequirement::Role(Role::Viewer))
            .description("Waiting entries come first, by position, then admitted ones, then the rest.")
            .error_codes(&[ErrorCode::Conflict])
    });
    let cursor =
        ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-2](-[0-9]{1,20}){2}$")).build();
    list.list_response::<ListedEntryJson>(cursor).register(
        table,
        RouteCategory::Operator,
        move |PathId(id): PathId<Id>, request: ApiRequest| list_entries(name(id), request),
    );
    download::describe(export).register(
        table,
        RouteCategory::Operator,
        move |PathId(id): PathId<Id>, request: ApiRequest| export_entries(name(id), request),
    );
}

async fn list_entries(list: AccessListName, request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after"])?;
    let limit = query.limit()?;
    let after = query.after_cursor()?;
    let context = request.authorize()?;
    let (entries, has_more) = read_page(&context, &list, after, limit, request.deadline).await?;
    let to_json = |entry| ListedEntryJson::new(&list, entry);
    Ok(json_response(
        StatusCode::OK,
        &ListPageJson::new(&entries, has_more, |last| last.cursor.to_string(), to_json),
    ))
}

async fn export_entries(list: AccessListName, request: ApiRequest) -> Result<Response, Problem> {
    let options = FileOptions::parse(&request.parse_query(&["format", "timezone", "delimiter", "bom"])?)?;
    let context = request.authorize()?;
    let permit = context.downloads.admit()?;

    let column_count =
        if matches!(list, AccessListName::Draw(_)) { COLUMNS.len() } else { COLUMNS.len() - 1 };
    let headings = Vec::from_iter(COLUMNS[..column_count].iter().map(ToString::to_string));
    let mut download = context.downloads.start(permit, options, headings).await?;
    let mut after = None;
    loop {
        let (entries, has_more) =
            read_page(&context, &list, after, EXPORT_PAGE_SIZE, page_deadline()).await?;
        let objects = entries.iter().map(|entry| json!(ListedEntryJson::new(&list, entry))).collect();
        download =
            download.append(objects, move |entry| Ok(vec![row(&entry, &COLUMNS[..column_count])])).await?;
        if !has_more {
            break;
        }
        after = entries.last().map(|last| last.cursor);
    }
    let file_stem = match list {
        AccessListName::Queue(_) => "queue",
        AccessListName::Waitlist(_) => "waitlist",
        AccessListName::Draw(_) => "draw",
    };
    download.into_response(file_stem).await
}

fn row(entry: &Value, columns: &[&str]) -> Vec<Cell> {
    let cell = |column: &str| match &entry[column] {
        Value::Number(number) => Cell::Number(number.to_string()),
        Value::String(text) if column == "expires_at" => export::time_cell(Some(text)),
        other => Cell::Text(other.as_str().unwrap_or_default().to_owned()),
    };
    columns.iter().copied().map(cell).collect()
}

/// Returns a page, and whether another follows.
pub(super) async fn read_page(
    context: &HandlerContext,
    list: &AccessListName,
    after: Option<EntryCursor>,
    limit: usize,
    deadline: Instant,
) -> Result<(Vec<ListedEntry>, bool), Problem> {
    let query =
        Query::Entries { list: list.clone(), after, limit: u8::try_from(limit + 1).unwrap_or(u8::MAX) };
    let response = context.query(shard_of_list(context, list), query, deadline).await?;
    let ShardResponse::Entries(mut entries) = response else {
        return Err(Problem::unexpected_response(&response));
    };
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    Ok((entries, has_more))
}
