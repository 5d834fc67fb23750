//! Raw settings by key, each with its origin, and their deserialization into typed sections.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::de::value::MapDeserializer;
use serde_json::Value as Json;

use super::error::{Error, Origin};
use super::schema::{self, Kind, SectionList};
use super::secret::{self, Secret};
use super::values;

/// Placeholder in error messages for a value that may be a secret.
pub(super) const HIDDEN: &str = "the given value";

/// Merged settings from the file and the environment.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) path: PathBuf,
    /// For each repeated section, such as `[[node]]`, the names or ids of its items in file order.
    pub(super) items: BTreeMap<&'static str, Vec<String>>,
    /// The settings that are set explicitly.
    pub(super) entries: BTreeMap<String, (Json, Origin)>,
}

impl Settings {
    /// Deserializes the settings that are directly in `section`. Other sections' secrets stay unresolved.
    pub(super) fn section<T: DeserializeOwned>(&self, section: &str) -> Result<T, Error> {
        let field = |name| Ok((name, self.resolve(&format!("{section}.{name}"))?));
        let fields = schema::setting_names(section).map(field).collect::<Result<Vec<_>, Error>>()?;
        let fields = MapDeserializer::<_, serde_json::Error>::new(fields.into_iter());
        // serde's message is dropped, because it may quote a secret.
        serde_path_to_error::deserialize(fields).map_err(|error| {
            let name = error.path().iter().next().map(ToString::to_string).unwrap_or_default();
            self.invalid(&format!("{section}.{name}"))
        })
    }

    /// Deserializes one setting with a function from [`values`].
    pub(super) fn value<T>(&self, key: &str, parse: fn(Json) -> serde_json::Result<T>) -> Result<T, Error> {
        parse(self.resolve(key)?).map_err(|_| self.invalid(key))
    }

    /// Returns a path, resolved against the configuration file's directory.
    pub(super) fn path(&self, key: &str) -> Result<PathBuf, Error> {
        Ok(self.base_dir().join(self.value(key, values::non_empty)?))
    }

    /// Returns the value of `key` with its secrets resolved, or its default, or null.
    fn resolve(&self, key: &str) -> Result<Json, Error> {
        let setting = schema::find(key).expect("the schema lists every key that is read");
        let Some((value, _)) = self.entries.get(key) else {
            return Ok(setting.kind.normalize(setting.default_value()));
        };
        let read =
            if matches!(setting.kind, Kind::SecretText) { Secret::resolve_text } else { Secret::resolve };
        let resolve = |text: &Json| match read(text.as_str().unwrap_or_default(), self.base_dir()) {
            Ok(secret) => Ok(Json::from(secret.expose())),
            Err(source) => Err(self.secret_error(key, source)),
        };
        match (setting.kind, value) {
            (Kind::Secret | Kind::SecretText, _) => resolve(value),
            (Kind::Secrets, Json::Array(items)) => items.iter().map(resolve).collect(),
            (kind, _) => Ok(kind.normalize(value.clone())),
        }
    }

    /// Returns the error for an invalid or missing value of `key`.
    pub(super) fn invalid(&self, key: &str) -> Error {
        let Some(got) = self.describe(key) else { return self.missing(key, key) };
        let expected = schema::expected(key).to_owned();
        Error::Invalid { origin: self.origin(key), key: key.to_owned(), got, expected }
    }

    /// Returns the error for a missing `key`, located at the setting that requires it.
    pub(super) fn missing(&self, key: &str, required_by: &str) -> Error {
        Error::Missing {
            origin: self.origin(required_by),
            key: key.to_owned(),
            expected: schema::expected(key),
        }
    }

    pub(super) fn secret_error(&self, key: &str, source: secret::Error) -> Error {
        self.reject(key, format!("`{key}`: {source}; expected {}", schema::expected(key)))
    }

    /// Returns an error located at the setting `key`, or at the file if `key` is a section or is not set.
    pub(super) fn reject(&self, key: &str, message: impl Into<String>) -> Error {
        Error::Rejected { origin: self.origin(key), message: message.into() }
    }

    /// Formats an invalid value for an error message, without secrets. Returns `None` if `key` is not set.
    pub(super) fn describe(&self, key: &str) -> Option<String> {
        let (kind, (value, _)) = (schema::find(key)?.kind, self.entries.get(key)?);
        Some(match kind {
            // The URL may be malformed, so assume that any `@` marks credentials.
            Kind::Url if value.as_str()?.contains('@') => "a URL with credentials".to_owned(),
            Kind::Texts | Kind::Addresses | Kind::Pairs
                if value.to_string().contains('@') && value.to_string().contains(':') =>
            {
                "a list with credentials".to_owned()
            }
            Kind::PublicKey => HIDDEN.to_owned(),
            Kind::Secrets if value.as_array()?.is_empty() => "an empty list".to_owned(),
            Kind::Secret | Kind::SecretText | Kind::Secrets => show(&mask(kind, value)),
            _ => quote(value),
        })
    }

    /// Returns the item names of `list` in file order.
    pub(super) fn items(&self, list: &SectionList) -> &[String] {
        self.items.get(list.path).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the setting `key`, or any setting in the section `key`, is set explicitly.
    pub(super) fn is_set(&self, key: &str) -> bool {
        let prefix = format!("{key}.");
        self.entries.keys().any(|set_key| set_key == key || set_key.starts_with(&prefix))
    }

    /// Returns the origin of a key's value, or just the file if the key is not set.
    fn origin(&self, key: &str) -> Origin {
        self.entries.get(key).map_or_else(|| Origin::Absent(self.path.clone()), |(_, origin)| origin.clone())
    }

    /// Returns the directory against which relative paths are resolved.
    pub(super) fn base_dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }
}

/// Masks literal secrets, and URLs that contain credentials.
pub(super) fn mask(kind: Kind, value: &Json) -> Json {
    match (kind, value) {
        (Kind::Secret | Kind::SecretText, Json::String(text)) => Secret::mask(text).into(),
        (Kind::Secrets, Json::Array(items)) => items.iter().map(|item| mask(Kind::Secret, item)).collect(),
        (Kind::Url, Json::String(url)) if url.parse().is_ok_and(|url| values::has_credentials(&url)) => {
            Secret::mask(url).into()
        }
        _ => value.clone(),
    }
}

/// Formats a value as in the file.
pub(super) fn quote(value: &Json) -> String {
    match value {
        Json::String(text) => format!("{text:?}"),
        Json::Array(items) => format!("[{}]", items.iter().map(quote).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

/// Formats a value without quotes around list items.
pub(super) fn show(value: &Json) -> String {
    let Json::Array(items) = value else { return value.to_string() };
    format!("[{}]", items.iter().filter_map(Json::as_str).collect::<Vec<_>>().join(", "))
}
