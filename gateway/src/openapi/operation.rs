//! Builder for the OpenAPI description of one route.

use std::collections::{BTreeMap, BTreeSet};

use utoipa::ToSchema;
use utoipa::openapi::path::{Operation as OpenApiOperation, OperationBuilder, Parameter};
use utoipa::openapi::request_body::{RequestBody, RequestBodyBuilder};
use utoipa::openapi::schema::Schema;
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{Content, HttpMethod, Object, Ref, RefOr, Required, Response, ResponseBuilder, Type};

use super::access::Access;
use super::links::ResponseObject;
use super::{parameters, responses, schemas};
use crate::body::Form;
use crate::config::BuyerAuth;
use crate::problem::Code;

const JSON: &str = "application/json";
pub(super) const EVENT_STREAM: &str = "text/event-stream";

/// The description of one route.
pub(super) struct Operation {
    pub(super) method: HttpMethod,
    pub(super) path: &'static str,
    /// The `operationId`, which links refer to.
    pub(super) id: &'static str,
    pub(super) schemas: Vec<(String, RefOr<Schema>)>,
    summary: &'static str,
    description: &'static str,
    access: Access,
    /// Whether a `ticket` query parameter can replace other credentials.
    accepts_ticket: bool,
    parameters: Vec<Parameter>,
    body: Option<RequestBody>,
    /// Whether the route rejects a body other than an empty object.
    requires_empty_body: bool,
    responses: Vec<(u16, Response)>,
    codes: Vec<Code>,
}

pub(super) fn get(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Get, path, id, summary)
}

pub(super) fn post(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Post, path, id, summary).errors(&[Code::OutcomeUnknown])
}

pub(super) fn put(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Put, path, id, summary).errors(&[Code::OutcomeUnknown])
}

pub(super) fn patch(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Patch, path, id, summary).errors(&[Code::OutcomeUnknown])
}

pub(super) fn delete(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Delete, path, id, summary).errors(&[Code::OutcomeUnknown])
}

impl Operation {
    fn new(method: HttpMethod, path: &'static str, id: &'static str, summary: &'static str) -> Operation {
        let in_path = parameters::in_path(path);
        let mut codes = vec![Code::RateLimited, Code::Overloaded, Code::InternalError];
        if in_path.is_some() {
            codes.extend([Code::InvalidRequest, Code::NotFound]);
        }
        Operation {
            method,
            path,
            id,
            schemas: Vec::new(),
            summary,
            description: "",
            access: Access::Public,
            accepts_ticket: false,
            parameters: in_path.into_iter().collect(),
            body: None,
            requires_empty_body: false,
            responses: Vec::new(),
            codes,
        }
    }

    /// Sets the authorization requirement. Also adds the errors that any authenticated route can return:
    /// malformed credentials and an unavailable backend.
    pub(super) fn access(self, access: Access) -> Operation {
        let parameters = access.buyer_header().into_iter().collect::<Vec<_>>();
        Operation { access, ..self }
            .parameters(parameters)
            .errors(access.codes())
            .errors(&[Code::InvalidRequest, Code::Unavailable])
    }

    /// Sets the description, in Markdown.
    pub(super) fn description(self, description: &'static str) -> Operation {
        Operation { description, ..self }
    }

    /// Adds query or header parameters.
    pub(super) fn parameters(mut self, parameters: impl IntoIterator<Item = Parameter>) -> Operation {
        self.parameters.extend(parameters);
        self
    }

    /// Allows the ticket from a `stream_url` as a credential.
    pub(super) fn accepts_ticket(self) -> Operation {
        let description = "The ticket from a `stream_url`. Use it instead of other credentials.";
        Operation { accepts_ticket: true, ..self }.parameters([parameters::query(
            "ticket",
            schemas::ticket(),
            description,
        )])
    }

    /// Adds error codes that the route can return.
    pub(super) fn errors(mut self, codes: &[Code]) -> Operation {
        self.codes.extend(codes);
        self
    }

    pub(super) fn requires_idempotency_key(self) -> Operation {
        let codes = [Code::IdempotencyKeyMissing, Code::IdempotencyKeyReused];
        self.parameters([parameters::idempotency_key(true)]).errors(&codes)
    }

    pub(super) fn accepts_idempotency_key(self) -> Operation {
        self.parameters([parameters::idempotency_key(false)]).errors(&[Code::IdempotencyKeyReused])
    }

    /// Sets the JSON request body.
    pub(super) fn request_body<T: Form + ToSchema>(mut self) -> Operation {
        let content = Content::new(Some(Ref::from_schema_name(T::name())));
        let body = RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, content);
        self.schemas.push((T::name().into(), documented_schema::<T>()));
        T::schemas(&mut self.schemas);
        Operation { body: Some(body.build()), ..self }.errors(&[Code::InvalidRequest])
    }

    /// Declares that the body must be absent or an empty object.
    pub(super) fn empty_body(self) -> Operation {
        Operation { requires_empty_body: true, ..self }.errors(&[Code::InvalidRequest])
    }

    /// Declares a provider webhook event of any type as the body, and adds the 200 response.
    pub(super) fn provider_event_body(mut self) -> Operation {
        let content = Content::new(Some(Object::with_type(Type::Object)));
        let body = RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, content);
        self.body = Some(body.build());
        self.response(200, Response::new("The event was accepted and does not need to be resent."))
            .errors(&[Code::InvalidRequest])
    }

    /// Adds a response that returns a `T`.
    pub(super) fn json_response<T: ResponseObject>(
        mut self,
        status: u16,
        description: &'static str,
    ) -> Operation {
        self.schemas.push((T::name().into(), T::schema()));
        T::schemas(&mut self.schemas);
        let content = Content::new(Some(Ref::from_schema_name(T::name())));
        let response = ResponseBuilder::new().description(description).content(JSON, content);
        let response = T::links().fold(response, |response, (name, link)| response.link(name, link));
        self.response(status, response.build())
    }

    /// Adds a 200 response that returns a page of `T`, and the pagination parameters.
    pub(super) fn list_response<T: ResponseObject>(mut self, cursor: Object) -> Operation {
        let name = format!("{}List", T::name());
        self.schemas.push((name.clone(), responses::list(&T::name()).into()));
        self.schemas.push((T::name().into(), T::schema()));
        T::schemas(&mut self.schemas);
        let content = Content::new(Some(Ref::from_schema_name(name)));
        let response =
            ResponseBuilder::new().description("Returns a page of results.").content(JSON, content);
        self.parameters(parameters::pagination(cursor)).response(200, response.build())
    }

    /// Adds a response without a named schema.
    pub(super) fn raw_response(
        self,
        status: u16,
        content_type: &'static str,
        description: &'static str,
    ) -> Operation {
        let schema = match content_type {
            JSON => Some(Object::with_type(Type::Object)),
            // OpenAPI 3.1 cannot describe the items of an event stream.
            EVENT_STREAM => None,
            _ => Some(Object::with_type(Type::String)),
        };
        let response =
            ResponseBuilder::new().description(description).content(content_type, Content::new(schema));
        self.response(status, response.build())
    }

    pub(super) fn response(mut self, status: u16, response: Response) -> Operation {
        self.responses.push((status, response));
        self
    }

    /// Adds headers to the most recently added response.
    pub(super) fn response_headers(mut self, headers: &[(&str, &str)]) -> Operation {
        let (status, response) = self.responses.pop().expect("a response is added before its headers");
        let string = || Object::with_type(Type::String);
        let response =
            headers.iter().fold(ResponseBuilder::from(response), |response, (name, description)| {
                response.header(*name, responses::header(string(), description))
            });
        self.response(status, response.build())
    }

    /// Returns the route's error codes, grouped by HTTP status.
    pub(super) fn problems(&self) -> BTreeMap<u16, Vec<Code>> {
        responses::problems(&self.codes, self.body.is_some() || self.requires_empty_body)
    }

    /// Builds the OpenAPI operation, dropping links to operations that are not in `served_ids`.
    pub(super) fn build(
        self,
        tag: &str,
        buyer_auth: &BuyerAuth,
        served_ids: &BTreeSet<&str>,
    ) -> OpenApiOperation {
        let problems = self.problems();
        let description = [self.description, &self.access.description()].join("\n\n").trim().to_owned();
        let mut securities = self.access.security(buyer_auth);
        if self.accepts_ticket && !matches!(buyer_auth, BuyerAuth::Open) {
            securities.push(SecurityRequirement::default());
        }
        let mut builder = OperationBuilder::new()
            .tag(tag)
            .operation_id(Some(self.id))
            .summary(Some(self.summary))
            .description(Some(description))
            .securities(Some(securities))
            .request_body(self.body);
        let mut parameters = self.parameters;
        // A buyer's JWT already identifies the buyer.
        if matches!(buyer_auth, BuyerAuth::Jwt(_)) {
            parameters
                .iter_mut()
                .filter(|parameter| parameter.name == parameters::BUYER_ID)
                .for_each(|parameter| parameter.required = Required::False);
        }
        if !parameters.is_empty() {
            builder = builder.parameters(Some(parameters));
        }
        for (status, codes) in problems {
            let shared = Ref::from_response_name(responses::component_name(&codes));
            builder = builder.response(status.to_string(), shared);
        }
        for (status, mut response) in self.responses {
            response.links.retain(|operation, _| served_ids.contains(operation.as_str()));
            builder = builder.response(status.to_string(), response);
        }
        builder.build()
    }
}

/// Returns the schema of a request body. Fields without a description get the text of their validation error.
fn documented_schema<T: Form + ToSchema>() -> RefOr<Schema> {
    let mut schema = T::schema();
    if let RefOr::T(Schema::Object(object)) = &mut schema {
        for (name, property) in &mut object.properties {
            if let RefOr::T(Schema::Object(property)) = property {
                property.description.get_or_insert_with(|| format!("Must be {}.", T::expected(name)));
            }
        }
    }
    schema
}
