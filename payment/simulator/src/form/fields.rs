//! Typed access to the fields of a Stripe-style form. Reading a field consumes it, and
//! [`FormFields::reject_unknown`] rejects any fields that are left.

use std::collections::BTreeMap;

use super::decode::FormValue;
use crate::api_version::ApiVersion;
use crate::object::{ApiError, Metadata};

/// Default maximum length of a string, in bytes.
const TEXT_BYTES_MAX: usize = 5_000;
const URL_BYTES_MAX: usize = 2_048;
const EMAIL_BYTES_MAX: usize = 512;
const METADATA_ENTRIES_MAX: usize = 50;
const METADATA_KEY_CHARS_MAX: usize = 40;
const METADATA_VALUE_CHARS_MAX: usize = 500;

/// The fields of a request, or of a nested object, that have not been read yet.
#[derive(Debug)]
pub(crate) struct FormFields {
    parent_field_name: String,
    unread: BTreeMap<String, FormValue>,
    api_version: ApiVersion,
}

impl FormFields {
    /// Wraps the top-level fields of a request, using the default API version.
    pub(crate) fn new(root: BTreeMap<String, FormValue>) -> FormFields {
        FormFields::with_version(ApiVersion::default(), root)
    }

    /// Wraps the top-level fields of a request made with `api_version`.
    pub(crate) fn with_version(api_version: ApiVersion, root: BTreeMap<String, FormValue>) -> FormFields {
        FormFields { parent_field_name: String::new(), unread: root, api_version }
    }

    /// Returns the API version, which determines the valid parameters.
    pub(crate) fn version(&self) -> ApiVersion {
        self.api_version
    }

    /// Returns the name of a field as it appears in the request, such as `card[number]`.
    fn full_name(&self, name: &str) -> String {
        if self.parent_field_name.is_empty() {
            name.to_owned()
        } else {
            format!("{}[{name}]", self.parent_field_name)
        }
    }

    /// Reads a string that may be empty. In Stripe's API, an empty string unsets the parameter.
    pub(crate) fn take_text_or_unset(&mut self, name: &str) -> Result<Option<String>, ApiError> {
        match self.unread.remove(name) {
            None => Ok(None),
            Some(FormValue::Object(_)) => {
                Err(ApiError::invalid_request(format!("Invalid string: {}", self.full_name(name)))
                    .with_param(self.full_name(name)))
            }
            Some(FormValue::Text(text)) if text.len() > TEXT_BYTES_MAX => {
                Err(self.too_long_error(name, TEXT_BYTES_MAX))
            }
            Some(FormValue::Text(text)) => Ok(Some(text)),
        }
    }

    /// Reads a non-empty string.
    pub(crate) fn take_text(&mut self, name: &str) -> Result<Option<String>, ApiError> {
        match self.take_text_or_unset(name)? {
            Some(text) if text.is_empty() => Err(self.empty_error(name)),
            text => Ok(text),
        }
    }

    /// Reads a non-empty string of at most `max` bytes.
    pub(crate) fn take_text_up_to(&mut self, name: &str, max: usize) -> Result<Option<String>, ApiError> {
        match self.take_text(name)? {
            Some(text) if text.len() > max => Err(self.too_long_error(name, max)),
            text => Ok(text),
        }
    }

    /// Reads a required, non-empty string.
    pub(crate) fn take_required_text(&mut self, name: &str) -> Result<String, ApiError> {
        self.take_text(name)?.ok_or_else(|| self.missing_error(name))
    }

    /// Reads an absolute URL. Any scheme is valid, because mobile apps register their own.
    pub(crate) fn take_url(&mut self, name: &str) -> Result<Option<String>, ApiError> {
        match self.take_text_up_to(name, URL_BYTES_MAX)? {
            Some(url) if reqwest::Url::parse(&url).is_err() => {
                Err(ApiError::invalid_request("Not a valid URL")
                    .with_code("url_invalid")
                    .with_param(self.full_name(name)))
            }
            url => Ok(url),
        }
    }

    /// Reads an email address, or an empty string that unsets the parameter.
    pub(crate) fn take_email_or_unset(&mut self, name: &str) -> Result<Option<String>, ApiError> {
        let is_email_address = |text: &str| {
            text.rsplit_once('@').is_some_and(|(local, domain)| !local.is_empty() && !domain.is_empty())
                && !text.contains(char::is_whitespace)
        };
        match self.take_text_or_unset(name)? {
            Some(text) if text.len() > EMAIL_BYTES_MAX => Err(self.too_long_error(name, EMAIL_BYTES_MAX)),
            Some(text) if !text.is_empty() && !is_email_address(&text) => {
                Err(ApiError::invalid_request(format!("Invalid email address: {text}"))
                    .with_code("email_invalid")
                    .with_param(self.full_name(name)))
            }
            text => Ok(text),
        }
    }

    pub(crate) fn take_integer(&mut self, name: &str) -> Result<Option<i64>, ApiError> {
        let Some(text) = self.take_text(name)? else { return Ok(None) };
        let number = text.parse().map_err(|_| {
            ApiError::invalid_request(format!("Invalid integer: {text}"))
                .with_code("parameter_invalid_integer")
                .with_param(self.full_name(name))
        })?;
        Ok(Some(number))
    }

    pub(crate) fn take_integer_at_least(&mut self, name: &str, min: i64) -> Result<Option<i64>, ApiError> {
        match self.take_integer(name)? {
            Some(number) if number < min => Err(ApiError::invalid_request(format!(
                "Invalid {name}: this value must be greater than or equal to {min}."
            ))
            .with_code("parameter_invalid_integer")
            .with_param(self.full_name(name))),
            number => Ok(number),
        }
    }

    pub(crate) fn take_boolean(&mut self, name: &str) -> Result<Option<bool>, ApiError> {
        match self.take_text(name)?.as_deref() {
            None => Ok(None),
            Some("true" | "1") => Ok(Some(true)),
            Some("false" | "0") => Ok(Some(false)),
            Some(other) => Err(ApiError::invalid_request(format!("Invalid boolean: {other}"))
                .with_param(self.full_name(name))),
        }
    }

    pub(crate) fn take_one_of(&mut self, name: &str, choices: &[&str]) -> Result<Option<String>, ApiError> {
        match self.take_text(name)? {
            Some(value) if !choices.contains(&value.as_str()) => Err(ApiError::invalid_request(format!(
                "Invalid {name}: must be one of {}",
                join_with_or(choices)
            ))
            .with_param(self.full_name(name))),
            value => Ok(value),
        }
    }

    /// Reads a nested object. The caller must also call [`FormFields::reject_unknown`] on it.
    pub(crate) fn take_object(&mut self, name: &str) -> Result<Option<FormFields>, ApiError> {
        match self.unread.remove(name) {
            None => Ok(None),
            Some(FormValue::Object(unread)) => Ok(Some(FormFields {
                parent_field_name: self.full_name(name),
                unread,
                api_version: self.api_version,
            })),
            Some(FormValue::Text(_)) => {
                Err(ApiError::invalid_request("Invalid object").with_param(self.full_name(name)))
            }
        }
    }

    /// Reads a field only if it is a nested object. A scalar value stays unread.
    pub(crate) fn take_if_object(&mut self, name: &str) -> Result<Option<FormFields>, ApiError> {
        match self.unread.get(name) {
            Some(FormValue::Object(_)) => self.take_object(name),
            _ => Ok(None),
        }
    }

    /// Reads a list of at most `max` strings, in index order.
    pub(crate) fn take_list(&mut self, name: &str, max: usize) -> Result<Option<Vec<String>>, ApiError> {
        let Some(object) =
            self.take_object(name).map_err(|error| ApiError { message: "Invalid array".into(), ..error })?
        else {
            return Ok(None);
        };
        if object.unread.len() > max {
            return Err(self.too_long_error(name, max));
        }
        let mut items = Vec::with_capacity(object.unread.len());
        for (key, entry) in object.unread {
            let index: usize = key
                .parse()
                .map_err(|_| ApiError::invalid_request("Invalid array").with_param(self.full_name(name)))?;
            match entry {
                FormValue::Text(text) => items.push((index, text)),
                FormValue::Object(_) => {
                    return Err(ApiError::invalid_request("Invalid string").with_param(self.full_name(name)));
                }
            }
        }
        items.sort();
        Ok(Some(items.into_iter().map(|(_, text)| text).collect()))
    }

    /// Reads the `metadata` field. If the field is absent, returns an update that changes nothing.
    pub(crate) fn take_metadata(&mut self) -> Result<MetadataUpdate, ApiError> {
        if matches!(self.unread.get("metadata"), Some(FormValue::Text(text)) if text.is_empty()) {
            self.unread.remove("metadata");
            return Ok(MetadataUpdate::Clear);
        }

        let Some(object) = self.take_object("metadata")? else { return Ok(MetadataUpdate::default()) };
        let mut metadata = Metadata::new();
        for (key, entry) in &object.unread {
            let FormValue::Text(value) = entry else {
                return Err(ApiError::invalid_request("Metadata values must be strings")
                    .with_param(object.full_name(key)));
            };
            if key.chars().count() > METADATA_KEY_CHARS_MAX {
                return Err(ApiError::invalid_request(format!(
                    "Metadata keys can have up to {METADATA_KEY_CHARS_MAX} characters, but you passed in a key of {}.",
                    key.chars().count()
                ))
                .with_param(object.full_name(key)));
            }
            if value.chars().count() > METADATA_VALUE_CHARS_MAX {
                return Err(ApiError::invalid_request(format!(
                    "Metadata values can have up to {METADATA_VALUE_CHARS_MAX} characters, but you passed in a value that \
                     is {} characters.",
                    value.chars().count()
                ))
                .with_param(object.full_name(key)));
            }

            metadata.insert(key.clone(), value.clone());
        }

        check_metadata_key_count(&metadata)?;
        Ok(MetadataUpdate::Merge(metadata))
    }

    /// Rejects any field that has not been read.
    pub(crate) fn reject_unknown(self) -> Result<(), ApiError> {
        let unknown: Vec<String> = self.unread.keys().map(|name| self.full_name(name)).collect();
        let Some(first) = unknown.first() else { return Ok(()) };
        let noun = if unknown.len() == 1 { "parameter" } else { "parameters" };
        let message = format!("Received unknown {noun}: {}", unknown.join(", "));
        Err(ApiError::invalid_request(message).with_code("parameter_unknown").with_param(first))
    }

    pub(crate) fn missing_error(&self, name: &str) -> ApiError {
        ApiError::invalid_request(format!("Missing required param: {}.", self.full_name(name)))
            .with_code("parameter_missing")
            .with_param(self.full_name(name))
    }

    fn empty_error(&self, name: &str) -> ApiError {
        let name = self.full_name(name);
        ApiError::invalid_request(format!(
            "You passed an empty string for '{name}'. We assume empty values are an attempt to unset a parameter; \
             however '{name}' cannot be unset. You should remove '{name}' from your request or supply a non-empty value."
        ))
        .with_code("parameter_invalid_empty")
        .with_param(name)
    }

    fn too_long_error(&self, name: &str, max: usize) -> ApiError {
        ApiError::invalid_request(format!("Invalid {name}: it may be at most {max} long."))
            .with_param(self.full_name(name))
    }
}

#[derive(Debug)]
pub(crate) enum MetadataUpdate {
    /// Sets these keys. An empty value unsets its key.
    Merge(Metadata),
    /// Unsets all keys, as `metadata=""` does at Stripe.
    Clear,
}

impl Default for MetadataUpdate {
    fn default() -> MetadataUpdate {
        MetadataUpdate::Merge(Metadata::new())
    }
}

impl MetadataUpdate {
    pub(crate) fn applied_to(self, metadata: &Metadata) -> Result<Metadata, ApiError> {
        let MetadataUpdate::Merge(changes) = self else { return Ok(Metadata::new()) };
        let mut merged = metadata.clone();
        merged.extend(changes);
        merged.retain(|_, value| !value.is_empty());
        check_metadata_key_count(&merged)?;
        Ok(merged)
    }
}

fn check_metadata_key_count(metadata: &Metadata) -> Result<(), ApiError> {
    if metadata.len() > METADATA_ENTRIES_MAX {
        return Err(ApiError::invalid_request(format!(
            "You can have up to {METADATA_ENTRIES_MAX} metadata keys."
        ))
        .with_param("metadata"));
    }
    Ok(())
}

/// Formats choices as "a, b, or c".
fn join_with_or(choices: &[&str]) -> String {
    match choices {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [one, other] => format!("{one} or {other}"),
        [first @ .., last] => format!("{}, or {last}", first.join(", ")),
    }
}
