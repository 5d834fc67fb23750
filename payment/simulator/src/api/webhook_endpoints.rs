//! The API for managing webhook endpoints.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use crate::api_version::ApiVersion;
use crate::form::{FormFields, MetadataUpdate};
use crate::object::{ApiError, EVENT_TYPES, Metadata, SigningSecret, WebhookEndpoint};
use crate::store::Transaction;

/// Maximum number of endpoints per account, as at Stripe.
const ENDPOINTS_MAX: usize = 16;
const URL_BYTES_MAX: usize = 2_048;
const ENABLED_EVENTS_MAX: usize = 250;

struct EndpointParams {
    url: Option<String>,
    enabled_events: Option<Vec<String>>,
    description: Option<String>,
    metadata: MetadataUpdate,
}

impl EndpointParams {
    fn read(fields: &mut FormFields) -> Result<EndpointParams, ApiError> {
        let url = fields.take_text_up_to("url", URL_BYTES_MAX)?;
        if let Some(url) = &url {
            check_url(url)?;
        }
        let enabled_events = fields.take_list("enabled_events", ENABLED_EVENTS_MAX)?;
        for event in enabled_events.iter().flatten() {
            if event != "*" && !EVENT_TYPES.contains(&event.as_str()) {
                return Err(ApiError::invalid_request(format!(
                    "Invalid enabled_events: the simulator supports \"*\" or {}; got {event:?}",
                    EVENT_TYPES.join(", ")
                ))
                .with_param("enabled_events"));
            }
        }
        Ok(EndpointParams {
            url,
            enabled_events,
            description: fields.take_text_or_unset("description")?,
            metadata: fields.take_metadata()?,
        })
    }
}

fn check_url(url: &str) -> Result<(), ApiError> {
    let message = "Invalid URL: An explicit scheme (such as https) and a host must be provided.";
    match url.parse::<http::Uri>() {
        Ok(uri) if matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some() => Ok(()),
        _ => Err(ApiError::invalid_request(message).with_code("url_invalid").with_param("url")),
    }
}

/// Builds an endpoint with a new id and secret, and defaults for the optional fields.
fn new_endpoint(txn: &mut Transaction<'_>, url: String, enabled_events: Vec<String>) -> WebhookEndpoint {
    let (id, serial) = txn.next_id("we");
    WebhookEndpoint {
        id,
        serial,
        created: txn.now_secs(),
        url,
        enabled_events,
        disabled: false,
        deleted: false,
        api_version: None,
        description: None,
        metadata: Metadata::new(),
        secret: SigningSecret::generate(),
        retiring: None,
    }
}

/// Replaces all endpoints of the transaction's Stripe account with one endpoint that receives `events` at
/// `url`. Returns the new endpoint's signing secret.
pub(crate) fn replace_all_endpoints(txn: &mut Transaction<'_>, url: String, events: &[&str]) -> String {
    let existing: Vec<WebhookEndpoint> =
        txn.store.webhook_endpoints.rows().iter().filter(|endpoint| !endpoint.deleted).cloned().collect();
    for endpoint in existing {
        txn.put_endpoint(WebhookEndpoint { deleted: true, ..endpoint });
    }
    let endpoint = new_endpoint(txn, url, events.iter().map(ToString::to_string).collect());
    let secret = endpoint.secret.0.clone();
    txn.put_endpoint(endpoint);
    secret
}

/// Reads the API version in which the endpoint receives events.
fn read_api_version(fields: &mut FormFields) -> Result<Option<String>, ApiError> {
    let Some(name) = fields.take_text("api_version")? else { return Ok(None) };
    let version = ApiVersion::parse(&name).map_err(|error| error.with_param("api_version"))?;
    Ok(Some(version.name().to_owned()))
}

pub(super) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let params = EndpointParams::read(&mut fields)?;
    let api_version = read_api_version(&mut fields)?;
    let url = params.url.ok_or_else(|| fields.missing_error("url"))?;
    let events = params.enabled_events.filter(|events| !events.is_empty());
    let events = events.ok_or_else(|| fields.missing_error("enabled_events"))?;
    fields.take_list("expand", 20)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let endpoint_count =
            txn.store.webhook_endpoints.rows().iter().filter(|endpoint| !endpoint.deleted).count();
        if endpoint_count >= ENDPOINTS_MAX {
            return Err(ApiError::invalid_request(format!(
                "You have reached the maximum of {ENDPOINTS_MAX} test webhook endpoints."
            )));
        }
        let endpoint = WebhookEndpoint {
            api_version,
            description: params.description.filter(|text| !text.is_empty()),
            metadata: params.metadata.applied_to(&Metadata::new())?,
            ..new_endpoint(txn, url, events)
        };
        txn.put_endpoint(endpoint.clone());
        Ok(txn.renderer().webhook_endpoint(&endpoint, true))
    }))
}

pub(super) fn update(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let params = EndpointParams::read(&mut fields)?;
    let disabled = fields.take_boolean("disabled")?;
    fields.take_list("expand", 20)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let mut endpoint = find_endpoint(txn, &id)?;
        endpoint.metadata = params.metadata.applied_to(&endpoint.metadata)?;
        endpoint.url = params.url.unwrap_or(endpoint.url);
        endpoint.enabled_events = params.enabled_events.unwrap_or(endpoint.enabled_events);
        endpoint.disabled = disabled.unwrap_or(endpoint.disabled);
        if let Some(description) = params.description {
            endpoint.description = Some(description).filter(|text| !text.is_empty());
        }
        txn.put_endpoint(endpoint.clone());
        Ok(txn.renderer().webhook_endpoint(&endpoint, false))
    }))
}

pub(super) fn retrieve(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        Ok(txn.renderer().webhook_endpoint(&find_endpoint(txn, &id)?, false))
    }))
}

pub(super) fn delete(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let endpoint = WebhookEndpoint { deleted: true, ..find_endpoint(txn, &id)? };
        txn.put_endpoint(endpoint.clone());
        Ok(txn.renderer().webhook_endpoint(&endpoint, false))
    }))
}

pub(super) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form(&mut fields)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let table = &txn.store.webhook_endpoints;
        let to_json = |endpoint: &WebhookEndpoint| txn.renderer().webhook_endpoint(endpoint, false);
        page.render_list(
            table,
            "/v1/webhook_endpoints",
            "webhook endpoint",
            |endpoint| !endpoint.deleted,
            to_json,
        )
    }))
}

/// Returns the endpoint with this id, or a 404 error if it is unknown or deleted.
pub(crate) fn find_endpoint(txn: &Transaction<'_>, id: &str) -> Result<WebhookEndpoint, ApiError> {
    let endpoint = txn.store.webhook_endpoints.get(id).filter(|endpoint| !endpoint.deleted);
    endpoint.cloned().ok_or_else(|| ApiError::resource_missing(404, "webhook endpoint", id, "id"))
}
