//! Strict parsing of JSON request bodies, with errors that name the field and its valid values.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;

use super::reader::BODY_ERROR_SUBJECT;
use crate::http::problem::Problem;

/// Maximum length of client input quoted in an error message.
const QUOTED_INPUT_CHARACTERS_MAX: usize = 100;

/// A field's path and a description of its valid values. The description completes the sentence "`path` must
/// be …" in errors and in the OpenAPI document.
pub(crate) type FieldSpec = (&'static str, &'static str);

/// A JSON request body.
pub(crate) trait JsonBody {
    /// How error messages refer to this body.
    const ERROR_SUBJECT: &'static str = BODY_ERROR_SUBJECT;
    /// All fields of the body.
    const FIELDS: &'static [FieldSpec];

    /// Returns the description of a field's valid values.
    fn describe_valid_values(name: &str) -> &'static str {
        let name = if name.starts_with("metadata.") { "metadata" } else { name };
        // Remove list indexes, because all items of a list share a description. For example,
        // `charges[2].type` is looked up as `charges.type`.
        let name: String = name.split(['[', ']']).step_by(2).collect();
        Self::FIELDS
            .iter()
            .find(|(field, _)| *field == name)
            .map_or("a valid value", |(_, expected)| expected)
    }

    /// Returns the problem for an invalid value in field `name`.
    fn invalid_field(name: &str) -> Problem {
        Problem::invalid_field(name, Self::describe_valid_values(name))
    }

    /// Returns the error response for an invalid value in field `name`, unless `is_valid` is true.
    fn check_field(name: &str, is_valid: bool) -> Result<(), Problem> {
        if is_valid { Ok(()) } else { Err(Self::invalid_field(name)) }
    }

    /// Parses a string field.
    fn parse_field<T: FromStr>(name: &str, value: &str) -> Result<T, Problem> {
        value.parse().map_err(|_| Self::invalid_field(name))
    }

    fn parse_optional_field<T: FromStr>(name: &str, value: Option<&str>) -> Result<Option<T>, Problem> {
        value.map(|value| Self::parse_field(name, value)).transpose()
    }
}

/// An empty JSON object.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmptyBody {}

impl JsonBody for EmptyBody {
    const FIELDS: &'static [FieldSpec] = &[];
}

pub(crate) fn parse<'a, T: JsonBody + Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Problem> {
    // Windows tools start UTF-8 files with a byte order mark, which RFC 8259 allows parsers to ignore.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let parsed = JsonObject::<T>::deserialize(&mut deserializer);
    match parsed.and_then(|body| deserializer.end().map(|()| body)) {
        Ok(JsonObject(body)) => Ok(body),
        Err(error) => Err(to_problem::<T>(bytes, &error)),
    }
}

/// Like [`parse`], but the input is known to be UTF-8, so the parser need not validate each string.
pub(crate) fn parse_str<'a, T: JsonBody + Deserialize<'a>>(json: &'a str) -> Result<T, Problem> {
    let parsed = serde_json::from_str(json).map(|JsonObject(body)| body);
    parsed.map_err(|error| to_problem::<T>(json.as_bytes(), &error))
}

/// Builds the problem for a parse error. Parses the body a second time to find the field's path, because
/// tracking paths in the first pass would slow down valid requests.
fn to_problem<'a, T: JsonBody + Deserialize<'a>>(bytes: &'a [u8], error: &serde_json::Error) -> Problem {
    if bytes.is_empty() {
        return Problem::invalid_request("the request body is empty; it must be a JSON object");
    }
    if error.classify() != Category::Data {
        return Problem::invalid_request(format!("{} is not JSON: {error}", T::ERROR_SUBJECT));
    }
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let path = match serde_path_to_error::deserialize::<_, JsonObject<T>>(&mut deserializer) {
        Err(error) => error.path().to_string(),
        Ok(_) => ".".to_owned(),
    };
    Problem::invalid_request(describe_data_error::<T>(&path, &error.to_string()))
}

/// Turns a serde data error into a message for the client. If a field is unknown or has the wrong type,
/// `path` points to that field. If a field is missing or duplicated, `path` points to the enclosing object.
fn describe_data_error<T: JsonBody>(path: &str, message: &str) -> String {
    if message.starts_with("unknown field") {
        let name: String = path.chars().take(QUOTED_INPUT_CHARACTERS_MAX).collect();
        return format!("unknown field `{name}`; this endpoint accepts {}", format_field_names::<T>());
    }
    let full_path = |field: &str| if path == "." { field.to_owned() } else { format!("{path}.{field}") };
    if let Some(name) = extract_quoted_name(message, "missing field `").map(full_path) {
        return format!("`{name}` is missing; it must be {}", T::describe_valid_values(&name));
    }
    if let Some(name) = extract_quoted_name(message, "duplicate field `").map(full_path) {
        return format!("`{name}` was sent twice; send it once, as {}", T::describe_valid_values(&name));
    }
    match path {
        "." => format!("{} must be a JSON object with {}", T::ERROR_SUBJECT, format_field_names::<T>()),
        _ => format!("`{path}` must be {}", T::describe_valid_values(path)),
    }
}

fn extract_quoted_name<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = message.strip_prefix(prefix)?;
    rest.find('`').map(|end| &rest[..end])
}

fn format_field_names<T: JsonBody>() -> String {
    let names = T::FIELDS.iter().map(|(name, _)| format!("`{name}`")).collect::<Vec<_>>();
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
