//! The body of `POST /v1/groups/{group}/schedule`.

use engine::command::GroupChange;
use serde::Deserialize;
use utoipa::ToSchema;

use super::form::{Field, Form, present};
use super::product::{CLOSES_AT, OPENS_AT, parse_time};
use crate::openapi::schemas;
use crate::problem::Problem;

/// A sale window. An omitted field keeps each product's value.
#[derive(Deserialize, ToSchema)]
#[schema(as = Schedule)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleForm {
    #[schema(schema_with = schemas::opens_at)]
    #[serde(default, deserialize_with = "present")]
    opens_at: Option<Option<String>>,
    #[schema(schema_with = schemas::closes_at)]
    #[serde(default, deserialize_with = "present")]
    closes_at: Option<Option<String>>,
}

impl Form for ScheduleForm {
    const FIELDS: &'static [Field] = &[OPENS_AT, CLOSES_AT];
}

impl ScheduleForm {
    pub(crate) fn validate(self) -> Result<GroupChange, Problem> {
        if self.opens_at.is_none() && self.closes_at.is_none() {
            return Err(Problem::invalid("provide `opens_at`, `closes_at` or both"));
        }
        let opens_at = self.opens_at.map(|text| parse_time("opens_at", text.as_deref())).transpose()?;
        let closes_at = self.closes_at.map(|text| parse_time("closes_at", text.as_deref())).transpose()?;
        Ok(GroupChange { paused: None, opens_at: opens_at.map(Option::unwrap_or_default), closes_at })
    }
}
