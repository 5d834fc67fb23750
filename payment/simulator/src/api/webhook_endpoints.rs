//! The API for managing webhook endpoints.

use serde_json::Value;

use super::operation::Operation;
use super::page::PageParams;
use crate::form::{Fields, MetadataUpdate};
use crate::object::endpoint::{SigningSecret, WebhookEndpoint};
use crate::object::error::ApiError;
use crate::object::event::EVENT_TYPES;
use crate::object::intent::Metadata;
use crate::store::Transaction;
use crate::version::ApiVersion;
use crate::{id, render};

/// Maximum number of endpoints per account, as at Stripe.
const ENDPOINTS_MAX: usize = 16;
const URL_MAX: usize = 2_048;
const EVENTS_MAX: usize = 250;

/// Parameters for creating or updating an endpoint.
struct EndpointParams {
    url: Option<String>,
    enabled_events: Option<Vec<String>>,
    description: Option<String>,
    metadata: MetadataUpdate,
    disabled: Option<bool>,
    api_version: Option<String>,
}

impl EndpointParams {
    fn read(fields: &mut Fields) -> Result<EndpointParams, ApiError> {
        let url = fields.text_max("url", URL_MAX)?;
        if let Some(url) = &url {
            check_url(url)?;
        }
        let enabled_events = fields.list("enabled_events", EVENTS_MAX)?;
        for event in enabled_events.iter().flatten() {
            if event != "*" && !EVENT_TYPES.contains(&event.as_str()) {
                return Err(ApiError::invalid(format!(
                    "Invalid enabled_events: the simulator supports \"*\" or {}; got {event:?}",
                    EVENT_TYPES.join(", ")
                ))
                .param("enabled_events"));
            }
        }
        Ok(EndpointParams {
            url,
            enabled_events,
            description: fields.text_or_unset("description")?,
            metadata: fields.metadata()?,
            disabled: None,
            api_version: None,
        })
    }
}

fn check_url(url: &str) -> Result<(), ApiError> {
    let message = "Invalid URL: An explicit scheme (such as https) and a host must be provided.";
    match url.parse::<http::Uri>() {
        Ok(uri) if matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some() => Ok(()),
        _ => Err(ApiError::invalid(message.to_owned()).code("url_invalid").param("url")),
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
        secret: SigningSecret(format!("whsec_{}", id::secret())),
        retiring: None,
    }
}

/// Replaces all endpoints of the account with one that sends every event to `url`. Returns its signing
/// secret.
pub(crate) fn subscribe(txn: &mut Transaction<'_>, url: String) -> String {
    let existing: Vec<WebhookEndpoint> =
        txn.store.endpoints.rows().iter().filter(|endpoint| !endpoint.deleted).cloned().collect();
    existing.into_iter().for_each(|endpoint| txn.put_endpoint(WebhookEndpoint { deleted: true, ..endpoint }));
    let endpoint = new_endpoint(txn, url, vec!["*".to_owned()]);
    let secret = endpoint.secret.0.clone();
    txn.put_endpoint(endpoint);
    secret
}

struct Create(EndpointParams);

/// Reads the API version in which the endpoint receives events.
fn read_api_version(fields: &mut Fields) -> Result<Option<String>, ApiError> {
    let Some(name) = fields.text("api_version")? else { return Ok(None) };
    let version = ApiVersion::parse(&name).map_err(|error| error.param("api_version"))?;
    Ok(Some(version.name().to_owned()))
}

pub(super) fn create(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let mut params = EndpointParams::read(&mut fields)?;
    params.api_version = read_api_version(&mut fields)?;
    if params.url.is_none() {
        return Err(fields.missing_error("url"));
    }
    if params.enabled_events.as_ref().is_none_or(Vec::is_empty) {
        return Err(fields.missing_error("enabled_events"));
    }
    fields.list("expand", 20)?;
    fields.finish()?;
    Ok(Box::new(Create(params)))
}

impl Operation for Create {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let live = txn.store.endpoints.rows().iter().filter(|endpoint| !endpoint.deleted).count();
        if live >= ENDPOINTS_MAX {
            return Err(ApiError::invalid(format!(
                "You have reached the maximum of {ENDPOINTS_MAX} test webhook endpoints."
            )));
        }
        let metadata = self.0.metadata.applied_to(&Metadata::new())?;
        let (url, events) = (self.0.url.unwrap_or_default(), self.0.enabled_events.unwrap_or_default());
        let endpoint = WebhookEndpoint {
            api_version: self.0.api_version,
            description: self.0.description.filter(|text| !text.is_empty()),
            metadata,
            ..new_endpoint(txn, url, events)
        };
        txn.put_endpoint(endpoint.clone());
        Ok(render::endpoint(&endpoint, true))
    }
}

struct Update {
    id: String,
    params: EndpointParams,
}

pub(super) fn update(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let mut params = EndpointParams::read(&mut fields)?;
    params.disabled = fields.boolean("disabled")?;
    fields.list("expand", 20)?;
    fields.finish()?;
    Ok(Box::new(Update { id: id.to_owned(), params }))
}

impl Operation for Update {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut endpoint = find_endpoint(txn, &self.id)?;
        let params = self.params;
        endpoint.metadata = params.metadata.applied_to(&endpoint.metadata)?;
        endpoint.url = params.url.unwrap_or(endpoint.url);
        endpoint.enabled_events = params.enabled_events.unwrap_or(endpoint.enabled_events);
        endpoint.disabled = params.disabled.unwrap_or(endpoint.disabled);
        if let Some(description) = params.description {
            endpoint.description = Some(description).filter(|text| !text.is_empty());
        }
        txn.put_endpoint(endpoint.clone());
        Ok(render::endpoint(&endpoint, false))
    }
}

struct Retrieve(String);

pub(super) fn retrieve(id: &str, fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    fields.finish()?;
    Ok(Box::new(Retrieve(id.to_owned())))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        Ok(render::endpoint(&find_endpoint(txn, &self.0)?, false))
    }
}

struct Delete(String);

pub(super) fn delete(id: &str, fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    fields.finish()?;
    Ok(Box::new(Delete(id.to_owned())))
}

impl Operation for Delete {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut endpoint = find_endpoint(txn, &self.0)?;
        endpoint.deleted = true;
        txn.put_endpoint(endpoint.clone());
        Ok(render::endpoint(&endpoint, false))
    }
}

struct List(PageParams);

pub(super) fn list(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let page = PageParams::read(&mut fields)?;
    fields.finish()?;
    Ok(Box::new(List(page)))
}

impl Operation for List {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let table = &txn.store.endpoints;
        let to_json = |endpoint: &WebhookEndpoint| render::endpoint(endpoint, false);
        self.0.list(table, "/v1/webhook_endpoints", "webhook endpoint", |endpoint| !endpoint.deleted, to_json)
    }
}

fn find_endpoint(txn: &Transaction<'_>, id: &str) -> Result<WebhookEndpoint, ApiError> {
    let endpoint = txn.store.endpoints.get(id).filter(|endpoint| !endpoint.deleted);
    endpoint.cloned().ok_or_else(|| ApiError::resource_missing(404, "webhook endpoint", id, "id"))
}
