//! Rewrites the OpenAPI schemas that utoipa derives, so that client code generators produce named, shared
//! types. The rewriting is done on JSON, because utoipa's types cannot express all of the new schemas.
//!
//! `gateway/conformance/` runs the Python, Go and Java generators on the result.

use serde_json::{Map, Value, json};

use super::responses::PROBLEM_SCHEMA_NAME;

pub(super) const SCHEMA_REF_PREFIX: &str = "#/components/schemas/";

/// Where an error response has its schema.
pub(super) const PROBLEM_POINTER: &str = "/content/application~1problem+json/schema";

pub(super) fn adjust_for_generators(document: &mut Value) {
    if let Some(schemas) = document["components"]["schemas"].as_object_mut() {
        for name in schemas.keys().cloned().collect::<Vec<_>>() {
            extract_named_variants(schemas, &name);
        }
    }
    let responses = document["components"]["responses"].as_object_mut().into_iter().flat_map(Map::values_mut);
    for response in responses {
        reuse_problem_schema(response);
    }
    adjust_fields(document);
}

/// Returns the name of the component that `schema` refers to.
pub(super) fn referenced_name(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix(SCHEMA_REF_PREFIX)
}

/// Turns a struct with a flattened, tagged enum into a discriminated union of named objects. For example,
/// `Event` becomes a union of `OrderEvent`, `RefundEvent` and so on. utoipa derives `allOf: [enum, struct]`,
/// and generators reject a union inside `allOf`. Returns `None` if the schema has another form.
fn extract_named_variants(schemas: &mut Map<String, Value>, name: &str) -> Option<()> {
    let derived_schema = schemas.get(name)?;
    let [flattened_enum, shared_fields] = derived_schema["allOf"].as_array()?.as_slice() else { return None };
    let enum_name = referenced_name(flattened_enum)?.to_owned();
    let variants = schemas.get(&enum_name)?["oneOf"].as_array()?;
    let (tag, _) =
        variants.first()?["properties"].as_object()?.iter().find(|(_, field)| field["enum"].is_array())?;

    let mut objects = Map::new();
    let mut references = Vec::new();
    let mut mapping = Map::new();
    for variant in variants {
        let tag_value = variant["properties"][tag]["enum"][0].as_str()?;
        let variant_name = format!("{}{name}", pascal_case(tag_value));
        let mut object = variant.clone();
        object["title"] = variant_name.as_str().into();
        object["properties"].as_object_mut()?.extend(shared_fields["properties"].as_object()?.clone());
        object["required"].as_array_mut()?.extend(shared_fields["required"].as_array()?.clone());
        references.push(json!({"$ref": format!("{SCHEMA_REF_PREFIX}{variant_name}")}));
        mapping.insert(tag_value.to_owned(), format!("{SCHEMA_REF_PREFIX}{variant_name}").into());
        objects.insert(variant_name, object);
    }
    let union = json!({
        "description": derived_schema["description"].as_str().unwrap_or_default(),
        "oneOf": references,
        "discriminator": {"propertyName": tag, "mapping": mapping},
    });
    schemas.extend(objects);
    schemas.insert(name.to_owned(), union);
    // No route uses the enum's own schema. It is kept because its name is part of a released API.
    schemas.get_mut(&enum_name)?["oneOf"] = references.into();
    Some(())
}

fn pascal_case(snake_case: &str) -> String {
    let words = snake_case.split('_').filter_map(|word| word.split_at_checked(1));
    words.map(|(first, rest)| first.to_ascii_uppercase() + rest).collect()
}

/// Moves an error response's list of codes from `allOf: [Problem, codes]` to the schema's `properties`.
/// Validators treat both forms alike, but generators reuse the `Problem` type only if it is alone in `allOf`.
/// Otherwise they create a type for each status of each route.
fn reuse_problem_schema(response: &mut Value) -> Option<()> {
    let schema = response.pointer_mut(PROBLEM_POINTER)?;
    let mut codes = schema["allOf"].as_array_mut()?.pop()?;
    schema["properties"] = codes["properties"].take();
    // oapi-codegen still creates a copy of `Problem` for each response, unless `x-go-type` names the type.
    schema["x-go-type"] = PROBLEM_SCHEMA_NAME.into();
    Some(())
}

/// Rewrites free-form objects and nullable enums, at any depth, into forms that generators handle well.
fn adjust_fields(value: &mut Value) {
    match value {
        Value::Array(items) => {
            for child in items.iter_mut() {
                adjust_fields(child);
            }
        }
        Value::Object(schema) => {
            for child in schema.values_mut() {
                adjust_fields(child);
            }
            let schema_type = schema.get("type").unwrap_or(&Value::Null);
            let is_object = schema_type == "object" || schema_type[0] == "object";
            if is_object && !schema.contains_key("properties") {
                // Without this, openapi-typescript generates a type that allows no fields.
                schema.entry("additionalProperties").or_insert(true.into());
            } else if schema_type.is_array()
                && let Some(Value::Array(mut names)) = schema.remove("enum")
            {
                // Use `oneOf` for a nullable enum, or openapi-python-client generates three copies of it.
                names.retain(|name| !name.is_null());
                schema.remove("type");
                let alternatives =
                    json!([{"type": "string", "enum": names}, {"type": "null", "enum": [null]}]);
                schema.insert("oneOf".to_owned(), alternatives);
            }
        }
        _ => {}
    }
}
