//! Compares OpenAPI documents by what clients send and receive. Schema names and descriptions may change.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::recorded_call::{json_array, json_str};
use super::release::{Release, V0_1};

const REQUIRED_SUFFIX: &str = " is required";

/// Lists the changes from a release's OpenAPI document to `current` that would break a client.
pub(crate) fn breaking_changes(release: Release, current: &Value) -> Vec<String> {
    let (old, new) = (flatten_document(&released_document(release)), flatten_document(current));
    let is_required_input = |fact: &&String| fact.contains(" request") && fact.ends_with(REQUIRED_SUFFIX);
    let has_released_parent =
        |fact: &&String| fact.rsplit_once('.').is_some_and(|(parent, _)| old.contains(parent));
    let removed = old.difference(&new).filter(|fact| !is_required_input(fact));
    let newly_required = new.difference(&old).filter(is_required_input).filter(has_released_parent);
    removed
        .map(|fact| format!("removed: {fact}"))
        .chain(newly_required.map(|fact| format!("new: {fact}")))
        .collect()
}

/// An operation that takes an idempotency key.
pub(crate) struct KeyedRoute {
    pub(crate) method: String,
    pub(crate) path: String,
    /// The optional fields of its body, its query parameters and `If-Match`.
    pub(crate) options: Vec<String>,
}

pub(crate) fn keyed_routes(release: Release) -> Vec<KeyedRoute> {
    let document = &released_document(release);
    let mut routes = Vec::new();
    for (path, operations) in object_members(&document["paths"]) {
        for (method, operation) in object_members(operations) {
            let parameters = json_array(&operation["parameters"]).iter().map(|it| resolve_ref(document, it));
            if !parameters.clone().any(|parameter| parameter["name"] == "Idempotency-Key") {
                continue;
            }

            let parameters = parameters.filter(|it| it["in"] == "query" || it["name"] == "If-Match");
            let mut options = Vec::from_iter(parameters.map(|it| json_str(&it["name"]).to_owned()));
            let body =
                resolve_ref(document, &operation["requestBody"]["content"]["application/json"]["schema"]);
            let fields = object_members(&body["properties"]).map(|(name, _)| name.clone());
            options.extend(fields.filter(|name| !json_array(&body["required"]).contains(&json!(name))));

            routes.push(KeyedRoute { method: method.clone(), path: path.clone(), options });
        }
    }
    routes
}

fn resolve_ref<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().map_or(value, |target| document.pointer(&target[1..]).expect("a local reference"))
}

fn released_document(release: Release) -> Value {
    serde_json::from_str(&release.read("openapi.json")).expect("valid JSON")
}

/// Flattens a document to a set of lines, called facts. An example is `get /v1/orders 200
/// application/json.data[].id: "string"`.
fn flatten_document(document: &Value) -> BTreeSet<String> {
    let mut flattener = DocumentFlattener { document, facts: BTreeSet::new() };
    for (path, operations) in object_members(&document["paths"]) {
        for (method, operation) in object_members(operations) {
            flattener.facts.insert(format!("{method} {path} is {}", operation["operationId"]));
            let request = format!("{method} {path} request");
            flattener.add_request_or_response(&request, &operation["requestBody"]);
            for parameter in json_array(&operation["parameters"]) {
                let parameter = resolve_ref(document, parameter);
                let location =
                    format!("{request}.{} {}", json_str(&parameter["in"]), json_str(&parameter["name"]));
                flattener.add_schema(&location, &parameter["schema"]);
                flattener.facts.extend((parameter["required"] == true).then(|| location + REQUIRED_SUFFIX));
            }
            for (status, response) in object_members(&operation["responses"]) {
                flattener.add_request_or_response(&format!("{method} {path} {status}"), response);
            }
        }
    }
    flattener.facts
}

struct DocumentFlattener<'a> {
    document: &'a Value,
    facts: BTreeSet<String>,
}

impl<'a> DocumentFlattener<'a> {
    fn add_request_or_response(&mut self, location: &str, message: &'a Value) {
        let message = resolve_ref(self.document, message);
        self.facts.insert(location.to_owned());
        for (name, part) in object_members(&message["headers"]).chain(object_members(&message["content"])) {
            self.add_schema(&format!("{location} {name}"), &resolve_ref(self.document, part)["schema"]);
        }
    }

    fn add_schema(&mut self, location: &str, schema: &'a Value) {
        let schema = resolve_ref(self.document, schema);
        self.facts.insert(location.to_owned());
        for allowed in ["type", "enum", "const"].iter().filter_map(|keyword| schema.get(keyword)) {
            let allowed =
                if allowed.is_array() { json_array(allowed) } else { std::slice::from_ref(allowed) };
            self.facts.extend(allowed.iter().map(|value| format!("{location}: {value}")));
        }
        self.facts.extend(
            json_array(&schema["required"])
                .iter()
                .map(|name| format!("{location}.{}{REQUIRED_SUFFIX}", json_str(name))),
        );
        for (name, property) in object_members(&schema["properties"]) {
            self.add_schema(&format!("{location}.{name}"), property);
        }
        if let Some(item) = schema.get("items") {
            self.add_schema(&format!("{location}[]"), item);
        }
        for part in json_array(&schema["allOf"]) {
            self.add_schema(location, part);
        }
        self.add_alternatives(location, json_array(&schema["oneOf"]));
        self.add_alternatives(location, json_array(&schema["anyOf"]));
    }

    /// Adds the facts of `oneOf` or `anyOf` alternatives. A property is required only if every alternative
    /// requires it. An alternative for what later releases add promises nothing about this one.
    fn add_alternatives(&mut self, location: &str, alternatives: &'a [Value]) {
        let facts_of = |schema| {
            let mut flattener = DocumentFlattener { document: self.document, facts: BTreeSet::new() };
            flattener.add_schema(location, schema);
            flattener.facts
        };
        let is_current = |schema: &&Value| resolve_ref(self.document, schema)["x-later-release"] != true;
        let facts_per_alternative: Vec<_> = alternatives.iter().filter(is_current).map(facts_of).collect();
        let is_guaranteed = |fact: &&String| {
            !fact.ends_with(REQUIRED_SUFFIX)
                || facts_per_alternative.iter().all(|facts| facts.contains(*fact))
        };
        self.facts.extend(facts_per_alternative.iter().flatten().filter(is_guaranteed).cloned());
    }
}

fn object_members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

#[test]
fn breaking_changes_are_detected() {
    for name in ["/v1/audit", "refunded_amount", "partially_refunded", "Idempotency-Key", "412"] {
        let renamed = V0_1.read("openapi.json").replace(&format!("\"{name}\""), "\"renamed\"");
        assert!(
            !breaking_changes(V0_1, &serde_json::from_str(&renamed).expect("valid JSON")).is_empty(),
            "{name}"
        );
    }
    for required in [false, true] {
        let mut document = released_document(V0_1);
        let parameters = document["paths"]["/v1/orders"]["get"]["parameters"].as_array_mut().expect("a list");
        parameters.push(json!({"in": "query", "name": "added", "required": required}));
        assert_eq!(breaking_changes(V0_1, &document).len(), usize::from(required));
    }
}

#[test]
fn value_removed_from_an_open_enumeration_is_detected() {
    let mut document = released_document(V0_1);
    let status = &mut document["components"]["schemas"]["Reservation"]["properties"]["status"];
    let mut known = status.take();
    let open = |known: &Value| json!({"anyOf": [known, {"type": "string", "x-later-release": true}]});

    *status = open(&known);
    assert_eq!(breaking_changes(V0_1, &document), Vec::<String>::new());

    known["enum"].as_array_mut().expect("a list").pop();
    document["components"]["schemas"]["Reservation"]["properties"]["status"] = open(&known);
    assert!(!breaking_changes(V0_1, &document).is_empty());
}
