//! The results of a batch of reservation attempts, in JSON.

use std::borrow::Cow;

use engine::view::ReservationView;
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::ReservationJson;
use crate::openapi;
use crate::problem::{Problem, ProblemStyle};
use crate::ticket::{Audience, TicketKeys};

/// The results of a batch.
#[derive(Serialize, ToSchema)]
#[schema(as = BatchResults)]
pub(crate) struct BatchJson<'a> {
    /// One result for each attempt, in the order of the request.
    pub(crate) results: Vec<ResultJson<'a>>,
}

/// A reservation that an attempt created, now or in an earlier request with the same idempotency key.
pub(crate) struct Granted {
    pub(crate) reservation: Box<ReservationView>,
    pub(crate) replayed: bool,
}

pub(crate) struct ResultJson<'a> {
    pub(crate) result: Result<Granted, Problem>,
    pub(crate) problem_style: ProblemStyle,
    pub(crate) ticket_keys: &'a TicketKeys,
}

impl Serialize for ResultJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Granted { reservation, replayed } = match &self.result {
            Ok(granted) => granted,
            Err(problem) => return problem.serialize_as_result(self.problem_style, serializer),
        };
        // Sign as of the creation time, so that a replay returns the same reservation from the batch and the
        // non-batch endpoint.
        let signer = self.ticket_keys.signer(reservation.created_at);
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("status", &201)?;
        map.serialize_entry("reservation", &ReservationJson::new(reservation, Audience::Buyer, &signer))?;
        if *replayed {
            map.serialize_entry("replayed", &true)?;
        }
        map.end()
    }
}

impl PartialSchema for ResultJson<'_> {
    fn schema() -> RefOr<Schema> {
        openapi::batch_result_schema(&ReservationJson::name()).into()
    }
}

impl ToSchema for ResultJson<'_> {
    fn name() -> Cow<'static, str> {
        "BatchResult".into()
    }
}
