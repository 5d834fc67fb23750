//! Environment overrides: `FLASHSALE__SECTION__KEY` overrides `section.key` from the file.

use std::ffi::{OsStr, OsString};

use super::Error;
use super::schema::{self, LISTS, Setting, ValueKind};
use super::settings::{Entry, Origin, Settings, Value};

const PREFIX: &str = "FLASHSALE__";

/// Applies the `FLASHSALE__` variables in `env` to `settings`.
pub(super) fn apply(
    env: impl IntoIterator<Item = (OsString, OsString)>,
    settings: &mut Settings,
) -> Result<(), Error> {
    let mut overrides: Vec<(String, String)> = env
        .into_iter()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, decode(&value))))
        .filter(|(name, _)| name.starts_with(PREFIX))
        .collect();
    // Sort, so that the first reported error does not depend on the order of the environment.
    overrides.sort();
    overrides.into_iter().try_for_each(|(name, value)| apply_one(&name, &value, settings))
}

/// Reads a variable that may have been set with `$(cat FILE)`.
pub(crate) fn env_var(name: &str) -> Option<String> {
    std::env::var_os(name).as_deref().map(decode)
}

/// Drops the byte order mark and carriage return of a Windows file. Shells drop NUL bytes, so ASCII from a UTF-16 file
/// arrives intact after its mark.
fn decode(value: &OsStr) -> String {
    const MARKS: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
    let bytes = value.as_encoded_bytes();
    let bytes = MARKS.into_iter().find_map(|mark| bytes.strip_prefix(mark)).unwrap_or(bytes);
    String::from_utf8_lossy(bytes).trim_end_matches(['\r', '\n']).to_owned()
}

fn apply_one(name: &str, text: &str, settings: &mut Settings) -> Result<(), Error> {
    let origin = Origin::Env(name.to_owned());
    let key = name.strip_prefix(PREFIX).unwrap_or(name).to_ascii_lowercase().replace("__", ".");
    let Some(setting) = schema::find(&key).filter(|setting| !is_item_name(setting)) else {
        let nearest = schema::nearest(&key);
        return Err(Error::Unknown { origin, key, nearest });
    };
    check_item(&key, &origin, settings)?;
    let Some(value) = parse(setting, text) else {
        let got = if setting.kind.is_secret() { "the given value".to_owned() } else { format!("{text:?}") };
        return Err(Error::Invalid { origin, key, got, expected: setting.expected.to_owned() });
    };
    settings.insert(&key, Entry { value, origin });
    Ok(())
}

fn is_item_name(setting: &Setting) -> bool {
    LISTS.iter().any(|list| list.split(setting.key).is_some_and(|(_, name)| name == list.name))
}

/// Checks that `key` refers to an existing list item. The environment can override items but not add them.
fn check_item(key: &str, origin: &Origin, settings: &Settings) -> Result<(), Error> {
    let found = LISTS.iter().find_map(|list| Some((list, list.split(key)?.0)));
    let Some((list, name)) = found else { return Ok(()) };
    let known = settings.items(list);
    if known.iter().any(|item| item == name) {
        return Ok(());
    }
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Err(Error::Invalid {
        origin: origin.clone(),
        key: list.item(list.name),
        got: name.to_owned(),
        expected: format!("the {} of a [[{}]] in {}: {known}", list.name, list.path, settings.path.display()),
    })
}

fn parse(setting: &Setting, text: &str) -> Option<Value> {
    match setting.kind {
        ValueKind::Text => Some(Value::Text(text.to_owned())),
        ValueKind::Integer => text.trim().parse().ok().map(Value::Integer),
        ValueKind::Secret => Some(Value::Secret(text.trim().to_owned())),
        ValueKind::Flag => text.trim().parse().ok().map(Value::Flag),
        ValueKind::Texts => Some(Value::Texts(split_list(text))),
        ValueKind::Secrets => Some(Value::Secrets(split_list(text))),
    }
}

/// Splits a comma-separated list.
fn split_list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}
