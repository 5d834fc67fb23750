//! Serves the operators' web console, and the scripts, stylesheets and images of all web pages.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, RawQuery};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::storefront::{ImageFormat, ImageId};
use utoipa::openapi::{self, Content, Object, ResponseBuilder, Type};

use crate::handler::context::HandlerContext;
use crate::handler::openapi::{ApiOperation, get, parameters};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::html::{self, ContentSecurityPolicy, HtmlPage};
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/console", "get_console", "Open the console")
        .raw_response("text/html", "Returns an HTML page, which asks for a token.")
        .register(table, RouteCategory::Operator, get_console_page);

    asset_operation("/assets/{name}", "get_asset", "Retrieve a script, stylesheet or image of the web pages")
        .register(table, RouteCategory::Probe, get_asset);
}

pub(crate) fn asset_operation(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    let string_schema = || Object::with_type(Type::String);
    let file_response = ["text/javascript", "text/css", "text/plain", "image/svg+xml"]
        .into_iter()
        .chain(ImageFormat::ALL.map(ImageFormat::media_type))
        .fold(ResponseBuilder::new().description("Returns the file."), |response, content_type| {
            response.content(content_type, Content::new(Some(string_schema())))
        });
    get(path, id, summary)
        .parameters([
            parameters::optional_query_parameter(
                "v",
                string_schema(),
                "The file's version. If it is current, caches keep the file.",
            ),
            parameters::optional_header("If-None-Match", string_schema(), "The `ETag` of a cached copy."),
        ])
        .response(200, file_response.build())
        .response(302, openapi::Response::new("The photo has no thumbnail. `Location` names the photo."))
        .response(304, openapi::Response::new("The cached copy is current."))
}

/// Returns whether `path` is an asset of the page on which buyers shop.
pub(crate) fn is_sale_page_asset(path: &str) -> bool {
    matches!(path, "/assets/shop.js" | "/assets/shop.css" | "/assets/oauth.js" | "/assets/icon.svg")
        || path
            .strip_prefix("/assets/")
            .is_some_and(|name| name.parse::<ImageId>().is_ok() || thumbnail_id(name).is_some())
}

fn thumbnail_id(name: &str) -> Option<ImageId> {
    name.strip_prefix("small-")?.parse().ok()
}

async fn get_console_page(context: HandlerContext) -> HtmlPage {
    html::render_app_shell(
        &context.assets,
        "Console · flashsale",
        "console",
        &ContentSecurityPolicy::default().allow_remote_images(),
    )
}

async fn get_asset(
    context: HandlerContext,
    name: Result<Path<String>, PathRejection>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    asset_response(&context, name.ok().map(|Path(name)| name).as_deref(), query, &headers).await
}

pub(crate) async fn asset_response(
    context: &HandlerContext,
    name: Option<&str>,
    query: Option<String>,
    headers: &HeaderMap,
) -> Result<Response, Problem> {
    if let Some(image) = name.and_then(|name| name.parse().ok()) {
        return context.image_response(image).await;
    }
    if let Some(image) = name.and_then(thumbnail_id) {
        return context.thumbnail_response(image).await;
    }
    let asset = name.and_then(|name| context.assets.get(name));
    let asset = asset.ok_or_else(|| Problem::not_found().with_detail("no asset has this name"))?;

    // During a rolling upgrade, a page can request an asset version that this node does not have. The node
    // then serves its own version, and caches must not keep that file under the requested URL.
    let is_current = form_urlencoded::parse(query.unwrap_or_default().as_bytes())
        .any(|(name, value)| name == "v" && value == asset.content_hash);
    let cache_control = if is_current { "public, max-age=31536000, immutable" } else { "no-cache" };
    // The ETag is weak, because the gzipped and the uncompressed response share it.
    let etag = format!("W/\"{}\"", asset.content_hash);
    let is_cached = comma_separated_values(headers, header::IF_NONE_MATCH)
        .any(|tag| tag == "*" || tag == etag || tag == &etag[2..]);
    let cache_headers = [
        (header::CACHE_CONTROL, cache_control),
        (header::ETAG, etag.as_str()),
        (header::VARY, "accept-encoding"),
    ];
    if is_cached {
        return Ok((StatusCode::NOT_MODIFIED, cache_headers).into_response());
    }

    let body = match accepts_gzip(headers) {
        true => ([(header::CONTENT_ENCODING, "gzip")], asset.gzipped).into_response(),
        false => asset.decompressed().ok_or_else(Problem::internal)?.into_response(),
    };
    let type_headers =
        [(header::CONTENT_TYPE, asset.content_type()), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    Ok((cache_headers, type_headers, body).into_response())
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    comma_separated_values(headers, header::ACCEPT_ENCODING).any(|item| {
        let (coding, weight) = item.split_once(';').unwrap_or((item, ""));
        let is_refused = weight.split_once('=').is_some_and(|(_, q)| q.trim().parse() == Ok(0.0_f32));
        coding.trim().eq_ignore_ascii_case("gzip") && !is_refused
    })
}

/// Returns the items of a comma-separated header.
fn comma_separated_values(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}
