//! The JSON response to a batch of reservation requests. Each request in the batch is called an attempt.

use std::borrow::Cow;
use std::ops::Range;

use engine::UnixMillis;
use engine::view::{Grant, ReservationView};
use serde_json::Serializer;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::json::ReservationJson;
use crate::handler::openapi::{self, ResponseObject};
use crate::handler::stream_ticket::StreamUrlSigner;
use crate::http::identity::ResponseAudience;
use crate::http::json::{Timestamp, write_id};
use crate::http::problem::{Problem, ProblemVerbosity};

/// Fits a refusal or a minimal result.
const TYPICAL_RESULT_BYTES: usize = 112;

/// The results of a batch.
#[derive(ToSchema)]
#[schema(as = BatchResults)]
pub(crate) struct BatchResultsJson {
    /// One result for each attempt, in the order of the request.
    pub(crate) results: Vec<AttemptResult>,
}

pub(crate) enum AttemptResult {
    /// A reservation that the attempt created, now or in an earlier request with the same idempotency key.
    Granted {
        reservation: Box<ReservationView>,
        replayed: bool,
    },
    Minimal {
        grant: Grant,
        replayed: bool,
    },
    Failed(Box<Problem>),
    /// The result at this earlier position.
    SameAs(usize),
}

impl BatchResultsJson {
    /// Writes the list itself, so that a repeated result is a copy of bytes. `is_minimal` says whether the request has
    /// `Prefer: return=minimal`.
    pub(crate) fn to_json(
        &self,
        problem_style: ProblemVerbosity,
        is_minimal: bool,
        signer: &StreamUrlSigner<'_>,
    ) -> serde_json::Result<Vec<u8>> {
        let mut json = Vec::with_capacity((self.results.len() + 1) * TYPICAL_RESULT_BYTES);
        let mut ranges = Vec::<Range<usize>>::with_capacity(self.results.len());
        let mut last_deadline = None;

        json.extend_from_slice(br#"{"results":["#);
        for result in &self.results {
            if !ranges.is_empty() {
                json.push(b',');
            }
            let start = json.len();
            match *result {
                AttemptResult::SameAs(index) => json.extend_from_within(ranges[index].clone()),
                AttemptResult::Failed(ref problem) => {
                    problem.serialize_as_batch_result(problem_style, &mut Serializer::new(&mut json))?;
                }
                AttemptResult::Minimal { grant, replayed } => {
                    write_minimal(&mut json, grant, &mut last_deadline)?;
                    end_granted(&mut json, replayed);
                }
                AttemptResult::Granted { ref reservation, replayed } => {
                    if is_minimal {
                        write_minimal(&mut json, Grant::from(&**reservation), &mut last_deadline)?;
                    } else {
                        write_full(&mut json, reservation, signer)?;
                    }
                    end_granted(&mut json, replayed);
                }
            }
            ranges.push(start..json.len());
        }

        json.extend_from_slice(b"]}");
        Ok(json)
    }
}

fn end_granted(json: &mut Vec<u8>, replayed: bool) {
    if replayed {
        json.extend_from_slice(br#","replayed":true"#);
    }
    json.push(b'}');
}

fn write_full(
    json: &mut Vec<u8>,
    reservation: &ReservationView,
    signer: &StreamUrlSigner<'_>,
) -> serde_json::Result<()> {
    // Sign the stream's URL as of the reservation's creation, so that a retry gets identical JSON from either route.
    let signer = signer.at(reservation.created_at);
    json.extend_from_slice(br#"{"status":201,"reservation":"#);
    ReservationJson::new(reservation, ResponseAudience::Buyer, &signer).write(json)
}

/// `last_deadline` says where `json` already has a time. The holds of one log entry share theirs.
fn write_minimal(
    json: &mut Vec<u8>,
    grant: Grant,
    last_deadline: &mut Option<(UnixMillis, Range<usize>)>,
) -> serde_json::Result<()> {
    json.extend_from_slice(br#"{"status":201,"reservation_id":"#);
    let (Grant::Hold { reservation, .. } | Grant::Order { reservation, .. }) = grant;
    write_id(json, reservation.0);
    let expires_at = match grant {
        Grant::Hold { expires_at, .. } => expires_at,
        Grant::Order { order, .. } => {
            json.extend_from_slice(br#","order_id":"#);
            write_id(json, order.0);
            return Ok(());
        }
    };
    json.extend_from_slice(br#","expires_at":"#);
    match last_deadline {
        Some((time, range)) if *time == expires_at => json.extend_from_within(range.clone()),
        _ => {
            let start = json.len();
            serde_json::to_writer(&mut *json, &Timestamp(expires_at))?;
            *last_deadline = Some((expires_at, start..json.len()));
        }
    }
    Ok(())
}

impl PartialSchema for AttemptResult {
    fn schema() -> RefOr<Schema> {
        openapi::batch_result_schema(&ReservationJson::name()).into()
    }
}

impl ToSchema for AttemptResult {
    fn name() -> Cow<'static, str> {
        "BatchResult".into()
    }
}

impl ResponseObject for BatchResultsJson {}
