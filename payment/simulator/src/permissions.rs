//! The permissions of restricted keys. A key spells out its permissions, so a test needs no setup to use one.

use std::collections::BTreeMap;

use http::Method;

use crate::form::FormValue;
use crate::object::{ApiError, ErrorType};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    None,
    Read,
    Write,
}

/// Each resource, the paths below `/v1/` that it covers, and its level unless the key names another.
const RESOURCES: [(&str, &[&str], Level); 11] = [
    ("payment_intent", &["payment_intents"], Level::Write),
    ("charge", &["charges", "refunds"], Level::Write),
    ("dispute", &["disputes"], Level::Read),
    ("event", &["events"], Level::Read),
    ("account", &["account"], Level::None),
    ("confirmation_token", &["confirmation_tokens", "test_helpers"], Level::None),
    ("customer", &["customers"], Level::None),
    ("early_fraud_warning", &["radar"], Level::None),
    ("payment_method", &["payment_methods"], Level::None),
    ("review", &["reviews"], Level::None),
    ("webhook", &["webhook_endpoints"], Level::None),
];

/// A level for each of [`RESOURCES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Permissions([Level; RESOURCES.len()]);

impl Permissions {
    /// Applies changes such as `review_read` or `event_none` to the default levels. Returns `None` for an unknown one.
    pub(crate) fn parse<'a>(changes: impl Iterator<Item = &'a str>) -> Option<Permissions> {
        let mut levels = RESOURCES.map(|(_, _, level)| level);
        for change in changes {
            let (resource, level) = change.rsplit_once('_')?;
            let index = RESOURCES.iter().position(|(name, ..)| *name == resource)?;
            *levels.get_mut(index)? = match level {
                "none" => Level::None,
                "read" => Level::Read,
                "write" => Level::Write,
                _ => return None,
            };
        }
        Some(Permissions(levels))
    }

    pub(crate) fn check_request(self, method: &Method, path: &str) -> Result<(), ApiError> {
        let segment = path.split('/').nth(2).unwrap_or_default();
        let resource = RESOURCES.iter().find(|(_, paths, _)| paths.contains(&segment));
        let level = if method == Method::GET { Level::Read } else { Level::Write };
        resource.map_or(Ok(()), |(name, ..)| self.check(name, level))
    }

    /// Expanding a field reads the object that it names.
    pub(crate) fn check_expansions(self, params: &BTreeMap<String, FormValue>) -> Result<(), ApiError> {
        let Some(FormValue::Object(paths)) = params.get("expand") else { return Ok(()) };
        for path in paths.values() {
            let FormValue::Text(path) = path else { continue };
            for field in path.split('.') {
                let resource = if matches!(field, "latest_charge" | "refunds") { "charge" } else { field };
                self.check(resource, Level::Read)?;
            }
        }
        Ok(())
    }

    fn check(self, resource: &str, needed: Level) -> Result<(), ApiError> {
        let granted = RESOURCES.iter().zip(self.0).find(|((name, ..), _)| *name == resource);
        if granted.is_none_or(|(_, level)| level >= needed) {
            return Ok(());
        }

        let level = if needed == Level::Read { "read" } else { "write" };
        let message = format!(
            "The provided key does not have the required permissions for this endpoint. Having the \
             'rak_{resource}_{level}' permission would allow this request to continue."
        );
        Err(ApiError::new(403, ErrorType::InvalidRequest, message))
    }
}
