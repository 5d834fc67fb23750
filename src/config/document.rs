//! Parses the TOML file into flat keys with line numbers.

use std::path::PathBuf;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::schema::SectionList;
use super::settings::{Entry, Origin, Settings, Value};
use super::{Error, schema};

/// Parses `text` into `settings`.
pub(super) fn read(text: &str, settings: &mut Settings) -> Result<(), Error> {
    let document = Document { text, path: settings.path.clone() };
    let root = DeTable::parse(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        let mut message = error.message().replace('\n', " ");
        message.extend(pasted_character(text, offset));
        Error::Syntax { origin: document.origin(offset), message }
    })?;
    for (name, value) in root.get_ref() {
        document.read_value(name.get_ref(), name.span().start, value.get_ref(), settings)?;
    }
    Ok(())
}

/// Names a character in the line at `offset` that looks like TOML syntax but is not. Web pages and word processors add these.
fn pasted_character(text: &str, offset: usize) -> Option<&'static str> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |newline| newline + 1);
    text[start..].lines().next()?.chars().find_map(|character| match character {
        '\u{a0}' | '\u{202f}' => Some(" (the line has a non-breaking space; use a plain one)"),
        '\u{2018}'..='\u{201e}' => Some(" (the line has typographic quotes; use straight ones)"),
        _ => None,
    })
}

struct Document<'t> {
    text: &'t str,
    path: PathBuf,
}

impl Document<'_> {
    /// Reads the items of a list whose key is at byte offset `start`.
    fn read_list(
        &self,
        list: &'static SectionList,
        start: usize,
        value: &DeValue<'_>,
        settings: &mut Settings,
    ) -> Result<(), Error> {
        let DeValue::Array(items) = value else {
            return Err(self.invalid(start, list.path, value, list.expected));
        };
        for item in items.iter() {
            let start = item.span().start;
            let DeValue::Table(table) = item.get_ref() else {
                return Err(self.invalid(start, list.path, item.get_ref(), list.expected));
            };
            let name = self.item_name(list, start, table)?;
            if !settings.add_item(list, &name) {
                return Err(Error::DuplicateItem {
                    origin: self.origin(start),
                    list: list.path,
                    name,
                    key: list.name,
                });
            }
            self.table(&list.item(&name), table, settings)?;
        }
        Ok(())
    }

    /// Returns the name of the list item at byte offset `start`.
    fn item_name(&self, list: &SectionList, start: usize, item: &DeTable<'_>) -> Result<String, Error> {
        let key = list.item(list.name);
        let expected =
            schema::find(&format!("{}.{}", list.item("*"), list.name)).map_or("", |found| found.expected);
        let Some(name) = item.get(list.name) else {
            return Err(Error::Missing { origin: self.origin(start), key, expected: expected.to_owned() });
        };
        match convert(name.get_ref()) {
            Some(Value::Integer(number)) if (1..=i64::from(u32::MAX)).contains(&number) => {
                Ok(number.to_string())
            }
            Some(Value::Text(name)) if is_valid_item_name(&name) => Ok(name),
            // An item name is safe to print, even though its section may hold secrets.
            _ => Err(self.error(name.span().start, &key, describe(name.get_ref()), expected)),
        }
    }

    fn table(&self, path: &str, table: &DeTable<'_>, settings: &mut Settings) -> Result<(), Error> {
        table.iter().try_for_each(|(name, value): (&Spanned<_>, _)| {
            self.read_value(
                &format!("{path}.{}", name.get_ref()),
                name.span().start,
                value.get_ref(),
                settings,
            )
        })
    }

    /// Reads the value of `key`, which is at byte offset `start`.
    fn read_value(
        &self,
        key: &str,
        start: usize,
        value: &DeValue<'_>,
        settings: &mut Settings,
    ) -> Result<(), Error> {
        if let Some(list) = schema::list(key) {
            return self.read_list(list, start, value, settings);
        }
        if schema::is_section(key) {
            return match value {
                DeValue::Table(table) => self.table(key, table, settings),
                other => Err(self.invalid(start, key, other, "a section of settings")),
            };
        }
        let origin = self.origin(start);
        let Some(setting) = schema::find(key) else {
            return Err(Error::Unknown { origin, key: key.to_owned(), nearest: schema::nearest(key) });
        };
        let Some(value) = convert(value).and_then(|value| value.coerce(setting.kind)) else {
            return Err(self.invalid(start, key, value, setting.expected));
        };
        settings.insert(key, Entry { value, origin });
        Ok(())
    }

    fn invalid(&self, start: usize, key: &str, got: &DeValue<'_>, expected: &str) -> Error {
        let is_secret = schema::may_hold_secrets(key) && convert(got).is_some();
        self.error(start, key, if is_secret { "the given value".to_owned() } else { describe(got) }, expected)
    }

    fn error(&self, start: usize, key: &str, got: String, expected: &str) -> Error {
        Error::Invalid { origin: self.origin(start), key: key.to_owned(), got, expected: expected.to_owned() }
    }

    fn origin(&self, offset: usize) -> Origin {
        let before = &self.text.as_bytes()[..offset.min(self.text.len())];
        let line = 1 + before.iter().filter(|&&byte| byte == b'\n').count();
        Origin::File { path: self.path.clone(), line }
    }
}

fn describe(value: &DeValue<'_>) -> String {
    match convert(value) {
        Some(value) => value.to_string(),
        None => format!("a TOML {}", value.type_str()),
    }
}

/// Returns whether `text` can be part of an environment variable name and survive case folding.
fn is_valid_item_name(text: &str) -> bool {
    let allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'_' | b'-');
    (1..=64).contains(&text.len()) && text.bytes().all(allowed) && !text.contains("__")
}

/// Converts a TOML value, or returns `None` if no setting has that type.
fn convert(value: &DeValue<'_>) -> Option<Value> {
    match value {
        DeValue::String(text) => Some(Value::Text(text.to_string())),
        DeValue::Boolean(flag) => Some(Value::Flag(*flag)),
        DeValue::Integer(number) => {
            i64::from_str_radix(number.as_str(), number.radix()).ok().map(Value::Integer)
        }
        DeValue::Array(items) => {
            let texts = items.iter().map(|item| item.get_ref().as_str().map(str::to_owned));
            texts.collect::<Option<Vec<_>>>().map(Value::Texts)
        }
        _ => None,
    }
}
