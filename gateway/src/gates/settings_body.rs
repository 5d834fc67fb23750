//! The body of `PUT /v1/gates/{name}`.

use std::ops::RangeInclusive;

use api_model::schemas;
use engine::DurationMillis;
use engine::access::QueueSettings;
use engine::types::gate::{GateAction, GateSettings, PASSES_MAX, URL_PARTS_MAX};
use engine::types::text::UrlPart;
use serde::Deserialize;
use serde::de::IgnoredAny;
use url::Url;
use utoipa::ToSchema;

use super::paths::Pattern;
use crate::access::mode_body::{
    ADMIT_PER_MINUTE_FIELD, MAX_WAITING_FIELD, MESSAGE_FIELD, PAUSED_FIELD, message_or_null_schema,
    parse_message, parse_time, validate_admit_per_minute, validate_max_waiting,
};
use crate::handler::shared_fields::{deserialize_integer, deserialize_integer_or_null};
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

const EXPECTED_ORIGIN: &str = "a scheme and a host without a path or `*`, like \"https://shop.example\"";
const EXPECTED_PATH: &str = "a path of up to 200 characters that starts with `/` and has no `//`, `..`, `**` or `;`, like \
                             \"/checkout\", \"/*/cart\" or \"/?wc-api=stripe\"";

/// The settings of a gate. An omitted field gets its default.
#[derive(Deserialize, ToSchema)]
#[schema(as = GateDescription)]
#[serde(deny_unknown_fields)]
pub(super) struct GateBody {
    #[schema(min_items = 1, max_items = 50)]
    origins: Vec<String>,
    #[schema(minimum = 1, maximum = 50_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    max_active: u32,
    #[schema(minimum = 1, maximum = 4_294_967_295_u64, format = Int64)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    admit_per_minute: Option<u32>,
    #[schema(minimum = 1, maximum = 2_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    max_waiting: Option<u32>,
    #[schema(schema_with = schemas::opens_at)]
    opens_at: Option<String>,
    paused: Option<bool>,
    #[schema(schema_with = message_or_null_schema)]
    message: Option<String>,
    #[schema(max_items = 50)]
    protect: Option<Vec<String>>,
    #[schema(max_items = 50)]
    bypass: Option<Vec<String>>,
    #[schema(max_items = 50)]
    exit: Option<Vec<String>>,
    #[schema(minimum = 10, maximum = 86_400)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    idle_seconds: Option<u32>,
    #[schema(minimum = 10, maximum = 86_400)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    max_age_seconds: Option<u32>,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    requests_per_minute: Option<u32>,
    group: Option<String>,
    #[schema(minimum = 1, maximum = 1_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    visitors_per_unit: Option<u32>,
    fail_open: Option<bool>,
    force: Option<bool>,
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    revision: Option<u64>,
    // Read-only fields, accepted so that a client can send back a gate that it retrieved.
    #[schema(ignore, value_type = Option<String>)]
    #[serde(rename = "name")]
    _name: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<String>)]
    #[serde(rename = "status")]
    _status: Option<IgnoredAny>,
}

impl JsonBody for GateBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("origins", "a list of 1 to 50 origins of the site, like \"https://shop.example\""),
        ("max_active", "an integer from 1 to 50000"),
        ADMIT_PER_MINUTE_FIELD,
        MAX_WAITING_FIELD,
        ("opens_at", "an RFC 3339 time with `Z` or an offset, or null to open immediately"),
        PAUSED_FIELD,
        MESSAGE_FIELD,
        ("protect", "a list of up to 50 paths that need a pass, or null for the whole site"),
        ("bypass", "a list of up to 50 paths that need no pass"),
        ("exit", "a list of up to 50 paths that end a pass"),
        ("idle_seconds", "an integer from 10 to 86400, or null for the default of 300"),
        ("max_age_seconds", "an integer from 10 to 86400, or null for the default of 3600"),
        ("requests_per_minute", "an integer from 1 to 1000000, or null for the default of 600"),
        ("group", "the name of a group that has products, or null to follow no stock"),
        ("visitors_per_unit", "an integer from 1 to 1000, or null for the default of 2"),
        ("fail_open", "true to let newcomers pass during an outage, or false"),
        ("force", "true to end all places and passes if a new `opens_at` requires it, or false"),
        ("revision", "the revision that the gate must have, which is 0 for a new one, or null"),
    ];
}

impl GateBody {
    pub(super) fn validate(self) -> Result<GateAction, Problem> {
        let within = |name, value, range: RangeInclusive<u32>| {
            Self::check_field(name, range.contains(&value)).map(|()| value)
        };
        let duration =
            |name, secs| within(name, secs, 10..=86_400).map(|secs| DurationMillis::from_secs(secs.into()));
        let paths = |name, texts: Vec<String>| parse_list(name, &texts, EXPECTED_PATH, parse_path);

        Self::check_field("origins", !self.origins.is_empty())?;
        let settings = Box::new(GateSettings {
            origins: parse_list("origins", &self.origins, EXPECTED_ORIGIN, parse_origin)?,
            protected_paths: paths("protect", self.protect.unwrap_or_else(|| vec!["/".to_owned()]))?,
            bypassed_paths: paths("bypass", self.bypass.unwrap_or_default())?,
            exit_paths: paths("exit", self.exit.unwrap_or_default())?,
            pass_duration_max: duration("max_age_seconds", self.max_age_seconds.unwrap_or(3_600))?,
            requests_per_minute: within(
                "requests_per_minute",
                self.requests_per_minute.unwrap_or(600),
                1..=1_000_000,
            )?,
            group: Self::parse_optional_field("group", self.group.as_deref())?,
            visitors_per_unit: within("visitors_per_unit", self.visitors_per_unit.unwrap_or(2), 1..=1_000)?,
            fails_open: self.fail_open == Some(true),
        });

        // `/` is easily mistaken for the home page alone, but matches every path.
        for (name, paths) in [("bypass", &settings.bypassed_paths), ("exit", &settings.exit_paths)] {
            if let Some(index) = paths.iter().position(|path| path.trim_matches(['/', '*', '?']).is_empty()) {
                let expected =
                    "a longer path, because `/` covers the whole site; to protect only a part, set `protect`";
                return Err(Problem::invalid_field(&format!("{name}[{index}]"), expected));
            }
        }
        if let Some(index) =
            settings.bypassed_paths.iter().position(|it| settings.protected_paths.contains(it))
        {
            return Err(Problem::invalid_field(
                &format!("bypass[{index}]"),
                "a path that is not in `protect`",
            ));
        }

        let queue = QueueSettings {
            max_active: within("max_active", self.max_active, 1..=PASSES_MAX)?,
            admit_per_minute: validate_admit_per_minute(self.admit_per_minute)?,
            admission_duration: duration("idle_seconds", self.idle_seconds.unwrap_or(300))?,
            opens_at: parse_time::<Self>("opens_at", self.opens_at.as_deref())?,
            max_waiting: validate_max_waiting(self.max_waiting)?,
            paused: self.paused == Some(true),
            message: parse_message(self.message.as_deref())?,
        };
        Ok(GateAction::Put { queue, settings, if_revision: self.revision, force: self.force == Some(true) })
    }
}

fn parse_list(
    name: &str,
    texts: &[String],
    expected: &str,
    parse: fn(&str) -> Option<UrlPart>,
) -> Result<Vec<UrlPart>, Problem> {
    GateBody::check_field(name, texts.len() <= URL_PARTS_MAX)?;
    let invalid = |index| Problem::invalid_field(&format!("{name}[{index}]"), expected);
    texts.iter().enumerate().map(|(index, text)| parse(text.trim()).ok_or_else(|| invalid(index))).collect()
}

fn parse_path(text: &str) -> Option<UrlPart> {
    Pattern::parse(text).and(text.parse().ok())
}

/// Returns the origin as a browser writes it. It has no character that means anything in a proxy's configuration.
fn parse_origin(text: &str) -> Option<UrlPart> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    let origin = url.origin().ascii_serialization();
    let is_plain = origin.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_[]".contains(c));
    origin.parse().ok().filter(|_| is_plain && url.as_str().strip_suffix('/') == Some(&origin))
}
