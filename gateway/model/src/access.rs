//! How a group is sold, with the state of its queue or draw. None of it identifies a buyer.

use engine::access::{AccessModeKind, AccessView, DrawPhase, DrawView, QueueState, QueueView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ApiEnum, ScheduleWarning, Word, schemas, time_text};

/// The state of a product group's queue. Unless `mode` is `queue`, every field after `mode` is null.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = QueueStatus)]
pub struct QueueStatusJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    pub mode: Word<AccessModeKind>,
    #[schema(schema_with = schemas::enum_or_null::<QueueState>, required)]
    pub state: Option<Word<QueueState>>,
    /// The number of buyers who wait for admission.
    #[schema(required)]
    pub waiting: Option<u32>,
    /// The number of buyers admitted from the queue so far.
    #[schema(required)]
    pub admitted_total: Option<u64>,
    /// The number of buyers who have stopped waiting for any reason. Compare it with a place's `poll_at_departed`.
    /// While it is null, poll the place.
    pub departed: Option<u32>,
    /// The estimated wait of a buyer who joins now. Null unless `state` is `admitting`.
    #[schema(required)]
    pub estimated_wait_seconds: Option<u64>,
    /// Whether the buyers who wait will probably take every unit before a buyer who joins now is admitted.
    #[schema(required)]
    pub stock_unlikely_to_last: Option<bool>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opens_at: Option<String>,
    /// The operator's message to buyers.
    #[schema(required)]
    pub message: Option<String>,
}

/// A draw for the units of a product group.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Draw)]
pub struct DrawJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    #[schema(schema_with = schemas::enum_of::<DrawPhase>)]
    pub status: Word<DrawPhase>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opens_at: Option<String>,
    #[schema(schema_with = schemas::time)]
    pub closes_at: String,
    /// The closing times that the operator moved later before they passed, oldest first.
    #[serde(default)]
    #[schema(value_type = Vec<String>, required)]
    pub earlier_closing_times: Vec<String>,
    /// The hash that identifies the drand beacon, in hexadecimal.
    pub chain: String,
    /// The beacon round that decides the draw.
    pub round: u64,
    #[schema(schema_with = schemas::time)]
    pub round_due_at: String,
    /// The time from `closes_at` to `round_due_at`. To keep the same round when you update the draw's
    /// settings, send this value again.
    pub draw_delay_seconds: u64,
    /// The number of buyers who have entered the draw.
    pub entries: u32,
    /// The number of entries that the operator excluded before entries closed. They are not in `entries` or the proof.
    #[serde(default)]
    #[schema(required)]
    pub excluded: u32,
    /// Whether an address is refused if it differs from an entrant's only by a `+tag` or Gmail's dots.
    #[serde(default)]
    #[schema(required)]
    pub one_entry_per_mailbox: bool,
    /// The hash of the entries and the stock, in hexadecimal. Save it before `round_due_at`, so that you can
    /// later check the draw's published proof against it.
    #[schema(required)]
    pub commitment: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub committed_at: Option<String>,
    /// Whether `commitment` was made when the round was already due. The round's random value could then have
    /// been known, so the draw cannot be proven fair.
    pub late: bool,
    /// The beacon's signature of the round, in hexadecimal.
    #[schema(required)]
    pub signature: Option<String>,
    /// The number of entries that have won so far.
    pub winners: u32,
    /// How long the units stay reserved for a winner. If null, the product's `offer_seconds` applies, or else 12 hours.
    #[schema(required)]
    pub offer_seconds: Option<u64>,
    /// The operator's message to buyers.
    #[schema(required)]
    pub message: Option<String>,
}

impl From<&DrawView> for DrawJson {
    fn from(draw: &DrawView) -> DrawJson {
        let DrawView { settings, progress, .. } = draw;
        DrawJson {
            group: draw.group.to_string(),
            status: progress.phase.into(),
            opens_at: settings.opens_at.map(time_text),
            closes_at: time_text(settings.closes_at),
            earlier_closing_times: draw.earlier_closing_times.iter().copied().map(time_text).collect(),
            chain: hex::encode(settings.beacon_round.chain_hash),
            round: settings.beacon_round.round,
            round_due_at: time_text(settings.beacon_round.due_at),
            draw_delay_seconds: (settings.beacon_round.due_at.since(settings.closes_at).0 / 1_000)
                .min(DRAW_DELAY_SECONDS_MAX),
            entries: draw.entry_count,
            excluded: draw.extension.excluded_count,
            one_entry_per_mailbox: settings.extension.one_entry_per_mailbox,
            commitment: progress.commitment.map(hex::encode),
            committed_at: progress.committed_at.map(time_text),
            late: draw.is_committed_late(),
            signature: progress.signature.map(hex::encode),
            winners: progress.winner_count,
            offer_seconds: settings.offer_duration.map(|offer| offer.0 / 1_000),
            message: settings.message.as_deref().map(String::from),
        }
    }
}

/// The way in which buyers get the units of a product group.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Access)]
pub struct AccessModeJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    pub mode: Word<AccessModeKind>,
    /// Null unless `mode` is `queue`.
    #[schema(required)]
    pub queue: Option<QueueJson>,
    /// The latest draw. A finished draw stays after the mode changes.
    #[schema(required)]
    pub draw: Option<DrawJson>,
    /// The number of entries that wait on the waitlists of the group's products.
    pub waitlisted: u64,
    /// Present if `mail.rate` cannot reach all admitted buyers or winners before their time is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mail_warning: Option<String>,
}

impl AccessModeJson {
    pub fn new(view: &AccessView, mail_warning: Option<String>) -> AccessModeJson {
        AccessModeJson {
            mail_warning,
            group: view.group.to_string(),
            mode: view.mode.into(),
            queue: view.queue.as_ref().map(QueueJson::from),
            draw: view.draw.as_ref().map(DrawJson::from),
            waitlisted: view.waitlisted_count,
        }
    }
}

/// Explains why a request is refused in a draw's `phase`. An import's dry run predicts the same words.
pub fn draw_phase_conflict(phase: DrawPhase) -> String {
    let explanation = match phase {
        DrawPhase::Scheduled | DrawPhase::Open => {
            "its entries are not final; retry when GET /v1/groups/{group}/draw shows a later status"
        }
        DrawPhase::Closed | DrawPhase::Committed | DrawPhase::Allocating => {
            "entries have closed; operators cannot change the group's stock, prices, limits or offer time until \
             GET /v1/groups/{group}/draw shows `done`, or cancel the draw for 24 hours after its round is due"
        }
        DrawPhase::Done | DrawPhase::Purged => {
            "its result is final; buyers can still join a product's waitlist, if it has one"
        }
    };
    let status = phase.api_name();
    format!("this operation is not allowed while the group's draw is `{status}`: {explanation}")
}

impl AccessModeJson {
    /// Says how the queue or draw does not fit products that open at `opens_at`. Times compare like their text.
    pub fn schedule_warning(&self, opens_at: &str, now: &str) -> Option<(ScheduleWarning, String)> {
        let opens_at = opens_at.max(now);
        if let Some(draw) = self.draw.as_ref().filter(|_| self.mode == AccessModeKind::Draw) {
            let closes_at = &*draw.closes_at;
            return (now < closes_at && closes_at < opens_at).then(|| {
                let text = format!(
                    "the draw still closes at {closes_at}, so its winners get their units before the \
                     products open; to move it, schedule the group with `draw_closes_at` (--draw-closes-at)"
                );
                (ScheduleWarning::DrawClosesEarlier, text)
            });
        }
        let queue_opens_at = self.queue.as_ref()?.opens_at.as_deref().unwrap_or(now).max(now);
        let cause = match queue_opens_at {
            time if time == opens_at => return None,
            time if time == now => "the queue is already open, so it will not shuffle the crowd".to_owned(),
            time if time < opens_at => format!("the queue still opens at {time}, and shuffles too early"),
            time => format!("the queue still opens at {time}, and only presale buyers can buy earlier"),
        };
        let text = format!("{cause}; to change that, set the queue again with the opening time {opens_at}");
        Some((ScheduleWarning::QueueNotMoved, text))
    }
}

/// A queue's settings and state.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Queue)]
pub struct QueueJson {
    pub max_active: u32,
    #[schema(required, format = Int64)]
    pub admit_per_minute: Option<u32>,
    pub admission_seconds: u64,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opens_at: Option<String>,
    pub max_waiting: u32,
    pub paused: bool,
    #[schema(required)]
    pub message: Option<String>,
    #[schema(schema_with = schemas::enum_of::<QueueState>)]
    pub state: Word<QueueState>,
    /// The number of waiting buyers.
    pub waiting: u32,
    /// The number of admitted buyers who count against `max_active`.
    pub active: u32,
    /// The number of admissions so far, not counting those by an operator.
    pub admitted_total: u64,
    /// The number of admitted buyers whose turn ended without a reservation or an order, although units were
    /// available.
    pub no_show_total: u64,
    /// The seed that shuffled the buyers who joined before `opens_at`, in hexadecimal.
    #[schema(required)]
    pub seed: Option<String>,
}

impl From<&QueueView> for QueueJson {
    fn from(queue: &QueueView) -> QueueJson {
        let settings = &queue.settings;
        QueueJson {
            max_active: settings.max_active,
            admit_per_minute: settings.admit_per_minute,
            admission_seconds: settings.admission_duration.0 / 1_000,
            opens_at: settings.opens_at.map(time_text),
            max_waiting: settings.max_waiting,
            paused: settings.paused,
            message: settings.message.as_deref().map(String::from),
            state: queue.state.into(),
            waiting: queue.waiting_count,
            active: queue.active_count,
            admitted_total: queue.admitted_total,
            no_show_total: queue.no_show_total,
            seed: queue.seed.map(hex::encode),
        }
    }
}

pub const DRAW_DELAY_SECONDS_MAX: u64 = 7 * 86_400;
