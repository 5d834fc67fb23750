//! The JSON response to a batch of reservation requests. Each request in the batch is called an attempt.

use std::borrow::Cow;
use std::ops::Range;

use engine::UnixMillis;
use engine::view::ReservationView;
use serde_json::Serializer;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::ReservationJson;
use crate::json::Timestamp;
use crate::openapi;
use crate::problem::{Problem, ProblemVerbosity};
use crate::stream_ticket::{ResponseAudience, StreamUrlSigner};

/// Fits a refusal or a minimal result.
const TYPICAL_RESULT_BYTES: usize = 112;

/// The results of a batch.
#[derive(ToSchema)]
#[schema(as = BatchResults)]
pub(crate) struct BatchResultsJson<'a> {
    /// One result for each attempt, in the order of the request.
    pub(crate) results: Vec<AttemptResult<'a>>,
}

pub(crate) enum AttemptResult<'a> {
    /// A reservation that the attempt created, now or in an earlier request with the same idempotency key.
    Granted {
        reservation: &'a ReservationView,
        replayed: bool,
    },
    Failed(&'a Problem),
    /// The result at this earlier position.
    SameAs(usize),
}

impl BatchResultsJson<'_> {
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
                AttemptResult::Failed(problem) => {
                    problem.serialize_as_batch_result(problem_style, &mut Serializer::new(&mut json))?;
                }
                AttemptResult::Granted { reservation, replayed } => {
                    if is_minimal {
                        write_minimal(&mut json, reservation, &mut last_deadline)?;
                    } else {
                        write_full(&mut json, reservation, signer)?;
                    }
                    if replayed {
                        json.extend_from_slice(br#","replayed":true"#);
                    }
                    json.push(b'}');
                }
            }
            ranges.push(start..json.len());
        }
        json.extend_from_slice(b"]}");
        Ok(json)
    }
}

fn write_full(
    json: &mut Vec<u8>,
    reservation: &ReservationView,
    signer: &StreamUrlSigner<'_>,
) -> serde_json::Result<()> {
    // Sign the stream's URL as of the reservation's creation, so that a retry gets identical JSON from either route.
    let signer = signer.at(reservation.created_at);
    json.extend_from_slice(br#"{"status":201,"reservation":"#);
    serde_json::to_writer(json, &ReservationJson::new(reservation, ResponseAudience::Buyer, &signer))
}

/// `last_deadline` says where `json` already has a time. The holds of one log entry share theirs.
fn write_minimal(
    json: &mut Vec<u8>,
    reservation: &ReservationView,
    last_deadline: &mut Option<(UnixMillis, Range<usize>)>,
) -> serde_json::Result<()> {
    json.extend_from_slice(br#"{"status":201,"reservation_id":"#);
    write_id(json, reservation.id.0);
    if let Some(order) = reservation.order {
        json.extend_from_slice(br#","order_id":"#);
        write_id(json, order.0);
        return Ok(());
    }
    json.extend_from_slice(br#","expires_at":"#);
    match last_deadline {
        Some((time, range)) if *time == reservation.expires_at => json.extend_from_within(range.clone()),
        _ => {
            let start = json.len();
            serde_json::to_writer(&mut *json, &Timestamp(reservation.expires_at))?;
            *last_deadline = Some((reservation.expires_at, start..json.len()));
        }
    }
    Ok(())
}

fn write_id(json: &mut Vec<u8>, id: [u8; 16]) {
    let mut quoted = [b'"'; Hyphenated::LENGTH + 2];
    Uuid::from_bytes(id).hyphenated().encode_lower(&mut quoted[1..]);
    json.extend_from_slice(&quoted);
}

impl PartialSchema for AttemptResult<'_> {
    fn schema() -> RefOr<Schema> {
        openapi::batch_result_schema(&ReservationJson::name()).into()
    }
}

impl ToSchema for AttemptResult<'_> {
    fn name() -> Cow<'static, str> {
        "BatchResult".into()
    }
}
