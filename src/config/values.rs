//! Functions for `deserialize_with` that parse and check values. Const parameters are inclusive bounds.

use std::net::IpAddr;
use std::time::Duration;

use gateway::Rate;
use http::Uri;
use ipnet::IpNet;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Deserializes a raw value and converts it. The error is generic; `config::schema` describes the accepted
/// values.
pub(super) fn convert<'de, D: Deserializer<'de>, Raw: Deserialize<'de>, T>(
    input: D,
    convert: impl FnOnce(Raw) -> Option<T>,
) -> Result<T, D::Error> {
    convert(Raw::deserialize(input)?).ok_or_else(|| D::Error::custom("invalid value"))
}

pub(super) fn number<'de, D: Deserializer<'de>, T: TryFrom<u64>, const MIN: u64, const MAX: u64>(
    input: D,
) -> Result<T, D::Error> {
    convert(input, |number: u64| T::try_from(number).ok().filter(|_| (MIN..=MAX).contains(&number)))
}

pub(super) fn duration<'de, D: Deserializer<'de>, const MIN_MS: u64, const MAX_MS: u64>(
    input: D,
) -> Result<Duration, D::Error> {
    let range = Duration::from_millis(MIN_MS)..=Duration::from_millis(MAX_MS);
    convert(input, |text: String| humantime::parse_duration(&text).ok().filter(|time| range.contains(time)))
}

/// Deserializes a rate limit, or `None` for "off".
pub(super) fn rate<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Rate>, D::Error> {
    convert(input, |text: String| if text == "off" { Some(None) } else { text.parse().ok().map(Some) })
}

pub(super) fn non_empty<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    convert(input, |text: String| (!text.is_empty()).then_some(text))
}

pub(super) fn non_empty_items<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    convert(input, |texts: Vec<String>| texts.iter().all(|text| !text.is_empty()).then_some(texts))
}

pub(super) fn public_key<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    convert(input, |key: String| {
        ((1..=256).contains(&key.len()) && key.bytes().all(|byte| byte.is_ascii_graphic())).then_some(key)
    })
}

pub(super) fn networks<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<IpNet>, D::Error> {
    convert(input, |texts: Vec<String>| texts.iter().map(|text| parse_network(text)).collect())
}

/// Parses a network in CIDR notation or a single address.
pub(super) fn parse_network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

pub(super) fn is_host_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

pub(super) fn has_credentials(url: &Uri) -> bool {
    url.authority().is_some_and(|authority| authority.as_str().contains('@'))
}
