//! Typed accessors that parse and validate single settings.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::model::ListenerConfig;
use super::schema::{self, DefaultValue};
use super::settings::{Settings, Value};
use super::{Error, Secret, SecretError};

impl Settings {
    /// Returns the value of `key`, or its default.
    fn value(&self, key: &str) -> Result<Value, Error> {
        if let Some(entry) = self.get(key) {
            return Ok(entry.value.clone());
        }
        match schema::find(key).map(|setting| setting.default) {
            Some(DefaultValue::Text(text)) => Ok(Value::Text(text.to_owned())),
            Some(DefaultValue::Integer(number)) => Ok(Value::Integer(number)),
            Some(DefaultValue::Flag(flag)) => Ok(Value::Flag(flag)),
            Some(DefaultValue::EmptyList) => Ok(Value::Texts(Vec::new())),
            _ => Err(self.missing(key, key)),
        }
    }

    /// Returns the error for a missing `key`, located at the origin of the key `at`.
    fn missing(&self, key: &str, at: &str) -> Error {
        Error::Missing { origin: self.origin(at), key: key.to_owned(), expected: expected_values(key) }
    }

    /// Returns the error for an invalid value of `key`.
    pub(super) fn invalid(&self, key: &str) -> Error {
        self.invalid_with(key, self.get(key).map(|entry| entry.value.to_string()).unwrap_or_default())
    }

    /// Like `invalid`, but prints `got` instead of the value.
    pub(super) fn invalid_with(&self, key: &str, got: String) -> Error {
        Error::Invalid { origin: self.origin(key), key: key.to_owned(), got, expected: expected_values(key) }
    }

    pub(super) fn text(&self, key: &str) -> Result<String, Error> {
        match self.value(key)? {
            Value::Text(text) => Ok(text),
            _ => Err(self.invalid(key)),
        }
    }

    pub(super) fn flag(&self, key: &str) -> Result<bool, Error> {
        match self.value(key)? {
            Value::Flag(flag) => Ok(flag),
            _ => Err(self.invalid(key)),
        }
    }

    pub(super) fn number(&self, key: &str, range: std::ops::RangeInclusive<u64>) -> Result<u64, Error> {
        match self.value(key)? {
            Value::Integer(number) => u64::try_from(number)
                .ok()
                .filter(|number| range.contains(number))
                .ok_or_else(|| self.invalid(key)),
            _ => Err(self.invalid(key)),
        }
    }

    pub(super) fn duration(
        &self,
        key: &str,
        range: std::ops::RangeInclusive<Duration>,
    ) -> Result<Duration, Error> {
        let duration = humantime::parse_duration(&self.text(key)?).map_err(|_| self.invalid(key))?;
        if range.contains(&duration) { Ok(duration) } else { Err(self.invalid(key)) }
    }

    pub(super) fn name(&self, key: &str) -> Result<String, Error> {
        let name = self.text(key)?;
        // Cluster names have the same syntax as product ids.
        if engine::ProductId::new(&name).is_ok() { Ok(name) } else { Err(self.invalid(key)) }
    }

    pub(super) fn endpoint(&self, section: &str) -> Result<ListenerConfig, Error> {
        let listen_key = format!("{section}.listen");
        let advertise_key = format!("{section}.advertise");
        let listen: SocketAddr = self.text(&listen_key)?.parse().map_err(|_| self.invalid(&listen_key))?;
        if listen.port() == 0 {
            return Err(self.invalid(&listen_key));
        }
        if self.get(&advertise_key).is_none() {
            // A wildcard address is not reachable, so `advertise` is required.
            return match listen.ip().is_unspecified() {
                true => Err(self.missing(&advertise_key, &listen_key)),
                false => Ok(ListenerConfig { listen, advertise: listen.to_string() }),
            };
        }
        let advertise = self.text(&advertise_key)?;
        if is_host_and_port(&advertise) {
            Ok(ListenerConfig { listen, advertise })
        } else {
            Err(self.invalid(&advertise_key))
        }
    }

    /// Returns a path, resolved against the configuration file's directory.
    pub(super) fn path(&self, key: &str) -> Result<PathBuf, Error> {
        match self.text(key)?.as_str() {
            "" => Err(self.invalid(key)),
            path => Ok(self.base_dir().join(path)),
        }
    }

    pub(super) fn data_dir(&self, node: u64) -> Result<PathBuf, Error> {
        let key = format!("node.{node}.data");
        if self.get(&key).is_some() {
            self.path(&key)
        } else {
            Ok(self.path("storage.data")?.join(format!("node-{node}")))
        }
    }

    /// Returns a list of non-secret, non-empty strings.
    pub(super) fn texts(&self, key: &str) -> Result<Vec<String>, Error> {
        match self.value(key)? {
            Value::Texts(texts) if texts.iter().all(|text| !text.is_empty()) => Ok(texts),
            _ => Err(self.invalid(key)),
        }
    }

    pub(super) fn publishable_key(&self, key: &str) -> Result<String, Error> {
        let text = self.text(key)?;
        let is_valid = (1..=256).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        // Do not echo the value: it may be a secret pasted here by mistake.
        if is_valid { Ok(text) } else { Err(self.invalid_with(key, "the given value".to_owned())) }
    }

    pub(super) fn secret(&self, key: &str) -> Result<Secret, Error> {
        let Value::Secret(text) = self.value(key)? else { return Err(self.invalid(key)) };
        let resolved = Secret::resolve(&text, self.base_dir());
        resolved.map_err(|source| self.secret_error(key, source))
    }

    pub(super) fn secret_error(&self, key: &str, source: SecretError) -> Error {
        Error::Secret {
            origin: self.origin(key),
            key: key.to_owned(),
            source,
            expected: expected_values(key),
        }
    }

    pub(super) fn secrets(&self, key: &str) -> Result<Vec<Secret>, Error> {
        let (Value::Secrets(texts) | Value::Texts(texts)) = self.value(key)? else {
            return Err(self.invalid(key));
        };
        let resolve = |text: &String| Secret::resolve(text, self.base_dir());
        texts.iter().map(resolve).collect::<Result<_, _>>().map_err(|source| self.secret_error(key, source))
    }
}

fn expected_values(key: &str) -> String {
    schema::find(key).map_or("nothing", |setting| setting.expected).to_owned()
}

/// Returns whether `text` is `host:port`, where the host is a name, an IPv4 address or a bracketed IPv6
/// address.
fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'));
    let bracketed = text.parse::<SocketAddr>().is_ok();
    port.parse::<u16>().is_ok_and(|port| port > 0) && !host.is_empty() && (name || bracketed)
}
