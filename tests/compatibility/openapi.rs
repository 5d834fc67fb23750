//! Compares OpenAPI documents by what clients send and receive. Schema names and descriptions may change.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::exchange::{items, text};
use crate::fixture;

const REQUIRED: &str = " is required";

/// Lists the changes from the released document that would break a client.
pub(crate) fn breaking_changes(current: &Value) -> Vec<String> {
    let (old, new) = (facts(&released()), facts(current));
    let is_required_input = |fact: &&String| fact.contains(" request") && fact.ends_with(REQUIRED);
    let has_released_parent =
        |fact: &&String| fact.rsplit_once('.').is_some_and(|(parent, _)| old.contains(parent));
    let removed = old.difference(&new).filter(|fact| !is_required_input(fact));
    let demanded = new.difference(&old).filter(is_required_input).filter(has_released_parent);
    removed
        .map(|fact| format!("removed: {fact}"))
        .chain(demanded.map(|fact| format!("new: {fact}")))
        .collect()
}

fn released() -> Value {
    serde_json::from_str(&fixture::read("openapi.json")).expect("valid JSON")
}

/// Flattens a document to lines such as `get /v1/orders 200 application/json.data[].id: "string"`.
fn facts(document: &Value) -> BTreeSet<String> {
    let mut walk = Walk { document, facts: BTreeSet::new() };
    for (path, operations) in members(&document["paths"]) {
        for (method, operation) in members(operations) {
            walk.facts.insert(format!("{method} {path} is {}", operation["operationId"]));
            let request = format!("{method} {path} request");
            walk.message(&request, &operation["requestBody"]);
            for parameter in items(&operation["parameters"]) {
                let parameter = walk.resolve(parameter);
                let at = format!("{request}.{} {}", text(&parameter["in"]), text(&parameter["name"]));
                walk.schema(&at, &parameter["schema"]);
                walk.facts.extend((parameter["required"] == true).then(|| at + REQUIRED));
            }
            for (status, response) in members(&operation["responses"]) {
                walk.message(&format!("{method} {path} {status}"), response);
            }
        }
    }
    walk.facts
}

struct Walk<'a> {
    document: &'a Value,
    facts: BTreeSet<String>,
}

impl<'a> Walk<'a> {
    fn resolve(&self, value: &'a Value) -> &'a Value {
        value["$ref"]
            .as_str()
            .map_or(value, |target| self.document.pointer(&target[1..]).expect("a local reference"))
    }

    fn message(&mut self, at: &str, message: &'a Value) {
        let message = self.resolve(message);
        self.facts.insert(at.to_owned());
        for (name, part) in members(&message["headers"]).chain(members(&message["content"])) {
            self.schema(&format!("{at} {name}"), &self.resolve(part)["schema"]);
        }
    }

    fn schema(&mut self, at: &str, schema: &'a Value) {
        let schema = self.resolve(schema);
        self.facts.insert(at.to_owned());
        for allowed in ["type", "enum", "const"].iter().filter_map(|keyword| schema.get(keyword)) {
            let allowed = if allowed.is_array() { items(allowed) } else { std::slice::from_ref(allowed) };
            self.facts.extend(allowed.iter().map(|value| format!("{at}: {value}")));
        }
        self.facts
            .extend(items(&schema["required"]).iter().map(|name| format!("{at}.{}{REQUIRED}", text(name))));
        for (name, property) in members(&schema["properties"]) {
            self.schema(&format!("{at}.{name}"), property);
        }
        if let Some(item) = schema.get("items") {
            self.schema(&format!("{at}[]"), item);
        }
        for part in items(&schema["allOf"]) {
            self.schema(at, part);
        }
        self.alternatives(at, items(&schema["oneOf"]));
        self.alternatives(at, items(&schema["anyOf"]));
    }

    /// A member is required only if every alternative requires it.
    fn alternatives(&mut self, at: &str, alternatives: &'a [Value]) {
        let facts_of = |schema| {
            let mut walk = Walk { document: self.document, facts: BTreeSet::new() };
            walk.schema(at, schema);
            walk.facts
        };
        let each: Vec<_> = alternatives.iter().map(facts_of).collect();
        let holds =
            |fact: &&String| !fact.ends_with(REQUIRED) || each.iter().all(|facts| facts.contains(*fact));
        self.facts.extend(each.iter().flatten().filter(holds).cloned());
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

#[test]
fn breaking_changes_are_detected() {
    for name in ["/v1/audit", "refunded_amount", "partially_refunded", "Idempotency-Key", "412"] {
        let renamed = fixture::read("openapi.json").replace(&format!("\"{name}\""), "\"renamed\"");
        assert!(!breaking_changes(&serde_json::from_str(&renamed).expect("valid JSON")).is_empty(), "{name}");
    }
    for required in [false, true] {
        let mut document = released();
        let parameters = document["paths"]["/v1/orders"]["get"]["parameters"].as_array_mut().expect("a list");
        parameters.push(json!({"in": "query", "name": "added", "required": required}));
        assert_eq!(breaking_changes(&document).len(), usize::from(required));
    }
}
