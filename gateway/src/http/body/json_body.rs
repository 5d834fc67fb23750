//! Strict parsing of JSON request bodies, with errors that name the field and its valid values.

use std::fmt;
use std::marker::PhantomData;

use api_model::request::{Body, Declaration, InvalidField, Nested, Parsed};
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;

use super::reader::BODY_ERROR_SUBJECT;
use crate::http::problem::Problem;

/// Maximum length of client input quoted in an error message.
const QUOTED_INPUT_CHARACTERS_MAX: usize = 100;

impl From<InvalidField> for Problem {
    fn from(InvalidField(detail): InvalidField) -> Problem {
        Problem::invalid_request(detail)
    }
}

/// Parses a body, without [`Body::check`].
pub(crate) fn parse<B: Body>(bytes: &[u8]) -> Result<B, Problem> {
    parse_as::<Parsed<Nested<B>>>(bytes, B::declaration()).map(|Parsed(body)| body)
}

/// Parses a body into a type other than its declared one. Errors describe the fields of `declaration`.
pub(crate) fn parse_as<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
    declaration: &'static Declaration,
) -> Result<T, Problem> {
    // Windows tools start UTF-8 files with a byte order mark, which RFC 8259 allows parsers to ignore.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    serde_json::from_slice(bytes)
        .map_err(|error| to_problem::<T>(bytes, &error, declaration, BODY_ERROR_SUBJECT))
}

/// Like [`parse_as`], for a part of a body that errors call `subject`. It is known to be UTF-8, so the parser need not
/// validate each string.
pub(crate) fn parse_part<'a, T: Deserialize<'a>>(
    json: &'a str,
    declaration: &'static Declaration,
    subject: &str,
) -> Result<T, Problem> {
    serde_json::from_str(json).map_err(|error| to_problem::<T>(json.as_bytes(), &error, declaration, subject))
}

/// Builds the problem for a parse error. Parses the body a second time to find the field's path, because
/// tracking paths in the first pass would slow down valid requests.
fn to_problem<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
    error: &serde_json::Error,
    declaration: &'static Declaration,
    subject: &str,
) -> Problem {
    if bytes.is_empty() {
        return Problem::invalid_request("the request body is empty; it must be a JSON object");
    }
    if error.classify() != Category::Data {
        return Problem::invalid_request(format!("{subject} is not JSON: {error}"));
    }

    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let path = match serde_path_to_error::deserialize::<_, T>(&mut deserializer) {
        Err(error) => error.path().to_string(),
        Ok(_) => ".".to_owned(),
    };
    Problem::invalid_request(describe_data_error(&path, &error.to_string(), declaration, subject))
}

/// Turns a serde data error into a message for the client. If a field is unknown or has the wrong type,
/// `path` points to that field. If a field is missing or duplicated, `path` points to the enclosing object.
fn describe_data_error(
    path: &str,
    message: &str,
    declaration: &'static Declaration,
    subject: &str,
) -> String {
    if message.starts_with("unknown field") {
        let name: String = path.chars().take(QUOTED_INPUT_CHARACTERS_MAX).collect();
        return format!("unknown field `{name}`; this endpoint accepts {}", format_field_names(declaration));
    }
    let full_path = |field: &str| if path == "." { field.to_owned() } else { format!("{path}.{field}") };
    if let Some(name) = extract_quoted_name(message, "missing field `").map(full_path) {
        return format!("`{name}` is missing; it must be {}", declaration.expected(&name));
    }
    if let Some(name) = extract_quoted_name(message, "duplicate field `").map(full_path) {
        return format!("`{name}` was sent twice; send it once, as {}", declaration.expected(&name));
    }
    match path {
        "." => format!("{subject} must be a JSON object with {}", format_field_names(declaration)),
        _ => {
            let path: String = path.chars().take(QUOTED_INPUT_CHARACTERS_MAX).collect();
            format!("`{path}` must be {}", declaration.expected(&path))
        }
    }
}

fn extract_quoted_name<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = message.strip_prefix(prefix)?;
    rest.find('`').map(|end| &rest[..end])
}

fn format_field_names(declaration: &Declaration) -> String {
    let names = declaration.paths().iter().map(|path| format!("`{path}`")).collect::<Vec<_>>();
    if names.is_empty() { "no fields".to_owned() } else { names.join(", ") }
}

/// A `T` that can be deserialized only from a JSON object. Without this wrapper, serde would also accept an
/// array for a struct.
pub(crate) struct JsonObject<T>(pub(crate) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for JsonObject<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsonObject<T>, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData))
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = JsonObject<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<JsonObject<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map)).map(JsonObject)
    }
}
