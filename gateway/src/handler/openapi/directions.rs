//! Makes generated clients send only the fields that the caller set, and read what later releases add to responses.
//! The rules work on the finished document, so they cover every type.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::client_schemas::{PROBLEM_POINTER, SCHEMA_REF_PREFIX, referenced_name};

/// Marks a schema that matches what only a later release sends. A reader that wants exactly this release's
/// values, such as the JavaScript client's generator, removes the marked schemas.
const LATER_RELEASE: &str = "x-later-release";

/// Marks an object that allows unknown fields only for the sake of later releases.
const LATER_FIELDS: &str = "x-later-fields";

/// In a response's copy of a request's schema, the reference to the original.
const COPY_OF: &str = "x-copy-of";

pub(super) fn adjust_for_each_direction(document: &mut Value) {
    let request_names = reachable_names(document, "requestBody");
    copy_shared_schemas(document, &request_names);
    adjust_requests(document, &request_names);
    let_responses_grow(document, &request_names);
}

/// Returns the names of the schemas that `part` of any operation refers to, directly or not.
fn reachable_names(document: &Value, part: &str) -> BTreeSet<String> {
    let paths = document["paths"].as_object().into_iter().flat_map(Map::values);
    let operations = paths.filter_map(Value::as_object).flat_map(Map::values);
    let mut pending = Vec::from_iter(operations.map(|operation| &operation[part]));
    let mut references = BTreeSet::new();

    while let Some(value) = pending.pop() {
        if let Some(reference) = value["$ref"].as_str()
            && references.insert(reference)
        {
            pending.extend(document.pointer(reference.trim_start_matches('#')));
        }
        match value {
            Value::Array(items) => pending.extend(items),
            Value::Object(members) => pending.extend(members.values()),
            _ => {}
        }
    }

    let names = references.into_iter().filter_map(|reference| reference.strip_prefix(SCHEMA_REF_PREFIX));
    names.map(str::to_owned).collect()
}

/// Gives responses their own copy of each schema that requests use too, such as `OrderNoteOutput`. The copy can
/// grow, while the original says that the server rejects unknown fields and values.
fn copy_shared_schemas(document: &mut Value, request_names: &BTreeSet<String>) -> Option<()> {
    let response_names = reachable_names(document, "responses");
    let shared_names = request_names & &response_names;

    let schemas = document["components"]["schemas"].as_object_mut()?;
    for name in &shared_names {
        let mut copy = schemas.get(name)?.clone();
        copy[COPY_OF] = format!("{SCHEMA_REF_PREFIX}{name}").into();
        schemas.insert(format!("{name}Output"), copy);
    }

    for (_, schema) in schemas.iter_mut().filter(|(name, _)| !request_names.contains(*name)) {
        refer_to_copies(schema, &shared_names);
    }
    let paths = document["paths"].as_object_mut()?.values_mut();
    for operation in paths.filter_map(Value::as_object_mut).flat_map(Map::values_mut) {
        refer_to_copies(&mut operation["responses"], &shared_names);
    }
    Some(())
}

fn refer_to_copies(value: &mut Value, shared_names: &BTreeSet<String>) {
    if let Some(name) = referenced_name(value).filter(|name| shared_names.contains(*name)) {
        value["$ref"] = format!("{SCHEMA_REF_PREFIX}{name}Output").into();
    }

    let children = match value {
        Value::Array(items) => Vec::from_iter(items),
        Value::Object(members) => Vec::from_iter(members.values_mut()),
        _ => return,
    };
    for child in children {
        refer_to_copies(child, shared_names);
    }
}

fn adjust_requests(document: &mut Value, request_names: &BTreeSet<String>) {
    for name in request_names {
        visit(&mut document["components"]["schemas"][name], name, &|schema, _| {
            omit_unset_fields(schema);
            // A request's integer without a maximum keeps its format, which is then its only bound.
            if schema.get("maximum").is_some() {
                widen_integer(schema);
            }
        });
    }
}

/// Keeps generated clients from sending a value for an optional field that the caller did not set.
fn omit_unset_fields(schema: &mut Value) -> Option<()> {
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let fields = schema.get_mut("properties")?.as_object_mut()?;

    for (name, field) in fields {
        if required.iter().any(|required_name| required_name == name) {
            continue;
        }

        // oapi-codegen would send null for a nullable field, and null resets the stored value.
        field["x-omitempty"] = true.into();
        // openapi-generator would send an empty list or map. It starts with none if it may hold null.
        let is_map = field["type"] == "object" && field.get("properties").is_none();
        if is_map || field["type"] == "array" {
            field["x-nullable"] = true.into();
        }
    }
    Some(())
}

/// Declares an integer as 64 bits wide unless its maximum fits into 31. Generators read `int32` as signed,
/// and openapi-generator takes it for the default, but utoipa also gives it to `u32`.
fn widen_integer(schema: &mut Value) {
    let is_integer = schema["type"] == "integer" || schema["type"][0] == "integer";
    let fits = schema["maximum"].as_f64().is_some_and(|maximum| maximum <= f64::from(i32::MAX));
    if is_integer && !fits {
        schema["format"] = "int64".into();
    }
}

/// Lets every response have fields, enumeration values and variants that a later release adds.
fn let_responses_grow(document: &mut Value, request_names: &BTreeSet<String>) -> Option<()> {
    let schemas = document["components"]["schemas"].as_object_mut()?;
    let response_names =
        Vec::from_iter(schemas.keys().filter(|name| !request_names.contains(*name)).cloned());
    let closed = schemas.clone();

    for name in &response_names {
        visit(&mut schemas[name], name, &|schema, title| {
            allow_new_values(schema, title);
            allow_new_fields(schema);
            widen_integer(schema);
        });
    }
    for name in &response_names {
        allow_new_variants(schemas, name, &closed);
    }

    for response in document["components"]["responses"].as_object_mut()?.values_mut() {
        if let Some(problem) = response.pointer_mut(PROBLEM_POINTER) {
            allow_new_values(&mut problem["properties"]["code"], "code");
        }
    }
    Some(())
}

/// Turns an enumeration into "one of these, or any other string". With the outer `type`, oapi-codegen
/// generates a plain string. openapi-python-client names its class of known values after `title`. A named
/// enumeration is opened where it is defined, because openapi-generator drops the string from
/// `anyOf: [reference, string]`.
fn allow_new_values(schema: &mut Value, title: &str) {
    if schema["type"] == "string"
        && let Some(values) = schema.as_object_mut().and_then(|schema| schema.remove("enum"))
    {
        schema["anyOf"] = json!([
            {"type": "string", "enum": values, "title": title},
            {"type": "string", "description": "A value of a later release.", LATER_RELEASE: true},
        ]);
    }
}

/// JSON Schema allows unknown fields by default, but openapi-generator's Java client throws on them.
fn allow_new_fields(schema: &mut Value) {
    let has_fields = schema.get("properties").is_some() || schema.get("allOf").is_some();
    if !has_fields || schema["additionalProperties"].is_object() {
        return;
    }

    if schema["additionalProperties"] != true {
        schema["additionalProperties"] = true.into();
        schema[LATER_FIELDS] = true.into();
    }

    // oapi-codegen now gives the type the methods `Get` and `Set`, and Go allows no fields of those names.
    for (pointer, go_name) in [("/properties/get", "GetField"), ("/properties/set", "SetField")] {
        if let Some(field) = schema.pointer_mut(pointer) {
            field["x-go-name"] = go_name.into();
        }
    }
}

/// Gives a discriminated union a last variant for unknown tags, such as `UnknownEvent`, with the fields that
/// all variants share. `closed` has the schemas from before their enumerations were opened.
fn allow_new_variants(
    schemas: &mut Map<String, Value>,
    name: &str,
    closed: &Map<String, Value>,
) -> Option<()> {
    let discriminator = closed[name].get("discriminator")?;
    let tag = discriminator["propertyName"].as_str()?;
    let known_tags = Vec::from_iter(discriminator["mapping"].as_object()?.keys());
    let mut references = closed[name]["oneOf"].as_array()?.clone();
    let variants = Vec::from_iter(references.iter().filter_map(referenced_name));

    // Clients tell the variants apart by their tags, so those stay closed.
    for &variant in &variants {
        schemas[variant]["properties"][tag] = closed[variant]["properties"][tag].clone();
    }

    let mut fields = schemas[*variants.first()?]["properties"].as_object()?.clone();
    fields.retain(|field, schema| variants.iter().all(|&it| schemas[it]["properties"][field] == *schema));
    fields.insert(tag.to_owned(), json!({"type": "string", "not": {"enum": known_tags}}));
    let unknown_name = format!("Unknown{name}");
    let unknown = json!({
        "description": format!("Has a `{tag}` that a later release added."),
        "type": "object",
        "required": Vec::from_iter(fields.keys()),
        "properties": fields,
        "additionalProperties": true,
        LATER_RELEASE: true,
    });

    // A generator that ignores `not` finds two matches for a known tag. `anyOf` takes the first of them.
    references.push(json!({"$ref": format!("{SCHEMA_REF_PREFIX}{unknown_name}")}));
    schemas[name].as_object_mut()?.remove("oneOf");
    schemas[name]["anyOf"] = references.into();
    schemas.insert(unknown_name, unknown);
    Some(())
}

/// Calls `adjust` for each schema inside `schema`, and then for `schema`. It does not follow references. The
/// second argument is the name that openapi-python-client gives to a schema in that position.
fn visit(schema: &mut Value, name: &str, adjust: &dyn Fn(&mut Value, &str)) {
    let Some(keywords) = schema.as_object_mut() else { return };

    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(fields)) => {
                for (field_name, field) in fields {
                    visit(field, field_name, adjust);
                }
            }
            ("oneOf" | "anyOf" | "allOf", Value::Array(parts)) => {
                for (index, part) in parts.iter_mut().enumerate() {
                    visit(part, &format!("{name}_type_{index}"), adjust);
                }
            }
            ("items", item) => visit(item, &format!("{name}_item"), adjust),
            ("additionalProperties", member) => visit(member, "additional_property", adjust),
            _ => {}
        }
    }

    adjust(schema, name);
}
