//! Raw settings: values by key, each with its origin.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use super::schema::{SectionList, ValueKind};
use super::{Error, document, overrides};

/// Value of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    Text(String),
    Integer(i64),
    Flag(bool),
    Texts(Vec<String>),
    Secret(String),
    Secrets(Vec<String>),
}

/// Source of a value, for error messages and `config check`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    File {
        path: PathBuf,
        line: usize,
    },
    /// The key is missing from this file.
    Absent(PathBuf),
    Env(String),
}

/// A value and its origin.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) value: Value,
    pub(super) origin: Origin,
}

/// Merged settings from the file and the environment.
#[derive(Debug)]
pub(super) struct Settings {
    /// Path of the configuration file.
    pub(super) path: PathBuf,
    /// Item names by list path, in file order.
    items: BTreeMap<&'static str, Vec<String>>,
    entries: BTreeMap<String, Entry>,
}

impl Settings {
    /// Reads the file at `path` and applies the overrides in `env`.
    pub(super) fn load(
        path: &Path,
        env: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Settings, Error> {
        let text = catalog::text::read(path)
            .map_err(|source| Error::Unreadable { path: path.to_owned(), source })?;
        let mut settings =
            Settings { path: path.to_owned(), items: BTreeMap::new(), entries: BTreeMap::new() };
        document::read(&text, &mut settings)?;
        overrides::apply(env, &mut settings)?;
        Ok(settings)
    }

    /// Returns the item names of `list` in file order.
    pub(super) fn items(&self, list: &SectionList) -> &[String] {
        self.items.get(list.path).map_or(&[], Vec::as_slice)
    }

    /// Adds an item to `list`. Returns `false` if the name already exists.
    pub(super) fn add_item(&mut self, list: &SectionList, name: &str) -> bool {
        let items = self.items.entry(list.path).or_default();
        let is_new = !items.iter().any(|item| item == name);
        if is_new {
            items.push(name.to_owned());
        }
        is_new
    }

    /// Returns the entry for `key`, or `None` if it is not set explicitly.
    pub(super) fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.get(key)
    }

    /// Sets a value, replacing any previous one.
    pub(super) fn insert(&mut self, key: &str, entry: Entry) {
        self.entries.insert(key.to_owned(), entry);
    }

    /// Returns whether any key in `section` is set.
    pub(super) fn has_section(&self, section: &str) -> bool {
        let prefix = format!("{section}.");
        self.entries.range(prefix.clone()..).next().is_some_and(|(key, _)| key.starts_with(&prefix))
    }

    /// Returns the origin of a key's value, or just the file if the key is not set.
    pub(super) fn origin(&self, key: &str) -> Origin {
        self.get(key).map_or_else(|| Origin::Absent(self.path.clone()), |entry| entry.origin.clone())
    }

    /// Returns the directory against which relative paths are resolved.
    pub(super) fn base_dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }
}

impl Value {
    /// Converts the value to `kind`, or returns `None` if the types are incompatible.
    pub(super) fn coerce(self, kind: ValueKind) -> Option<Value> {
        match (self, kind) {
            (Value::Text(secret), ValueKind::Secret) => Some(Value::Secret(secret)),
            (Value::Texts(secrets), ValueKind::Secrets) => Some(Value::Secrets(secrets)),
            (value @ Value::Text(_), ValueKind::Text)
            | (value @ Value::Integer(_), ValueKind::Integer)
            | (value @ Value::Flag(_), ValueKind::Flag)
            | (value @ Value::Texts(_), ValueKind::Texts) => Some(value),
            _ => None,
        }
    }
}

impl Value {
    /// Converts the value to JSON with secrets masked.
    pub(super) fn to_json(&self) -> serde_json::Value {
        let mask = |secret: &String| super::Secret::mask(secret).to_owned();
        match self {
            Value::Text(text) => text.as_str().into(),
            Value::Integer(number) => (*number).into(),
            Value::Flag(flag) => (*flag).into(),
            Value::Texts(texts) => texts.as_slice().into(),
            Value::Secret(secret) => mask(secret).into(),
            Value::Secrets(secrets) => secrets.iter().map(mask).collect(),
        }
    }
}

/// Formats the value as in the file, with secrets masked.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => write!(f, "{text:?}"),
            Value::Integer(number) => number.fmt(f),
            Value::Flag(flag) => flag.fmt(f),
            Value::Texts(texts) => write!(f, "{texts:?}"),
            Value::Secret(secret) => write!(f, "{:?}", super::Secret::mask(secret)),
            Value::Secrets(secrets) => {
                let masked: Vec<&str> = secrets.iter().map(|secret| super::Secret::mask(secret)).collect();
                write!(f, "[{}]", masked.join(", "))
            }
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File { path, line } => write!(f, "{}:{line}", path.display()),
            Origin::Absent(path) => path.display().fmt(f),
            Origin::Env(name) => f.write_str(name),
        }
    }
}
