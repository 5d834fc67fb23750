//! Loads the texts of the sale page and of mail. A merchant's file replaces single texts, and any that it lacks
//! stay in the built-in language or in English.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use engine::Language;
use gateway::Messages;
use serde::Deserializer;
use serde::de::{MapAccess, Visitor};

use super::error::Error;
use super::untyped_settings::RawSettings;

const KEY: &str = "shop.messages";
const ENGLISH: &str = include_str!("../../web/messages/en.json");
const GERMAN: &str = include_str!("../../web/messages/de.json");
const TEXT_BYTES_MAX: usize = 4_096;
/// Longer than any known key. Comparing a huge one with all of them would take seconds.
const KEY_BYTES_MAX: usize = 200;
const TIME_FORMAT_KEY: &str = "mail.format.time";
const NUMERIC_TIME_FORMAT: &str = "%Y-%m-%d %H:%M %Z";

pub(super) fn read(settings: &RawSettings) -> Result<BTreeMap<Language, Messages>, Error> {
    let english = built_in(ENGLISH);
    let mut files = BTreeMap::new();
    for (name, text) in settings.read_dir(KEY)? {
        let invalid = |cause: &str| settings.error_at(KEY, format!("`{KEY}`: {name}: {cause}"));
        let language = name.strip_suffix(".json").and_then(parse_language);
        let language = language
            .ok_or_else(|| invalid("name the file after its language, like fr.json or pt-br.json"))?;
        if files.insert(language, parse(&text, &english).map_err(|cause| invalid(&cause))?).is_some() {
            return Err(invalid("another file has the same language; merge them"));
        }
    }
    Ok(complete(files))
}

/// Returns every text in the built-in languages and in those of the merchant's `files`.
fn complete(files: BTreeMap<Language, Messages>) -> BTreeMap<Language, Messages> {
    let english = built_in(ENGLISH);
    let language = |tag| parse_language(tag).expect("a valid tag");
    let mut all = BTreeMap::from([(language("en"), english.clone()), (language("de"), built_in(GERMAN))]);

    // `de` sorts before `de-ch`, which therefore builds on the merchant's German.
    for (language, texts) in files {
        let base = language.split('-').next().unwrap_or_default();
        let mut messages = all.get(base).cloned().unwrap_or_default();
        messages.extend(texts);
        if base != "en" {
            avoid_english_months(&mut messages);
        }
        all.insert(language, messages);
    }

    // Only now, so that English from a base language does not count as translated.
    for messages in all.values_mut() {
        for (key, text) in &english {
            messages.entry(key.clone()).or_insert_with(|| text.clone());
        }
    }
    all
}

fn avoid_english_months(translated: &mut Messages) {
    // The English format names the month, and such names exist only in English.
    let has_translated_mail = translated.keys().any(|key| key.starts_with("mail."));
    if has_translated_mail {
        translated.entry(TIME_FORMAT_KEY.to_owned()).or_insert_with(|| NUMERIC_TIME_FORMAT.to_owned());
    }
}

/// Formats the Unix epoch. Returns `None` if the format is invalid.
fn format_epoch(format: &str) -> Option<String> {
    let epoch = jiff::ZonedDateTime::new(jiff::Timestamp::UNIX_EPOCH, jiff::tz::TimeZone::UTC);
    jiff::fmt::strtime::format(format, &epoch).ok()
}

pub fn parse_language(tag: &str) -> Option<Language> {
    let tag = tag.trim().to_ascii_lowercase().replace('_', "-");
    let mut parts = tag.split('-');
    let is_language = parts
        .next()
        .is_some_and(|part| (2..=3).contains(&part.len()) && part.bytes().all(|c| c.is_ascii_lowercase()));
    tag.parse().ok().filter(|_| is_language && parts.all(|part| (2..=8).contains(&part.len())))
}

/// Returns the texts that the page needs beside the English ones in its script.
pub(super) fn page_overrides(all: &BTreeMap<Language, Messages>) -> BTreeMap<Language, Messages> {
    let english = built_in(ENGLISH);
    let mut all = all.clone();
    for messages in all.values_mut() {
        messages.retain(|key, text| !key.starts_with("mail.") && english.get(key) != Some(text));
    }
    all
}

/// Replaces each `{name}` in `text`. The values are not searched for placeholders.
pub fn fill(text: &str, values: &[(&str, &str)]) -> String {
    let mut parts = text.split('{');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let known = part
            .split_once('}')
            .and_then(|(name, rest)| Some([values.iter().find(|value| value.0 == name)?.1, rest]));
        filled.extend(known.unwrap_or(["{", part]));
    }
    filled
}

fn built_in(json: &str) -> Messages {
    serde_json::from_str(json).expect("the built-in messages are valid")
}

fn placeholders(text: &str) -> BTreeSet<&str> {
    text.split('{').skip(1).map(|part| part.split_once('}').map_or(part, |(name, _)| name)).collect()
}

fn parse(json: &str, english: &Messages) -> Result<Messages, String> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let messages = deserializer
        .deserialize_map(TextChecker(english))
        .and_then(|messages| deserializer.end().map(|()| messages));
    messages.map_err(|error| format!("{error}; the file must be a JSON object like web/messages/en.json"))
}

/// Checks each text against the English one while parsing, so that errors have a line number.
struct TextChecker<'a>(&'a Messages);

impl TextChecker<'_> {
    fn check(&self, key: &str, text: &str) -> Result<(), String> {
        if key.len() > KEY_BYTES_MAX {
            return Err(format!("unknown key of {} bytes", key.len()));
        }
        let Some(english) = self.0.get(key) else {
            let nearest = self.0.keys().min_by_key(|known| strsim::damerau_levenshtein(known, key));
            return Err(format!(
                "unknown key {key:?} (did you mean {:?}?)",
                nearest.map_or("", String::as_str)
            ));
        };

        let mut known = placeholders(english);
        if key.starts_with("mail.") {
            known.extend(
                ["shop", "sale"].into_iter().chain((!key.starts_with("mail.sign_in.")).then_some("product")),
            );
        }
        if let Some(unknown) = placeholders(text).difference(&known).next() {
            return Err(format!("{key:?} has no placeholder {unknown:?}; its English text is {english:?}"));
        }

        match key {
            _ if text.trim().is_empty() || text.len() > TEXT_BYTES_MAX => Err(format!(
                "{key:?} must have 1 to {TEXT_BYTES_MAX} bytes; remove it to keep the built-in text"
            )),
            TIME_FORMAT_KEY if format_epoch(text).is_none() => {
                Err(format!("{key:?} must be a strftime format like {english:?}"))
            }
            _ => Ok(()),
        }
    }
}

impl<'de> Visitor<'de> for TextChecker<'_> {
    type Value = Messages;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Messages, A::Error> {
        let mut messages = Messages::new();
        while let Some((key, text)) = map.next_entry::<String, String>()? {
            self.check(&key, &text).map_err(serde::de::Error::custom)?;
            if messages.insert(key.clone(), text).is_some() {
                return Err(serde::de::Error::custom(format!("{key:?} appears twice")));
            }
        }
        Ok(messages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn german_has_every_text_and_placeholder() {
        let english = built_in(ENGLISH);
        let german = parse(GERMAN, &english).expect("valid");
        for (key, text) in &english {
            assert_eq!(german.get(key).map(|text| placeholders(text)), Some(placeholders(text)), "{key}");
        }
    }

    fn french(texts: Messages) -> Messages {
        let language = parse_language("fr").expect("a valid tag");
        complete(BTreeMap::from([(language.clone(), texts)])).remove(&language).expect("French")
    }

    #[test]
    fn translated_mail_has_a_numeric_time_unless_it_names_a_format() {
        let format = |json| french(built_in(json))[TIME_FORMAT_KEY].clone();
        assert_eq!(format(r#"{"mail.refund.text": "x"}"#), NUMERIC_TIME_FORMAT);
        assert_eq!(format(r#"{"mail.format.time": "le %-d %B %Y"}"#), "le %-d %B %Y");
    }

    #[test]
    fn mistakes_in_a_file_are_named() {
        for (json, cause) in [
            (r#"{"pay.buton": "x"}"#, "did you mean \"pay.button\""),
            (r#"{"pay.button": "Payer {montant}"}"#, "no placeholder \"montant\""),
            (r#"{"pay.button": "a", "pay.button": "b"}"#, "appears twice"),
            (r#"{"pay.button": " "}"#, "remove it"),
            (r#"{"mail.format.time": "%!"}"#, "strftime"),
            (r#"{"pay": {"button": "x"}}"#, "expected a string"),
            (&format!(r#"{{"{}": "x"}}"#, "k".repeat(1_000_000)), "unknown key of 1000000 bytes"),
        ] {
            let error = parse(json, &built_in(ENGLISH)).expect_err(json);
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn values_are_not_filled_again() {
        assert_eq!(fill("{a} {b} {c} {", &[("a", "{b}"), ("b", "2")]), "{b} 2 {c} {");
    }
}
