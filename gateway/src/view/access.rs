//! JSON for the way a product group is sold (directly, through a queue or by a draw), and for a buyer's entry
//! in a queue, waitlist or draw.

use engine::ReservationId;
use engine::access::{AccessModeKind, AccessView, EntryStatus, EntryView, QueueState, QueueView};
use serde::Serialize;
use utoipa::ToSchema;

use super::DrawJson;
use crate::api_enum::ApiEnum;
use crate::json::{SerializeAsString, Timestamp};
use crate::schemas;

/// The way in which buyers get the units of a product group.
#[derive(Serialize, ToSchema)]
#[schema(as = Access)]
pub(crate) struct AccessModeJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    mode: &'static str,
    /// Null unless `mode` is `queue`.
    #[schema(required)]
    queue: Option<QueueJson<'a>>,
    /// The latest draw. A finished draw stays after the mode changes.
    #[schema(required)]
    draw: Option<DrawJson<'a>>,
    /// The number of entries that wait on the waitlists of the group's products.
    waitlisted: u64,
    /// Present if `mail.rate` cannot reach all admitted buyers or winners before their time is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    mail_warning: Option<String>,
}

impl<'a> AccessModeJson<'a> {
    pub(crate) fn new(view: &'a AccessView, mail_warning: Option<String>) -> AccessModeJson<'a> {
        AccessModeJson {
            mail_warning,
            group: &view.group,
            mode: view.mode.api_name(),
            queue: view.queue.as_ref().map(QueueJson::from),
            draw: view.draw.as_ref().map(DrawJson::from),
            waitlisted: view.waitlisted_count,
        }
    }
}

/// A queue's settings and state.
#[derive(Serialize, ToSchema)]
#[schema(as = Queue)]
struct QueueJson<'a> {
    max_active: u32,
    #[schema(required, format = Int64)]
    admit_per_minute: Option<u32>,
    admission_seconds: u64,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
    max_waiting: u32,
    paused: bool,
    #[schema(required)]
    message: Option<&'a str>,
    #[schema(schema_with = schemas::enum_of::<QueueState>)]
    state: &'static str,
    /// The number of waiting buyers.
    waiting: u32,
    /// The number of admitted buyers who count against `max_active`.
    active: u32,
    /// The number of admissions so far, not counting those by an operator.
    admitted_total: u64,
    /// The number of admitted buyers whose turn ended without a reservation or an order, although units were
    /// available.
    no_show_total: u64,
    /// The seed that shuffled the buyers who joined before `opens_at`, in hexadecimal.
    #[schema(required)]
    seed: Option<String>,
}

impl<'a> From<&'a QueueView> for QueueJson<'a> {
    fn from(queue: &'a QueueView) -> QueueJson<'a> {
        let settings = &queue.settings;
        QueueJson {
            max_active: settings.max_active,
            admit_per_minute: settings.admit_per_minute,
            admission_seconds: settings.admission_duration.0 / 1_000,
            opens_at: settings.opens_at.map(Timestamp),
            max_waiting: settings.max_waiting,
            paused: settings.paused,
            message: settings.message.as_deref(),
            state: queue.state.api_name(),
            waiting: queue.waiting_count,
            active: queue.active_count,
            admitted_total: queue.admitted_total,
            no_show_total: queue.no_show_total,
            seed: queue.seed.map(hex::encode),
        }
    }
}

/// A buyer's place in a queue.
#[derive(Serialize, ToSchema)]
#[schema(as = Place)]
pub(crate) struct QueuePlaceJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    #[schema(schema_with = schemas::queue_entry_status)]
    status: &'static str,
    /// `ahead` plus one.
    #[schema(required)]
    position: Option<u32>,
    /// The number of waiting buyers in front. Null unless the buyer is waiting and the shuffle is complete.
    #[schema(required)]
    ahead: Option<u32>,
    /// Null unless `ahead` is known and `state` is `admitting`.
    #[schema(required)]
    estimated_wait_seconds: Option<u64>,
    /// Whether the buyers ahead will probably take every unit. False unless `ahead` is known.
    stock_unlikely_to_last: bool,
    /// The time to wait before retrieving the place again. Null if the place will not change.
    #[schema(required)]
    poll_after_seconds: Option<u64>,
    /// Set if the buyer's turn is far off. The place then need not be retrieved while the `departed` of the queue's
    /// status is lower.
    poll_at_departed: Option<u32>,
    #[schema(schema_with = schemas::time_or_null, required)]
    expires_at: Option<Timestamp>,
    #[schema(schema_with = schemas::enum_of::<QueueState>)]
    state: &'static str,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<Timestamp>,
    /// The operator's message to buyers, as plain text.
    #[schema(required)]
    message: Option<&'a str>,
}

impl<'a> QueuePlaceJson<'a> {
    /// Returns `None` if `entry` is not a place in a queue.
    pub(crate) fn new(group: &'a str, entry: &'a EntryView, unsold_units: u64) -> Option<QueuePlaceJson<'a>> {
        let queue = entry.queue.as_ref()?;
        let status = match entry.status {
            EntryStatus::Waiting => "waiting",
            EntryStatus::Admitted => "admitted",
            EntryStatus::Expired => "expired",
            EntryStatus::Done => "done",
            _ => return None,
        };
        let wait = entry.entries_ahead.and_then(|ahead| queue.estimated_wait(ahead));
        // Neither of these two statuses is final. An admitted buyer who finds no free unit waits again. A
        // waiting buyer can be admitted even after the sale ends, if an operator extends the sale.
        let can_change = matches!(entry.status, EntryStatus::Waiting | EntryStatus::Admitted);
        Some(QueuePlaceJson {
            group,
            status,
            position: entry.entries_ahead.map(|ahead| ahead + 1),
            ahead: entry.entries_ahead,
            estimated_wait_seconds: wait.map(|wait| wait.0.div_ceil(1_000)),
            stock_unlikely_to_last: entry
                .entries_ahead
                .is_some_and(|ahead| queue.is_stock_unlikely_to_last(ahead, unsold_units)),
            poll_after_seconds: can_change.then(|| poll_after_secs(queue, entry)),
            poll_at_departed: poll_at_departed(queue, entry),
            expires_at: entry.expires_at.map(Timestamp),
            state: queue.state.api_name(),
            opens_at: queue.settings.opens_at.map(Timestamp),
            message: queue.settings.message.as_deref(),
        })
    }
}

const POLL_SECS_MAX: u64 = 60;
/// The poll interval for a buyer who is admitted, or who is near the front of a queue that is not admitting.
const FRONT_OF_QUEUE_POLL_SECS: u64 = 2;
/// The target total poll rate of buyers who wait for a queue to open and shuffle them. Their polls are spread
/// out to this rate, so that they do not all arrive at the opening time.
const UNSHUFFLED_QUEUE_POLLS_PER_SEC: u64 = 10_000;

/// A buyer's turn is near this long before it is expected.
const NEAR_TURN_MS: u64 = 180_000;

/// Returns a third of the time that an admitted buyer has to reserve, so that a buyer who is admitted just after a
/// poll keeps most of that time.
pub(crate) fn secs_between_polls_max(queue: &QueueView) -> u64 {
    (queue.settings.admission_duration.0 / 3_000).clamp(1, POLL_SECS_MAX)
}

/// Returns the queue's departures, unless they do not tell a waiting buyer enough. Around the shuffle, any buyer
/// can be first.
pub(super) fn followable_departures(queue: &QueueView) -> Option<u32> {
    let until_opening = queue.settings.opens_at.unwrap_or_default().since(crate::time::now());
    match queue.state {
        QueueState::Ended | QueueState::Shuffling => None,
        QueueState::Scheduled if until_opening.0 < 2 * POLL_SECS_MAX * 1_000 => None,
        _ => *queue.departed_total,
    }
}

fn poll_at_departed(queue: &QueueView, entry: &EntryView) -> Option<u32> {
    let departed = followable_departures(queue).filter(|_| entry.status == EntryStatus::Waiting)?;
    let Some(ahead) = entry.entries_ahead else { return departed.checked_add(queue.waiting_count) };
    // The buyers who would be admitted meanwhile if the queue were admitting, and a full set of slots.
    let max_active = u64::from(queue.settings.max_active);
    let by_slots = max_active * NEAR_TURN_MS / queue.mean_slot_duration.0.max(1);
    let by_rate =
        queue.settings.admit_per_minute.map_or(u64::MAX, |rate| u64::from(rate) * NEAR_TURN_MS / 60_000);
    let near_count = u32::try_from(by_slots.min(by_rate) + max_active).ok()?;
    departed.checked_add(ahead.checked_sub(near_count).filter(|&far_count| far_count > 0)?)
}

/// Returns the time until a buyer's next poll.
fn poll_after_secs(queue: &QueueView, entry: &EntryView) -> u64 {
    let secs_max = secs_between_polls_max(queue);
    let secs = match entry.entries_ahead {
        _ if queue.state == QueueState::Ended => secs_max,
        // Units can become free at any moment, and an admitted buyer can reserve at once.
        _ if entry.status == EntryStatus::Admitted => FRONT_OF_QUEUE_POLL_SECS,
        Some(ahead) if queue.state == QueueState::Admitting => quarter_of_wait_secs(queue, ahead),
        // Admission can resume at any moment, so the buyers at the front must keep polling often.
        Some(ahead) => {
            quarter_of_wait_secs(&QueueView { state: QueueState::Admitting, ..queue.clone() }, ahead)
                .max(FRONT_OF_QUEUE_POLL_SECS)
        }
        None => {
            let until_opening = queue.settings.opens_at.unwrap_or_default().since(crate::time::now());
            let spread_secs = (u64::from(queue.waiting_count) / UNSHUFFLED_QUEUE_POLLS_PER_SEC).min(secs_max);
            until_opening.0 / 1_000 + 1 + rand::random_range(0..=spread_secs)
        }
    };
    let secs = secs.clamp(1, secs_max);
    // Jitter, so that buyers who joined together do not poll together.
    secs - rand::random_range(0..=secs / 4)
}

fn quarter_of_wait_secs(queue: &QueueView, ahead: u32) -> u64 {
    queue.estimated_wait(ahead).map_or(0, |wait| wait.0 / 4_000)
}

/// A buyer's entry in a product's waitlist.
#[derive(Serialize, ToSchema)]
#[schema(as = WaitlistEntry)]
pub(crate) struct WaitlistEntryJson<'a> {
    product_id: &'a str,
    quantity: u32,
    #[schema(schema_with = schemas::waitlist_status)]
    status: &'static str,
    /// `ahead` plus one.
    #[schema(required)]
    position: Option<u32>,
    /// The number of waiting entries in front. Null unless `status` is `waiting`.
    #[schema(required)]
    ahead: Option<u32>,
    #[schema(schema_with = schemas::uuid_or_null, required)]
    reservation_id: Option<SerializeAsString<'a, ReservationId>>,
    #[schema(schema_with = schemas::time_or_null, required)]
    expires_at: Option<Timestamp>,
}

impl<'a> WaitlistEntryJson<'a> {
    /// Returns `None` if `entry` is not a waitlist entry.
    pub(crate) fn new(entry: &'a EntryView) -> Option<WaitlistEntryJson<'a>> {
        let (product, quantity) = entry.product_and_quantity.as_ref()?;
        let status = match entry.status {
            EntryStatus::Waiting => "waiting",
            EntryStatus::Offered => "offered",
            EntryStatus::Done => "purchased",
            EntryStatus::Declined => "declined",
            EntryStatus::Expired => "expired",
            EntryStatus::LimitReached => "limit_reached",
            EntryStatus::SaleEnded => "sale_ended",
            EntryStatus::Admitted | EntryStatus::Won | EntryStatus::Lost => return None,
        };
        Some(WaitlistEntryJson {
            product_id: product,
            quantity: *quantity,
            status,
            position: entry.entries_ahead.map(|ahead| ahead + 1),
            ahead: entry.entries_ahead,
            reservation_id: entry.reservation.as_ref().map(SerializeAsString),
            expires_at: entry.expires_at.map(Timestamp),
        })
    }
}

/// A buyer's entry in a draw.
#[derive(Serialize, ToSchema)]
#[schema(as = DrawEntry)]
pub(crate) struct DrawEntryJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    /// The entry's identifier in the document that lets anyone verify the draw: 32 random bytes in
    /// hexadecimal.
    ticket: String,
    product_id: &'a str,
    quantity: u32,
    #[schema(schema_with = schemas::draw_entry_status)]
    status: &'static str,
    #[schema(schema_with = schemas::uuid_or_null, required)]
    reservation_id: Option<SerializeAsString<'a, ReservationId>>,
    #[schema(schema_with = schemas::time_or_null, required)]
    expires_at: Option<Timestamp>,
}

impl<'a> DrawEntryJson<'a> {
    /// Returns `None` if `entry` is not a draw entry.
    pub(crate) fn new(entry: &'a EntryView) -> Option<DrawEntryJson<'a>> {
        let (product, quantity) = entry.product_and_quantity.as_ref()?;
        let status = match entry.status {
            EntryStatus::Waiting => "entered",
            EntryStatus::Won => "won",
            EntryStatus::Lost => "lost",
            _ => return None,
        };
        Some(DrawEntryJson {
            group: product.group(),
            ticket: hex::encode(entry.ticket?),
            product_id: product,
            quantity: *quantity,
            status,
            reservation_id: entry.reservation.as_ref().map(SerializeAsString),
            expires_at: entry.expires_at.map(Timestamp),
        })
    }
}
