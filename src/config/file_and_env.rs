//! Reads the TOML configuration file and the `FLASHSALE__SECTION__KEY` environment variables into a map with
//! dotted keys (`section.key`). Rejects unknown keys and values of the wrong type.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value as Json;
use toml::de::{DeTable, DeValue};

use super::error::{Error, SettingOrigin};
use super::schema::{self, SECTION_LISTS, SectionList, SettingType};
use super::secret;
use super::untyped_settings::{RawSettings, SECRET_PLACEHOLDER, format_quoted};

const ENV_PREFIX: &str = "FLASHSALE__";

/// Reads the file at `path` and applies environment overrides.
pub(super) fn read_settings(path: &Path) -> Result<RawSettings, Error> {
    let text =
        catalog::text::read(path).map_err(|source| Error::Unreadable { path: path.to_owned(), source })?;
    let mut parser = ConfigFileParser {
        text: &text,
        settings: RawSettings { path: path.to_owned(), ..RawSettings::default() },
    };
    let root = DeTable::parse(&text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        let problem = error.message().replace('\n', " ");
        let hint = pasted_text_hint(&text, offset).unwrap_or_default();
        let message = format!("{problem}{hint}; the configuration must be valid TOML");
        Error::Rejected { origin: parser.origin(offset), message }
    })?;
    parser.read_table("", root.get_ref())?;
    let mut settings = parser.settings;

    // Sorted, so that the first reported error does not depend on the order of the environment.
    let env_vars: BTreeMap<String, String> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, secret::decode_env_value(&value))))
        .collect();
    env_vars.iter().try_for_each(|(name, text)| apply_env_override(name, text, &mut settings))?;
    Ok(settings)
}

/// Overrides a setting if the variable's name starts with `ENV_PREFIX`.
fn apply_env_override(name: &str, text: &str, settings: &mut RawSettings) -> Result<(), Error> {
    let Some(key) = name.strip_prefix(ENV_PREFIX) else { return Ok(()) };
    let key = key.to_ascii_lowercase().replace("__", ".");
    let origin = SettingOrigin::EnvVar(name.to_owned());
    let list_item_match = SECTION_LISTS.iter().find_map(|list| Some((list, list.split_key(&key)?)));
    // An environment variable can change an item of a `[[section]]` list, but cannot rename or add an item.
    let renames_item = list_item_match.is_some_and(|(list, (_, rest))| rest == list.name_key);
    let Some(setting) = schema::find_setting(&key).filter(|_| !renames_item) else {
        return Err(Error::UnknownKey { origin, nearest_key: schema::nearest_key(&key), key });
    };

    if let Some((list, (item, _))) = list_item_match
        && !settings.item_names(list).iter().any(|known| known == item)
    {
        let item_names = settings.item_names(list);
        let item_names_text = if item_names.is_empty() { "none".to_owned() } else { item_names.join(", ") };
        let expected = format!(
            "the {} of a [[{}]] in {}: {item_names_text}",
            list.name_key,
            list.path,
            settings.path.display()
        );
        return Err(Error::InvalidValue {
            origin,
            key: list.item_key(list.name_key),
            value_description: item.to_owned(),
            expected,
        });
    }

    let Some(value) = setting.kind.parse(text) else {
        return Err(Error::InvalidValue {
            origin,
            key,
            value_description: format!("{text:?}"),
            expected: setting.accepted_values.to_owned(),
        });
    };
    settings.explicit_settings.insert(key, (value, origin));
    Ok(())
}

/// Returns a hint if the line at `offset` has a non-breaking space or typographic quotes, which often come
/// from text pasted from a web page or word processor.
fn pasted_text_hint(text: &str, offset: usize) -> Option<&'static str> {
    let line_start = text.get(..offset)?.rfind('\n').map_or(0, |newline| newline + 1);
    text[line_start..].lines().next()?.chars().find_map(|character| match character {
        '\u{a0}' | '\u{202f}' => Some(" (the line has a non-breaking space; use a plain one)"),
        '\u{2018}'..='\u{201e}' => Some(" (the line has typographic quotes; use straight ones)"),
        _ => None,
    })
}

/// Parses the configuration file's text into settings. The `start` parameter of each method is a byte offset
/// in that text.
struct ConfigFileParser<'t> {
    text: &'t str,
    settings: RawSettings,
}

impl ConfigFileParser<'_> {
    fn read_table(&mut self, prefix: &str, table: &DeTable<'_>) -> Result<(), Error> {
        table.iter().try_for_each(|(name, value)| {
            self.read_value(format!("{prefix}{}", name.get_ref()), name.span().start, value.get_ref())
        })
    }

    fn read_value(&mut self, key: String, start: usize, value: &DeValue<'_>) -> Result<(), Error> {
        if let Some(list) = SECTION_LISTS.iter().find(|list| list.path == key) {
            let items = value
                .as_array()
                .ok_or_else(|| self.wrong_type_error(start, &key, value, list.accepted_values))?;
            return items
                .iter()
                .try_for_each(|item| self.read_list_item(list, item.span().start, item.get_ref()));
        }
        if schema::is_section(&key) {
            let table = value
                .as_table()
                .ok_or_else(|| self.wrong_type_error(start, &key, value, "a section of settings"))?;
            return self.read_table(&format!("{key}."), table);
        }

        let origin = self.origin(start);
        let Some(setting) = schema::find_setting(&key) else {
            return Err(Error::UnknownKey { origin, nearest_key: schema::nearest_key(&key), key });
        };

        let key_value_list = value
            .as_table()
            .filter(|_| matches!(setting.kind, SettingType::KeyValueList))
            .and_then(to_key_value_list);
        let Some(value) =
            key_value_list.or_else(|| to_json(value)).filter(|value| setting.kind.accepts(value))
        else {
            return Err(self.wrong_type_error(start, &key, value, setting.accepted_values));
        };
        self.settings.explicit_settings.insert(key, (value, origin));
        Ok(())
    }

    fn read_list_item(&mut self, list: &SectionList, start: usize, item: &DeValue<'_>) -> Result<(), Error> {
        let table = item
            .as_table()
            .ok_or_else(|| self.wrong_type_error(start, list.path, item, list.accepted_values))?;

        let origin = self.origin(start);
        let key = list.item_key(list.name_key);
        let expected = schema::accepted_values(&format!("{}.{}", list.item_key("*"), list.name_key));
        let Some(name) = table.get(list.name_key) else {
            return Err(Error::MissingKey { origin, key, expected });
        };
        let name = match to_json(name.get_ref()) {
            Some(id) if id.as_u64().is_some_and(|id| (1..=u64::from(u32::MAX)).contains(&id)) => {
                id.to_string()
            }
            Some(Json::String(name)) if is_valid_item_name(&name) => name,
            // The error may quote the name, because a name is never secret, unlike other keys of the item.
            _ => {
                return Err(self.invalid_value_error(
                    name.span().start,
                    &key,
                    describe_toml_value(name.get_ref()),
                    expected,
                ));
            }
        };

        if self.settings.item_names(list).contains(&name) {
            let SectionList { path, name_key: key, .. } = list;
            let message = format!("{path} {name} is defined twice; each [[{path}]] needs a unique `{key}`");
            return Err(Error::Rejected { origin, message });
        }

        self.read_table(&format!("{}.", list.item_key(&name)), table)?;
        self.settings.item_names.entry(list.path).or_default().push(name);
        Ok(())
    }

    fn wrong_type_error(&self, start: usize, key: &str, value: &DeValue<'_>, expected: &str) -> Error {
        let got = describe_toml_value(value);
        // The error hides values that may be secret. A value with `@` may be a URL with credentials.
        let is_secret = got.contains('@') || (schema::may_hold_secrets(key) && to_json(value).is_some());
        self.invalid_value_error(
            start,
            key,
            if is_secret { SECRET_PLACEHOLDER.to_owned() } else { got },
            expected,
        )
    }

    fn invalid_value_error(
        &self,
        start: usize,
        key: &str,
        value_description: String,
        expected: &str,
    ) -> Error {
        Error::InvalidValue {
            origin: self.origin(start),
            key: key.to_owned(),
            value_description,
            expected: expected.to_owned(),
        }
    }

    fn origin(&self, start: usize) -> SettingOrigin {
        let line = 1 + self.text.bytes().take(start).filter(|&byte| byte == b'\n').count();
        SettingOrigin::FileLine(self.settings.path.clone(), line)
    }
}

fn describe_toml_value(value: &DeValue<'_>) -> String {
    to_json(value).map_or_else(|| format!("a TOML {}", value.type_str()), |value| format_quoted(&value))
}

/// Returns whether `text` may name an item of a `[[section]]` list. The name must be usable inside an
/// environment variable's name, which is converted to lowercase and split at `__`.
fn is_valid_item_name(text: &str) -> bool {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'_' | b'-');
    (1..=64).contains(&text.len()) && text.bytes().all(is_allowed) && !text.contains("__")
}

/// Converts a table of strings to a list of `KEY=VALUE`.
fn to_key_value_list(table: &DeTable<'_>) -> Option<Json> {
    table
        .iter()
        .map(|(key, value)| Some(format!("{}={}", key.get_ref(), value.get_ref().as_str()?)))
        .collect()
}

/// Converts a TOML value, or returns `None` if no setting has that type.
fn to_json(value: &DeValue<'_>) -> Option<Json> {
    match value {
        DeValue::String(text) => Some(text.to_string().into()),
        DeValue::Boolean(flag) => Some((*flag).into()),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix()).ok().map(Json::from),
        DeValue::Float(number) => serde_json::Number::from_f64(number.as_str().parse().ok()?).map(Json::from),
        DeValue::Array(items) => items.iter().map(|item| list_item_to_json(item.get_ref())).collect(),
        _ => None,
    }
}

/// Converts a string, or a table of strings.
fn list_item_to_json(item: &DeValue<'_>) -> Option<Json> {
    let Some(table) = item.as_table() else { return item.as_str().map(Json::from) };
    table.iter().map(|(key, value)| Some((key.get_ref().to_string(), value.get_ref().as_str()?))).collect()
}
