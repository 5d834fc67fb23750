//! Strict JSON parsing, with errors that name the field and its valid values.

use serde::de::Deserialize;
use serde_json::error::Category;

use super::form::Form;
use super::object::Object;
use crate::problem::Problem;

/// Maximum length of client input quoted in an error message.
const ECHO_CHARACTERS_MAX: usize = 100;

/// Deserializes a request body.
pub(crate) fn parse<T: Form>(bytes: &[u8]) -> Result<T, Problem> {
    // Windows tools start UTF-8 files with a byte order mark, which RFC 8259 allows parsers to ignore.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let parsed = Object::<T>::deserialize(&mut deserializer);
    match parsed.and_then(|form| deserializer.end().map(|()| form)) {
        Ok(Object(form)) => Ok(form),
        Err(error) => Err(to_problem::<T>(bytes, &error)),
    }
}

/// Builds the problem for a parse error. Parses the body again with path tracking, so that valid requests do
/// not pay for it.
fn to_problem<T: Form>(bytes: &[u8], error: &serde_json::Error) -> Problem {
    if bytes.is_empty() {
        return Problem::invalid("the request body is empty; it must be a JSON object");
    }
    if error.classify() != Category::Data {
        return Problem::invalid(format!("the request body is not JSON: {error}"));
    }
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let path = match serde_path_to_error::deserialize::<_, Object<T>>(&mut deserializer) {
        Err(error) => error.path().to_string(),
        Ok(_) => ".".to_owned(),
    };
    Problem::invalid(data_error::<T>(&path, &error.to_string()))
}

/// Rewrites a serde data error. `path` points to the field if it is unknown or has the wrong type, and to the
/// enclosing object if the field is missing or duplicated.
fn data_error<T: Form>(path: &str, message: &str) -> String {
    if message.starts_with("unknown field") {
        let name: String = path.chars().take(ECHO_CHARACTERS_MAX).collect();
        return format!("unknown field `{name}`; this endpoint accepts {}", field_list::<T>());
    }
    let full_path = |field: &str| if path == "." { field.to_owned() } else { format!("{path}.{field}") };
    if let Some(name) = quoted_name(message, "missing field `").map(full_path) {
        return format!("`{name}` is missing; it must be {}", T::expected(&name));
    }
    if let Some(name) = quoted_name(message, "duplicate field `").map(full_path) {
        return format!("`{name}` was sent twice; send it once, as {}", T::expected(&name));
    }
    match path {
        "." => format!("the request body must be a JSON object with {}", field_list::<T>()),
        _ => format!("`{path}` must be {}", T::expected(path)),
    }
}

fn quoted_name<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = message.strip_prefix(prefix)?;
    rest.find('`').map(|end| &rest[..end])
}

fn field_list<T: Form>() -> String {
    let names = T::FIELDS.iter().map(|(name, _)| format!("`{name}`")).collect::<Vec<_>>();
    if names.is_empty() { "no fields".to_owned() } else { names.join(", ") }
}
