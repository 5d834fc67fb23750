//! Public JSON for the status of a queue and for a draw. Neither identifies a buyer.

use engine::access::{AccessModeKind, AccessView, DrawPhase, DrawView, QueueState};
use serde::Serialize;
use utoipa::ToSchema;

use super::access::followable_departures;
use crate::api_enum::ApiEnum;
use crate::body::DRAW_DELAY_SECONDS_MAX;
use crate::json::Timestamp;
use crate::schemas;

/// The state of a product group's queue. Unless `mode` is `queue`, every field after `mode` is null.
#[derive(Serialize, ToSchema)]
#[schema(as = QueueStatus)]
pub(crate) struct QueueStatusJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    mode: &'static str,
    #[schema(schema_with = schemas::enum_or_null::<QueueState>, required)]
    state: Option<&'static str>,
    /// The number of buyers who wait for admission.
    #[schema(required)]
    waiting: Option<u32>,
    /// The number of buyers admitted from the queue so far.
    #[schema(required)]
    admitted_total: Option<u64>,
    /// The number of buyers who have stopped waiting for any reason. Compare it with a place's `poll_at_departed`.
    /// While it is null, poll the place.
    departed: Option<u32>,
    /// The estimated wait of a buyer who joins now. Null unless `state` is `admitting`.
    #[schema(required)]
    estimated_wait_seconds: Option<u64>,
    /// Whether the buyers who wait will probably take every unit before a buyer who joins now is admitted.
    #[schema(required)]
    stock_unlikely_to_last: Option<bool>,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
    /// The operator's message to buyers.
    #[schema(required)]
    message: Option<&'a str>,
}

impl<'a> QueueStatusJson<'a> {
    pub(crate) fn new(access: &'a AccessView, unsold_units: u64) -> QueueStatusJson<'a> {
        let queue = access.queue.as_ref();
        let estimated_wait = queue.and_then(|queue| queue.estimated_wait(queue.waiting_count));
        QueueStatusJson {
            group: &access.group,
            mode: access.mode.api_name(),
            state: queue.map(|queue| queue.state.api_name()),
            waiting: queue.map(|queue| queue.waiting_count),
            admitted_total: queue.map(|queue| queue.admitted_total),
            departed: queue.and_then(followable_departures),
            estimated_wait_seconds: estimated_wait.map(|wait| wait.0.div_ceil(1_000)),
            // Before the shuffle, every buyer has the same chance.
            stock_unlikely_to_last: queue.map(|queue| {
                queue.state != QueueState::Scheduled
                    && queue.is_stock_unlikely_to_last(queue.waiting_count, unsold_units)
            }),
            opens_at: queue.and_then(|queue| queue.settings.opens_at).map(Timestamp),
            message: queue.and_then(|queue| queue.settings.message.as_deref()),
        }
    }
}

/// A draw for the units of a product group.
#[derive(Serialize, ToSchema)]
#[schema(as = Draw)]
pub(crate) struct DrawJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    #[schema(schema_with = schemas::enum_of::<DrawPhase>)]
    status: &'static str,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
    #[schema(schema_with = schemas::time)]
    closes_at: Timestamp,
    /// The closing times that the operator moved later before they passed, oldest first.
    #[schema(value_type = Vec<String>)]
    earlier_closing_times: Vec<Timestamp>,
    /// The hash that identifies the drand beacon, in hexadecimal.
    chain: String,
    /// The beacon round that decides the draw.
    round: u64,
    #[schema(schema_with = schemas::time)]
    round_due_at: Timestamp,
    /// The time from `closes_at` to `round_due_at`. To keep the same round when you update the draw's
    /// settings, send this value again.
    draw_delay_seconds: u64,
    /// The number of buyers who have entered the draw.
    entries: u32,
    /// The hash of the entries and the stock, in hexadecimal. Save it before `round_due_at`, so that you can
    /// later check the draw's published proof against it.
    #[schema(required)]
    commitment: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    committed_at: Option<Timestamp>,
    /// Whether `commitment` was made when the round was already due. The round's random value could then have
    /// been known, so the draw cannot be proven fair.
    late: bool,
    /// The beacon's signature of the round, in hexadecimal.
    #[schema(required)]
    signature: Option<String>,
    /// The number of entries that have won so far.
    winners: u32,
    /// How long the units stay reserved for a winner. If null, the product's `offer_seconds` applies.
    #[schema(required)]
    offer_seconds: Option<u64>,
    /// The operator's message to buyers.
    #[schema(required)]
    message: Option<&'a str>,
}

impl<'a> From<&'a DrawView> for DrawJson<'a> {
    fn from(draw: &'a DrawView) -> DrawJson<'a> {
        let DrawView { settings, progress, .. } = draw;
        DrawJson {
            group: &draw.group,
            status: progress.phase.api_name(),
            opens_at: settings.opens_at.map(Timestamp),
            closes_at: Timestamp(settings.closes_at),
            earlier_closing_times: draw.earlier_closing_times.iter().copied().map(Timestamp).collect(),
            chain: hex::encode(settings.beacon_round.chain_hash),
            round: settings.beacon_round.round,
            round_due_at: Timestamp(settings.beacon_round.due_at),
            draw_delay_seconds: (settings.beacon_round.due_at.since(settings.closes_at).0 / 1_000)
                .min(DRAW_DELAY_SECONDS_MAX),
            entries: draw.entry_count,
            commitment: progress.commitment.map(hex::encode),
            committed_at: progress.committed_at.map(Timestamp),
            late: draw.is_committed_late(),
            signature: progress.signature.map(hex::encode),
            winners: progress.winner_count,
            offer_seconds: settings.offer_duration.map(|offer| offer.0 / 1_000),
            message: settings.message.as_deref(),
        }
    }
}
