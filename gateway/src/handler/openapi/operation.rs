//! Builder for the OpenAPI description of one route.

use std::collections::{BTreeMap, BTreeSet};

use api_model::schemas;
use axum::routing::MethodRouter;
use utoipa::ToSchema;
use utoipa::openapi::path::{OperationBuilder, Parameter, Paths};
use utoipa::openapi::request_body::{RequestBody, RequestBodyBuilder};
use utoipa::openapi::schema::Schema;
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{Content, HttpMethod, Object, Ref, RefOr, Required, Response, ResponseBuilder, Type};
use utoipa_axum::router::UtoipaMethodRouter;

use super::auth_requirement::AuthRequirement;
use super::links::ResponseObject;
use super::parameters;
use super::responses::{self, JSON_MEDIA_TYPE};
use crate::http::identity::BuyerAuth;
use crate::http::problem::ErrorCode;
use api_model::request::Body;

pub(crate) const EVENT_STREAM_MEDIA_TYPE: &str = "text/event-stream";
/// The `Idempotent-Replayed` response header and its description.
pub(crate) const REPLAYED_HEADER_DOC: (&str, &str) = (
    "Idempotent-Replayed",
    "`true` if this response is a replay of an earlier request with the same idempotency key.",
);

#[must_use]
pub(crate) struct ApiOperation {
    pub(crate) method: HttpMethod,
    pub(crate) path: &'static str,
    /// The `operationId`. OpenAPI links in the responses of other operations refer to it.
    pub(crate) id: &'static str,
    schemas: Vec<(String, RefOr<Schema>)>,
    pub(crate) summary: &'static str,
    description: &'static str,
    pub(crate) auth_requirement: AuthRequirement,
    /// Whether a short-lived signed token in the `ticket` query parameter can replace other credentials.
    accepts_stream_ticket: bool,
    parameters: Vec<Parameter>,
    body: Option<RequestBody>,
    /// Whether the route rejects a body other than an empty object.
    requires_empty_body: bool,
    responses: Vec<(u16, Response)>,
    error_codes: Vec<ErrorCode>,
}

pub(crate) fn get(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    ApiOperation::new(HttpMethod::Get, path, id, summary)
}

pub(crate) fn post(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    ApiOperation::new(HttpMethod::Post, path, id, summary).error_codes(&[ErrorCode::OutcomeUnknown])
}

pub(crate) fn put(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    ApiOperation::new(HttpMethod::Put, path, id, summary).error_codes(&[ErrorCode::OutcomeUnknown])
}

pub(crate) fn patch(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    ApiOperation::new(HttpMethod::Patch, path, id, summary).error_codes(&[ErrorCode::OutcomeUnknown])
}

pub(crate) fn delete(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    ApiOperation::new(HttpMethod::Delete, path, id, summary).error_codes(&[ErrorCode::OutcomeUnknown])
}

impl ApiOperation {
    fn new(method: HttpMethod, path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
        let path_parameters = parameters::path_parameters_of(path);
        let mut error_codes = vec![ErrorCode::RateLimited, ErrorCode::Overloaded, ErrorCode::InternalError];
        if !path_parameters.is_empty() {
            error_codes.extend([ErrorCode::InvalidRequest, ErrorCode::NotFound]);
        }
        ApiOperation {
            method,
            path,
            id,
            schemas: Vec::new(),
            summary,
            description: "",
            auth_requirement: AuthRequirement::Public,
            accepts_stream_ticket: false,
            parameters: path_parameters,
            body: None,
            requires_empty_body: false,
            responses: Vec::new(),
            error_codes,
        }
    }

    /// Sets the authorization requirement. Also adds the errors that any authenticated route can return:
    /// `invalid_request` for malformed credentials, and `unavailable`.
    pub(crate) fn requires_auth(self, auth_requirement: AuthRequirement) -> ApiOperation {
        ApiOperation { auth_requirement, ..self }
            .parameters(auth_requirement.buyer_id_parameter())
            .error_codes(auth_requirement.error_codes())
            .error_codes(&[ErrorCode::InvalidRequest, ErrorCode::Unavailable])
    }

    pub(crate) fn description(self, description: &'static str) -> ApiOperation {
        ApiOperation { description, ..self }
    }

    pub(crate) fn parameters(mut self, parameters: impl IntoIterator<Item = Parameter>) -> ApiOperation {
        self.parameters.extend(parameters);
        self
    }

    /// Accepts the `ticket` query parameter as a credential. The API puts a ticket in each `stream_url` that
    /// it returns.
    pub(crate) fn accepts_stream_ticket(self) -> ApiOperation {
        let description = "The ticket from a `stream_url`. Use it instead of other credentials.";
        ApiOperation { accepts_stream_ticket: true, ..self }.parameters([
            parameters::optional_query_parameter("ticket", schemas::stream_ticket(), description),
        ])
    }

    pub(crate) fn error_codes(mut self, codes: &[ErrorCode]) -> ApiOperation {
        self.error_codes.extend(codes);
        self
    }

    pub(crate) fn requires_idempotency_key(self) -> ApiOperation {
        let codes = [ErrorCode::IdempotencyKeyMissing, ErrorCode::IdempotencyKeyReused];
        self.parameters([parameters::idempotency_key_header(true)]).error_codes(&codes)
    }

    pub(crate) fn accepts_idempotency_key(self) -> ApiOperation {
        self.parameters([parameters::idempotency_key_header(false)])
            .error_codes(&[ErrorCode::IdempotencyKeyReused])
    }

    pub(crate) fn request_body<B: Body>(mut self) -> ApiOperation {
        B::declaration().add_schemas(&mut self.schemas);
        self.json_body(Ref::from_schema_name(B::declaration().name).into())
    }

    /// Declares a body whose schema is derived from that of another.
    pub(crate) fn derived_request_body(mut self, name: &str, schema: Object) -> ApiOperation {
        self.schemas.push((name.to_owned(), schema.into()));
        self.json_body(Ref::from_schema_name(name).into())
    }

    pub(crate) fn optional_request_body<B: Body>(self) -> ApiOperation {
        let mut operation = self.request_body::<B>();
        if let Some(body) = &mut operation.body {
            body.required = Some(Required::False);
        }
        operation
    }

    pub(crate) fn json_body(self, schema: RefOr<Schema>) -> ApiOperation {
        let body = RequestBodyBuilder::new().required(Some(Required::True));
        let body = body.content(JSON_MEDIA_TYPE, Content::new(Some(schema)));
        ApiOperation { body: Some(body.build()), ..self }.error_codes(&[ErrorCode::InvalidRequest])
    }

    /// Declares that the body is a file.
    pub(crate) fn binary_body(self) -> ApiOperation {
        let format = utoipa::openapi::SchemaFormat::KnownFormat(utoipa::openapi::KnownFormat::Binary);
        let file_schema =
            utoipa::openapi::ObjectBuilder::new().schema_type(Type::String).format(Some(format));
        let body = RequestBodyBuilder::new().required(Some(Required::True));
        let body = body.content("application/octet-stream", Content::new(Some(file_schema.build())));
        ApiOperation { body: Some(body.build()), ..self }.error_codes(&[ErrorCode::InvalidRequest])
    }

    /// Declares that the body must be absent or an empty object.
    pub(crate) fn requires_empty_body(self) -> ApiOperation {
        ApiOperation { requires_empty_body: true, ..self }.error_codes(&[ErrorCode::InvalidRequest])
    }

    /// Adds a JSON response whose body is a `T`.
    pub(crate) fn json_response<T: ResponseObject>(mut self, status: u16, description: &str) -> ApiOperation {
        self.add_schemas::<T>();
        self.response(status, responses::object_response(&T::name(), description, T::LINKS))
    }

    /// Adds a 200 response whose body is a page of `T`, and the pagination parameters.
    pub(crate) fn list_response<T: ResponseObject>(mut self, cursor_schema: Object) -> ApiOperation {
        let name = format!("{}List", T::name());
        let response = responses::object_response(&name, "Returns a page of results.", &[]);
        self.schemas.push((name, responses::list_page_schema(&T::name()).into()));
        self.add_schemas::<T>();
        self.parameters(parameters::pagination_parameters(cursor_schema)).response(200, response)
    }

    /// Adds the schema of `T` and every schema that `T` refers to.
    fn add_schemas<T: ToSchema>(&mut self) {
        self.schemas.push((T::name().into(), T::schema()));
        T::schemas(&mut self.schemas);
    }

    /// Adds a 200 response without a named schema.
    pub(crate) fn raw_response(self, content_type: &str, description: &str) -> ApiOperation {
        let schema = match content_type {
            JSON_MEDIA_TYPE => Some(Object::with_type(Type::Object)),
            // OpenAPI 3.1 cannot describe the items of an event stream.
            EVENT_STREAM_MEDIA_TYPE => None,
            "application/octet-stream" => Some(schemas::file_content()),
            _ => Some(Object::with_type(Type::String)),
        };
        let content = Content::new(schema);
        let mut response =
            ResponseBuilder::new().description(description).content(content_type, content.clone());
        // Client code generators drop a response unless they know one of its media types, so also list
        // `text/plain`.
        if content_type == "application/openmetrics-text" {
            response = response.content("text/plain", content);
        }
        self.response(200, response.build())
    }

    pub(crate) fn response(mut self, status: u16, response: Response) -> ApiOperation {
        self.responses.push((status, response));
        self
    }

    /// Adds headers to the most recently added response.
    pub(crate) fn response_headers(mut self, headers: &[(&str, &str)]) -> ApiOperation {
        let (status, response) = self.responses.pop().expect("a response is added before its headers");
        let string_schema = || Object::with_type(Type::String);
        let response =
            headers.iter().fold(ResponseBuilder::from(response), |response, (name, description)| {
                response.header(*name, responses::response_header(string_schema(), description))
            });
        self.response(status, response.build())
    }

    pub(super) fn error_codes_by_status(&self) -> BTreeMap<u16, Vec<ErrorCode>> {
        responses::codes_by_status(&self.error_codes, self.body.is_some() || self.requires_empty_body)
    }

    /// Pairs this operation with its handler. Drops OpenAPI links to operations that are not in
    /// `served_operation_ids`.
    pub(crate) fn into_route<S>(
        self,
        handler: MethodRouter<S>,
        tag: &str,
        buyer_auth: &BuyerAuth,
        served_operation_ids: &BTreeSet<&str>,
    ) -> UtoipaMethodRouter<S> {
        let codes_by_status = self.error_codes_by_status();
        let description =
            [self.description, &self.auth_requirement.description()].join("\n\n").trim().to_owned();
        let mut security_requirements = self.auth_requirement.security_requirements(self.path, buyer_auth);
        if self.accepts_stream_ticket && !matches!(buyer_auth, BuyerAuth::Open) {
            security_requirements.push(SecurityRequirement::default());
        }
        let mut builder = OperationBuilder::new()
            .tag(tag)
            .operation_id(Some(self.id))
            .summary(Some(self.summary))
            .description(Some(description))
            .securities(Some(security_requirements))
            .request_body(self.body);

        let mut parameters = self.parameters;
        // A buyer's JWT already identifies the buyer, so the buyer id header is optional.
        if matches!(buyer_auth, BuyerAuth::Jwt(_)) {
            for parameter in
                parameters.iter_mut().filter(|parameter| parameter.name == parameters::BUYER_ID_HEADER)
            {
                parameter.required = Required::False;
            }
        }
        if !parameters.is_empty() {
            builder = builder.parameters(Some(parameters));
        }

        for (status, codes) in codes_by_status {
            let reference = Ref::from_response_name(responses::problem_component_name(&codes));
            builder = builder.response(status.to_string(), reference);
        }
        for (status, mut response) in self.responses {
            response.links.retain(|operation, _| served_operation_ids.contains(operation.as_str()));
            builder = builder.response(status.to_string(), response);
        }

        let mut paths = Paths::new();
        paths.add_path_operation(self.path, vec![self.method], builder);
        (self.schemas, paths, handler)
    }
}
