//! Builder for the OpenAPI description of one route.

use std::collections::{BTreeMap, BTreeSet};

use utoipa::ToSchema;
use utoipa::openapi::path::{Operation as Described, OperationBuilder, Parameter};
use utoipa::openapi::request_body::{RequestBody, RequestBodyBuilder};
use utoipa::openapi::schema::Schema;
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{Content, HttpMethod, Object, Ref, RefOr, Required, Response, ResponseBuilder, Type};

use super::caller::Caller;
use super::links::Shown;
use super::{answers, parameters, text};
use crate::body::Form;
use crate::config::Buyers;
use crate::problem::Code;

const JSON: &str = "application/json";
pub(super) const EVENTS: &str = "text/event-stream";

/// The description of one route.
pub(super) struct Operation {
    pub(super) method: HttpMethod,
    pub(super) path: &'static str,
    /// The `operationId`, which links refer to.
    pub(super) id: &'static str,
    pub(super) schemas: Vec<(String, RefOr<Schema>)>,
    summary: &'static str,
    says: &'static str,
    caller: Caller,
    /// Whether a `ticket` query parameter can replace other credentials.
    opens_by_ticket: bool,
    parameters: Vec<Parameter>,
    body: Option<RequestBody>,
    /// Whether the route rejects a body other than an empty object.
    expects_nothing: bool,
    answers: Vec<(u16, Response)>,
    codes: Vec<Code>,
}

pub(super) fn get(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Get, path, id, summary)
}

pub(super) fn post(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Post, path, id, summary).refuses(&[Code::OutcomeUnknown])
}

pub(super) fn put(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Put, path, id, summary).refuses(&[Code::OutcomeUnknown])
}

pub(super) fn patch(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Patch, path, id, summary).refuses(&[Code::OutcomeUnknown])
}

pub(super) fn delete(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation::new(HttpMethod::Delete, path, id, summary).refuses(&[Code::OutcomeUnknown])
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
            says: "",
            caller: Caller::Everybody,
            opens_by_ticket: false,
            parameters: in_path.into_iter().collect(),
            body: None,
            expects_nothing: false,
            answers: Vec::new(),
            codes,
        }
    }

    /// Sets the authorization requirement. Also adds the errors that any authenticated route can return:
    /// malformed credentials and an unavailable backend.
    pub(super) fn by(self, caller: Caller) -> Operation {
        let parameters = caller.buyer().into_iter().collect::<Vec<_>>();
        Operation { caller, ..self }
            .with(parameters)
            .refuses(caller.codes())
            .refuses(&[Code::InvalidRequest, Code::Unavailable])
    }

    /// Sets the description, in Markdown.
    pub(super) fn says(self, says: &'static str) -> Operation {
        Operation { says, ..self }
    }

    /// Adds query or header parameters.
    pub(super) fn with(mut self, parameters: impl IntoIterator<Item = Parameter>) -> Operation {
        self.parameters.extend(parameters);
        self
    }

    /// Allows the ticket from a `stream_url` as a credential.
    pub(super) fn or_ticket(self) -> Operation {
        let says = "The ticket from a `stream_url`. Use it instead of other credentials.";
        Operation { opens_by_ticket: true, ..self }.with([parameters::query("ticket", text::ticket(), says)])
    }

    /// Adds error codes that the route can return.
    pub(super) fn refuses(mut self, codes: &[Code]) -> Operation {
        self.codes.extend(codes);
        self
    }

    pub(super) fn keyed(self) -> Operation {
        let codes = [Code::IdempotencyKeyMissing, Code::IdempotencyKeyReused];
        self.with([parameters::key(true)]).refuses(&codes)
    }

    pub(super) fn perhaps_keyed(self) -> Operation {
        self.with([parameters::key(false)]).refuses(&[Code::IdempotencyKeyReused])
    }

    /// Sets the JSON request body.
    pub(super) fn takes<T: Form + ToSchema>(mut self) -> Operation {
        let content = Content::new(Some(Ref::from_schema_name(T::name())));
        let body = RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, content);
        self.schemas.push((T::name().into(), explained::<T>()));
        T::schemas(&mut self.schemas);
        Operation { body: Some(body.build()), ..self }.refuses(&[Code::InvalidRequest])
    }

    /// Declares that the body must be absent or an empty object.
    pub(super) fn takes_nothing(self) -> Operation {
        Operation { expects_nothing: true, ..self }.refuses(&[Code::InvalidRequest])
    }

    /// Declares a provider webhook event of any type as the body, and adds the 200 response.
    pub(super) fn takes_event(mut self) -> Operation {
        let content = Content::new(Some(Object::with_type(Type::Object)));
        let body = RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, content);
        self.body = Some(body.build());
        self.answers(200, Response::new("The event was accepted and does not need to be resent."))
            .refuses(&[Code::InvalidRequest])
    }

    /// Adds a response that returns a `T`.
    pub(super) fn shows<T: Shown>(mut self, status: u16, says: &'static str) -> Operation {
        self.schemas.push((T::name().into(), T::schema()));
        T::schemas(&mut self.schemas);
        let content = Content::new(Some(Ref::from_schema_name(T::name())));
        let response = ResponseBuilder::new().description(says).content(JSON, content);
        let response = T::links().fold(response, |response, (name, link)| response.link(name, link));
        self.answers(status, response.build())
    }

    /// Adds a 200 response that returns a page of `T`, and the pagination parameters.
    pub(super) fn lists<T: Shown>(mut self, cursor: Object) -> Operation {
        let name = format!("{}List", T::name());
        self.schemas.push((name.clone(), answers::list(&T::name()).into()));
        self.schemas.push((T::name().into(), T::schema()));
        T::schemas(&mut self.schemas);
        let content = Content::new(Some(Ref::from_schema_name(name)));
        let response =
            ResponseBuilder::new().description("Returns a page of results.").content(JSON, content);
        self.with(parameters::list(cursor)).answers(200, response.build())
    }

    /// Adds a response without a named schema.
    pub(super) fn gives(self, status: u16, content_type: &'static str, says: &'static str) -> Operation {
        let schema = match content_type {
            JSON => Some(Object::with_type(Type::Object)),
            // OpenAPI 3.1 cannot describe the items of an event stream.
            EVENTS => None,
            _ => Some(Object::with_type(Type::String)),
        };
        let response = ResponseBuilder::new().description(says).content(content_type, Content::new(schema));
        self.answers(status, response.build())
    }

    pub(super) fn answers(mut self, status: u16, response: Response) -> Operation {
        self.answers.push((status, response));
        self
    }

    /// Adds headers to the most recently added response.
    pub(super) fn headed(mut self, headers: &[(&str, &str)]) -> Operation {
        let (status, response) = self.answers.pop().expect("a response is added before its headers");
        let text = || Object::with_type(Type::String);
        let response = headers.iter().fold(ResponseBuilder::from(response), |response, (name, says)| {
            response.header(*name, answers::header(text(), says))
        });
        self.answers(status, response.build())
    }

    /// Returns the route's error codes, grouped by HTTP status.
    pub(super) fn problems(&self) -> BTreeMap<u16, Vec<Code>> {
        answers::problems(&self.codes, self.body.is_some() || self.expects_nothing)
    }

    /// Builds the OpenAPI operation, dropping links to operations that are not in `served_ids`.
    pub(super) fn described(self, tag: &str, buyers: &Buyers, others: &BTreeSet<&str>) -> Described {
        let problems = self.problems();
        let says = [self.says, &self.caller.sentence()].join("\n\n").trim().to_owned();
        let mut securities = self.caller.security(buyers);
        if self.opens_by_ticket && !matches!(buyers, Buyers::Open) {
            securities.push(SecurityRequirement::default());
        }
        let mut described = OperationBuilder::new()
            .tag(tag)
            .operation_id(Some(self.id))
            .summary(Some(self.summary))
            .description(Some(says))
            .securities(Some(securities))
            .request_body(self.body);
        let mut parameters = self.parameters;
        // A buyer's JWT already identifies the buyer.
        if matches!(buyers, Buyers::Jwt(_)) {
            parameters
                .iter_mut()
                .filter(|one| one.name == parameters::BUYER_ID)
                .for_each(|one| one.required = Required::False);
        }
        if !parameters.is_empty() {
            described = described.parameters(Some(parameters));
        }
        for (status, codes) in problems {
            let shared = Ref::from_response_name(answers::name(&codes));
            described = described.response(status.to_string(), shared);
        }
        for (status, mut response) in self.answers {
            response.links.retain(|operation, _| others.contains(operation.as_str()));
            described = described.response(status.to_string(), response);
        }
        described.build()
    }
}

/// Returns the schema of a request body. Fields without a description get the text of their validation error.
fn explained<T: Form + ToSchema>() -> RefOr<Schema> {
    let mut schema = T::schema();
    if let RefOr::T(Schema::Object(object)) = &mut schema {
        for (name, property) in &mut object.properties {
            if let RefOr::T(Schema::Object(property)) = property {
                property.description.get_or_insert_with(|| format!("Must be {}.", T::takes(name)));
            }
        }
    }
    schema
}
