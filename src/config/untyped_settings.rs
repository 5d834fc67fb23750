//! Holds the untyped configuration settings and where each was set, and deserializes them into typed
//! sections.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::de::value::MapDeserializer;
use serde_json::{Value as Json, json};

use super::deserializers;
use super::error::{Error, SettingOrigin};
use super::schema::{self, SectionList, SettingType};
use super::secret::{self, Secret};

/// Placeholder in error messages for a value that may be a secret.
pub(super) const SECRET_PLACEHOLDER: &str = "the given value";

/// The settings of the configuration file, merged with those from environment variables.
#[derive(Default)]
pub(super) struct RawSettings {
    pub(super) path: PathBuf,
    /// For each repeated section, such as `[[node]]`, the names or ids of its items in file order.
    pub(super) item_names: BTreeMap<&'static str, Vec<String>>,
    /// The settings that are set explicitly.
    pub(super) explicit_settings: BTreeMap<String, (Json, SettingOrigin)>,
}

impl RawSettings {
    /// Deserializes the settings that are directly in `section`. Loads only the secrets of that section.
    pub(super) fn parse_section<T: DeserializeOwned>(&self, section: &str) -> Result<T, Error> {
        let field = |name| Ok((name, self.resolve(&format!("{section}.{name}"))?));
        let fields = schema::setting_names(section).map(field).collect::<Result<Vec<_>, Error>>()?;
        let fields = MapDeserializer::<_, serde_json::Error>::new(fields.into_iter());
        // serde's message is dropped, because it may quote a secret.
        serde_path_to_error::deserialize(fields).map_err(|error| {
            let name = error.path().iter().next().map(ToString::to_string).unwrap_or_default();
            self.invalid_value_error(&format!("{section}.{name}"))
        })
    }

    /// Deserializes one setting with a function from [`deserializers`].
    pub(super) fn parse_value<T>(
        &self,
        key: &str,
        parse: fn(Json) -> serde_json::Result<T>,
    ) -> Result<T, Error> {
        parse(self.resolve(key)?).map_err(|_| self.invalid_value_error(key))
    }

    /// Returns a path, resolved against the configuration file's directory.
    pub(super) fn resolve_path(&self, key: &str) -> Result<PathBuf, Error> {
        Ok(self.base_dir().join(self.parse_value(key, deserializers::non_empty)?))
    }

    /// Reads the text files in the directory at `key`, by name.
    pub(super) fn read_dir(&self, key: &str) -> Result<BTreeMap<String, String>, Error> {
        let mut files = BTreeMap::new();
        for (name, path) in self.list_dir(key)? {
            files.insert(
                name,
                catalog::text::read(&path).map_err(|error| self.read_error(key, &path, &error))?,
            );
        }
        Ok(files)
    }

    /// Lists the directory at `key`, by name. Skips hidden files, and editors' backups.
    pub(super) fn list_dir(&self, key: &str) -> Result<BTreeMap<String, PathBuf>, Error> {
        if !self.is_set(key) {
            return Ok(BTreeMap::new());
        }
        let dir = self.resolve_path(key)?;
        let failed = |error| self.read_error(key, &dir, &error);

        let mut paths = BTreeMap::new();
        for entry in std::fs::read_dir(&dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.starts_with('.') && !name.ends_with('~') {
                paths.insert(name, entry.path());
            }
        }
        Ok(paths)
    }

    fn read_error(&self, key: &str, path: &Path, error: &std::io::Error) -> Error {
        self.error_at(key, format!("`{key}`: cannot read {}: {error}", path.display()))
    }

    /// Returns the value of `key`, with references to secrets replaced by the secrets. If `key` is not set,
    /// returns its default or null.
    pub(super) fn resolve(&self, key: &str) -> Result<Json, Error> {
        let setting = schema::find_setting(key).expect("the schema lists every key that is read");
        let Some((value, _)) = self.explicit_settings.get(key) else {
            return Ok(setting.kind.normalize(setting.default_value()));
        };

        let read_secret = if matches!(setting.kind, SettingType::SecretText) {
            Secret::resolve_free_text
        } else {
            Secret::resolve
        };
        let resolve_secret =
            |text: &Json| match read_secret(text.as_str().unwrap_or_default(), self.base_dir()) {
                Ok(secret) => Ok(Json::from(secret.expose())),
                Err(source) => Err(self.secret_error(key, source)),
            };

        match (setting.kind, value) {
            (SettingType::Secret | SettingType::SecretText, _) => resolve_secret(value),
            (SettingType::SecretList, Json::Array(items)) => items.iter().map(resolve_secret).collect(),
            (SettingType::TokenList, Json::Array(items)) => {
                let resolve_token = |item: &Json| {
                    let mut table = if item.is_object() { item.clone() } else { json!({ "token": item }) };
                    table["token"] = resolve_secret(&table["token"])?;
                    Ok(table)
                };
                items.iter().map(resolve_token).collect()
            }
            (kind, _) => Ok(kind.normalize(value.clone())),
        }
    }

    /// Returns the error for an invalid or missing value of `key`.
    pub(super) fn invalid_value_error(&self, key: &str) -> Error {
        let Some(value_description) = self.describe_value(key) else {
            return self.missing_key_error(key, key);
        };
        let expected = schema::accepted_values(key).to_owned();
        Error::InvalidValue { origin: self.origin(key), key: key.to_owned(), value_description, expected }
    }

    /// Returns the error for a missing `key`. The error points at the place where `required_by` is set.
    pub(super) fn missing_key_error(&self, key: &str, required_by: &str) -> Error {
        Error::MissingKey {
            origin: self.origin(required_by),
            key: key.to_owned(),
            expected: schema::accepted_values(key),
        }
    }

    pub(super) fn secret_error(&self, key: &str, source: secret::Error) -> Error {
        self.error_at(key, format!("`{key}`: {source}; expected {}", schema::accepted_values(key)))
    }

    /// Returns an error that points at the place where `key` is set. If `key` is a section or is not set, the
    /// error points at the configuration file as a whole.
    pub(super) fn error_at(&self, key: &str, message: impl Into<String>) -> Error {
        Error::Rejected { origin: self.origin(key), message: message.into() }
    }

    /// Formats an invalid value for an error message, without secrets. Returns `None` if `key` is not set.
    pub(super) fn describe_value(&self, key: &str) -> Option<String> {
        let kind = schema::find_setting(key)?.kind;
        let (value, _) = self.explicit_settings.get(key)?;
        Some(match kind {
            // The URL may be malformed, so assume that any `@` marks credentials.
            SettingType::Url if value.as_str()?.contains('@') => "a URL with credentials".to_owned(),
            SettingType::TextList | SettingType::AddressList | SettingType::KeyValueList
                if value.to_string().contains('@') && value.to_string().contains(':') =>
            {
                "a list with credentials".to_owned()
            }
            SettingType::PublicKey => SECRET_PLACEHOLDER.to_owned(),
            SettingType::SecretList | SettingType::TokenList if value.as_array()?.is_empty() => {
                "an empty list".to_owned()
            }
            SettingType::Secret
            | SettingType::SecretText
            | SettingType::SecretList
            | SettingType::TokenList => format_for_display(&mask_secrets(kind, value)),
            _ => format_quoted(value),
        })
    }

    /// Returns the item names of `list` in file order.
    pub(super) fn item_names(&self, list: &SectionList) -> &[String] {
        self.item_names.get(list.path).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the setting `key`, or any setting in the section `key`, is set explicitly.
    pub(super) fn is_set(&self, key: &str) -> bool {
        let prefix = format!("{key}.");
        self.explicit_settings.keys().any(|set_key| set_key == key || set_key.starts_with(&prefix))
    }

    /// Returns the origin of a key's value, or just the file if the key is not set.
    fn origin(&self, key: &str) -> SettingOrigin {
        self.explicit_settings
            .get(key)
            .map_or_else(|| SettingOrigin::AbsentFromFile(self.path.clone()), |(_, origin)| origin.clone())
    }

    /// Returns the directory against which relative paths are resolved.
    pub(super) fn base_dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }
}

/// Masks literal secrets, and URLs that contain credentials.
pub(super) fn mask_secrets(kind: SettingType, value: &Json) -> Json {
    match (kind, value) {
        (SettingType::Secret | SettingType::SecretText, Json::String(text)) => Secret::mask(text).into(),
        (SettingType::Secret, Json::Object(table)) => {
            let token = table.get("token").map(|token| mask_secrets(kind, token));
            json!({ "name": table.get("name"), "token": token })
        }
        (SettingType::SecretList | SettingType::TokenList, Json::Array(items)) => {
            items.iter().map(|item| mask_secrets(SettingType::Secret, item)).collect()
        }
        (SettingType::Url, Json::String(url))
            if url.parse().is_ok_and(|url| deserializers::has_credentials(&url)) =>
        {
            Secret::mask(url).into()
        }
        _ => value.clone(),
    }
}

/// Formats a value as it is written in the configuration file, with strings in quotes.
pub(super) fn format_quoted(value: &Json) -> String {
    match value {
        Json::String(text) => format!("{text:?}"),
        Json::Array(items) => format!("[{}]", items.iter().map(format_quoted).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

/// Formats a value without quotes around list items.
pub(super) fn format_for_display(value: &Json) -> String {
    let Json::Array(items) = value else { return value.to_string() };
    let format_item = |item: &Json| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
    format!("[{}]", items.iter().map(format_item).collect::<Vec<_>>().join(", "))
}
