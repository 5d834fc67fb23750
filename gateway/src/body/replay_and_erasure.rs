//! The bodies of requests that replay events or erase a buyer's personal data.

use api_model::schemas;
use engine::{BuyerId, UnixMillis};
use serde::Deserialize;
use utoipa::ToSchema;

use super::json_body::{FieldSpec, JsonBody};
use crate::backend_api::ReplayFrom;
use crate::problem::Problem;
use crate::time;

/// How far a client's clock may be ahead of the node's.
const CLOCK_SKEW_MS: u64 = 60_000;

/// Parameters for replaying events.
#[derive(Deserialize, ToSchema)]
#[schema(as = ReplayRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventReplayBody {
    #[schema(example = "oldest")]
    from: String,
}

impl JsonBody for EventReplayBody {
    const FIELDS: &'static [FieldSpec] =
        &[("from", "`oldest`, `now`, or an RFC 3339 time in the past, like 2026-11-27T18:00:00Z")];
}

impl EventReplayBody {
    /// Parses `from`. Rejects a future time, which most likely comes from a wrong time zone and would skip
    /// all undelivered events.
    pub(crate) fn validate(self, now: UnixMillis) -> Result<ReplayFrom, Problem> {
        match self.from.as_str() {
            "oldest" => Ok(ReplayFrom::Oldest),
            "now" => Ok(ReplayFrom::Now),
            text => {
                let time =
                    time::parse_rfc3339(text).filter(|time| time.0 <= now.0.saturating_add(CLOCK_SKEW_MS));
                time.map(ReplayFrom::Time).ok_or_else(|| Self::invalid_field("from"))
            }
        }
    }
}

/// Parameters for erasing a buyer.
#[derive(Deserialize, ToSchema)]
#[schema(as = ErasureRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct ErasureBody {
    #[schema(schema_with = schemas::buyer_id)]
    buyer_id: String,
    /// Also erases a buyer whose orders count against a limit, who can then buy again.
    force: Option<bool>,
}

impl JsonBody for ErasureBody {
    const FIELDS: &'static [FieldSpec] = &[("buyer_id", BuyerId::EXPECTED), ("force", "true or false")];
}

impl ErasureBody {
    /// Returns the buyer and `force`.
    pub(crate) fn validate(self) -> Result<(BuyerId, bool), Problem> {
        let id = catalog::buyers::parse_id(&self.buyer_id).unwrap_or(self.buyer_id);
        Ok((Self::parse_field("buyer_id", &id)?, self.force.unwrap_or(false)))
    }
}
