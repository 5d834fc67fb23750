//! The JSON form of gates.

use std::ops::Not;

use engine::access::QueueState;
use engine::types::gate::GateView;
use engine::types::text::UrlPart;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Word, schemas, time_text};

/// A waiting room in front of a site.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Gate)]
pub struct GateJson {
    pub name: String,
    /// The number of changes so far.
    pub revision: u64,
    pub origins: Vec<String>,
    pub max_active: u32,
    #[schema(required, format = Int64)]
    pub admit_per_minute: Option<u32>,
    pub max_waiting: u32,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opens_at: Option<String>,
    pub paused: bool,
    #[schema(required)]
    pub message: Option<String>,
    pub protect: Vec<String>,
    pub bypass: Vec<String>,
    pub exit: Vec<String>,
    pub idle_seconds: u64,
    pub max_age_seconds: u64,
    pub requests_per_minute: u32,
    #[schema(required)]
    pub group: Option<String>,
    pub visitors_per_unit: u32,
    pub fail_open: bool,
    // These are left out while they are off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site_name: Option<String>,
    #[schema(schema_with = schemas::time_or_null)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_starts_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guest_requests_per_minute: Option<u32>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub bypass_well_known: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bypass_networks: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub block_networks: Vec<String>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub link_origins: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_place_seconds: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub challenge_percent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_per_address: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cookie_domain: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence_grace_seconds: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_missed_turns: Option<u32>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub count_absent: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub well_known_requests_per_minute: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail_open_per_minute: Option<u32>,
    pub status: GateStatusJson,
}

/// The visitors of a gate. The totals start again when it gets a new opening time.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = GateStatus)]
pub struct GateStatusJson {
    #[schema(schema_with = schemas::enum_of::<QueueState>)]
    pub state: Word<QueueState>,
    pub waiting: u32,
    /// The slots in use.
    pub active: u32,
    /// `max_active`, or fewer while stock is short.
    pub slots: u32,
    /// The units of `group` that can be bought.
    #[schema(required)]
    pub units_left: Option<u64>,
    /// The estimated wait of a visitor who joins now. Null unless `state` is `admitting`.
    #[schema(required)]
    pub estimated_wait_seconds: Option<u64>,
    pub admitted_total: u64,
    /// The passes from codes that are in use. They take no slots.
    pub active_by_code: u32,
    pub admitted_by_code_total: u64,
    /// The passes that nodes issued without a quorum.
    pub failed_open_total: u64,
    /// The visitors who have stopped polling, and still have a position. `waiting` does not count them.
    #[serde(default)]
    #[schema(required)]
    pub absent: u32,
    /// The visitors who got a place or a pass.
    #[serde(default)]
    #[schema(required)]
    pub arrived_total: u64,
    /// The passes that reached their visitors, including those from codes.
    #[serde(default)]
    #[schema(required)]
    pub entered_total: u64,
    /// Up to ten addresses that have several visitors, the largest first.
    #[serde(default)]
    #[schema(required)]
    pub largest_addresses: Vec<GateAddressJson>,
    #[serde(default)]
    #[schema(required)]
    pub has_bypass_secret: bool,
}

/// The visitors from one IPv4 address or IPv6 /48.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = GateAddress)]
pub struct GateAddressJson {
    pub address: String,
    pub active: u32,
    pub waiting: u32,
}

/// A gate's recent figures, oldest first.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = GateHistory)]
pub struct GateHistoryJson {
    pub data: Vec<GateSampleJson>,
}

/// A part of a gate's status at one time.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = GateSample)]
pub struct GateSampleJson {
    #[schema(schema_with = schemas::time)]
    pub time: String,
    pub arrived_total: u64,
    pub entered_total: u64,
    pub waiting: u32,
    pub absent: u32,
    pub active: u32,
}

/// All gates.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Gates)]
pub struct GateListJson {
    pub data: Vec<GateJson>,
}

/// Returns the host of an origin, which is all of it that decides which cookies it gets.
pub fn host_of(origin: &str) -> &str {
    let authority = origin.split_once("://").map_or(origin, |(_, authority)| authority);
    authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(authority, |(host, _)| host)
}

/// Returns whether a browser sends a cookie of `domain` to `origin`.
pub fn is_in_domain(origin: &str, domain: &str) -> bool {
    host_of(origin).strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl From<&GateView> for GateJson {
    fn from(gate @ GateView { settings, queue, .. }: &GateView) -> GateJson {
        let texts = |parts: &[UrlPart]| parts.iter().map(ToString::to_string).collect();
        let options = gate.options();
        let addresses = gate.extension.largest_addresses.iter().map(|(address, usage)| GateAddressJson {
            address: address.to_string(),
            active: usage.pass_count,
            waiting: usage.waiting_count,
        });

        GateJson {
            name: gate.name.to_string(),
            revision: gate.revision,
            origins: texts(&settings.origins),
            max_active: queue.settings.max_active,
            admit_per_minute: queue.settings.admit_per_minute,
            max_waiting: queue.settings.max_waiting,
            opens_at: queue.settings.opens_at.map(time_text),
            paused: queue.settings.paused,
            message: queue.settings.message.as_deref().map(String::from),
            protect: texts(&settings.protected_paths),
            bypass: texts(&settings.bypassed_paths),
            exit: texts(&settings.exit_paths),
            idle_seconds: queue.settings.admission_duration.0 / 1_000,
            max_age_seconds: settings.pass_duration_max.0 / 1_000,
            requests_per_minute: settings.requests_per_minute,
            group: settings.group.as_deref().map(String::from),
            visitors_per_unit: settings.visitors_per_unit,
            fail_open: settings.fails_open,
            site_name: options.site_name.as_deref().map(String::from),
            waiting_starts_at: options.waiting_starts_at.map(time_text),
            guest_requests_per_minute: options.guest_requests_per_minute,
            bypass_well_known: options.bypasses_well_known,
            bypass_networks: texts(&options.bypassed_networks),
            block_networks: texts(&options.blocked_networks),
            link_origins: options.links_origins,
            keep_place_seconds: options.keep_place_for.map(|it| it.0 / 1_000),
            challenge_percent: options.challenge_percent,
            max_per_address: options.visitors_per_address_max,
            cookie_domain: options.extension.cookie_domain.as_deref().map(String::from),
            silence_grace_seconds: options.extension.silence_grace.map(|it| it.0 / 1_000),
            max_missed_turns: options.extension.missed_turns_max,
            count_absent: options.extension.counts_absent,
            well_known_requests_per_minute: options.extension.well_known_requests_per_minute,
            fail_open_per_minute: options.extension.fail_open_per_minute,
            status: GateStatusJson {
                state: queue.state.into(),
                waiting: queue.waiting_count,
                active: queue.active_count,
                slots: gate.slot_count,
                units_left: gate.stock.as_ref().map(|stock| stock.units),
                estimated_wait_seconds: gate.estimated_wait().map(|wait| wait.0 / 1_000),
                admitted_total: queue.admitted_total,
                active_by_code: gate.code_pass_count,
                admitted_by_code_total: gate.code_pass_total,
                failed_open_total: gate.failed_open_total,
                absent: gate.extension.absent_count,
                arrived_total: gate.extension.arrived_total,
                entered_total: gate.entered_total(),
                largest_addresses: addresses.collect(),
                has_bypass_secret: options.bypass_secret_hash.is_some(),
            },
        }
    }
}
