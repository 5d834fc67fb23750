//! Functions for serde's `deserialize_with` that parse and validate configuration values. The `MIN` and `MAX`
//! const parameters are inclusive bounds.

use std::net::IpAddr;
use std::time::Duration;

use gateway::Rate;
use http::Uri;
use ipnet::IpNet;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Deserializes a raw value and converts it. The error says only "invalid value", because the user never sees
/// it. The user sees the description of the accepted values in `config::schema` instead.
pub(super) fn deserialize_and_convert<'de, D: Deserializer<'de>, Raw: Deserialize<'de>, T>(
    input: D,
    convert: impl FnOnce(Raw) -> Option<T>,
) -> Result<T, D::Error> {
    convert(Raw::deserialize(input)?).ok_or_else(|| D::Error::custom("invalid value"))
}

pub(super) fn number<'de, D: Deserializer<'de>, T: TryFrom<u64>, const MIN: u64, const MAX: u64>(
    input: D,
) -> Result<T, D::Error> {
    deserialize_and_convert(input, |number: u64| {
        T::try_from(number).ok().filter(|_| (MIN..=MAX).contains(&number))
    })
}

pub(super) fn duration<'de, D: Deserializer<'de>, const MIN_MS: u64, const MAX_MS: u64>(
    input: D,
) -> Result<Duration, D::Error> {
    let range = Duration::from_millis(MIN_MS)..=Duration::from_millis(MAX_MS);
    deserialize_and_convert(input, |text: String| {
        api_model::parse_duration(&text).filter(|time| range.contains(time))
    })
}

/// Parses a size like "10GiB" or "1.5 GB" into bytes. A bare K, M, G or T means a power of 1,024, as in
/// systemd and Docker.
pub(super) fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit_bytes = match unit.split_at_checked(1) {
        None if unit.is_empty() => 1,
        None => return None,
        Some(("b", "")) => 1,
        Some((prefix, suffix)) => {
            let exponent = u32::try_from("kmgt".find(prefix)? + 1).ok()?;
            match suffix {
                "b" => 1_000_u128.pow(exponent),
                "" | "i" | "ib" => 1_024_u128.pow(exponent),
                _ => return None,
            }
        }
    };

    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits: u64 = format!("{whole}{fraction}").replace('_', "").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.replace('_', "").len()).ok()?)?;
    u64::try_from(u128::from(digits) * unit_bytes / scale).ok()
}

/// Deserializes the name of a webhook or event sink. The length limit leaves room for a prefix that the
/// server adds when it registers the name as an event consumer.
pub(super) fn consumer_name<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    deserialize_and_convert(input, |name: String| (name.len() <= 48).then_some(name))
}

/// Deserializes a rate limit, or `None` for "off".
pub(super) fn rate<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Rate>, D::Error> {
    deserialize_and_convert(
        input,
        |text: String| if text == "off" { Some(None) } else { text.parse().ok().map(Some) },
    )
}

pub(super) fn non_empty<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    deserialize_and_convert(input, |text: String| (!text.is_empty()).then_some(text))
}

pub(super) fn non_empty_items<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    deserialize_and_convert(input, |texts: Vec<String>| {
        texts.iter().all(|text| !text.is_empty()).then_some(texts)
    })
}

pub(super) fn public_key<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    deserialize_and_convert(input, |key: String| {
        ((1..=256).contains(&key.len()) && key.bytes().all(|byte| byte.is_ascii_graphic())).then_some(key)
    })
}

pub(super) fn networks<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<IpNet>, D::Error> {
    deserialize_and_convert(input, |texts: Vec<String>| {
        texts.iter().map(|text| parse_network(text)).collect()
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sizes_with_units() {
        let sizes = [
            ("10GiB", 10 << 30),
            (" 10 gib ", 10 << 30),
            ("512Mi", 512 << 20),
            ("4G", 4 << 30),
            ("1.5 GiB", 3 << 29),
            ("10GB", 10_000_000_000),
            ("64kB", 64_000),
            ("2TiB", 2 << 40),
            ("1_048_576", 1 << 20),
            ("7 B", 7),
        ];
        for (text, bytes) in sizes {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["", "GiB", "-1G", "1,5G", "1.2.3G", "10 Gbit", "1e9", "50%", "1é", "99999999999TiB"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
