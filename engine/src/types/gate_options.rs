//! The settings of a gate that a `Put` keeps unless it names them.

use bincode::{Decode, Encode};

use super::limits::{HOLD_DURATION_MAX, HOLD_DURATION_MIN};
use super::text::{ProductName, UrlPart};
use super::time::{DurationMillis, UnixMillis};

/// The most networks of each kind.
pub const NETWORKS_MAX: usize = 200;
/// A household is never challenged, however small the gate is.
const UNCHALLENGED_PASSES_MIN: u32 = 5;

/// The default is the behaviour of a gate from before rules 5. Only the gateway interprets the texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GateOptions {
    pub site_name: Option<ProductName>,
    /// Until this time, everyone passes.
    pub waiting_starts_at: Option<UnixMillis>,
    pub guest_requests_per_minute: Option<u32>,
    pub bypasses_well_known: bool,
    pub bypassed_networks: Vec<UrlPart>,
    pub bypass_secret_hash: Option<[u8; 32]>,
    pub blocked_networks: Vec<UrlPart>,
    pub links_origins: bool,
    /// How long an absent visitor keeps their position. With `None`, nobody is absent.
    pub keep_place_for: Option<DurationMillis>,
    /// The share of the slots that one address gets through [`Entrance::IfRoom`](super::gate::Entrance::IfRoom).
    pub challenge_percent: Option<u32>,
    /// Counts those who wait and those who have a pass.
    pub visitors_per_address_max: Option<u32>,
}

/// A new value for a field of [`GateOptions`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum GateOption {
    SiteName(Option<ProductName>),
    WaitingStartsAt(Option<UnixMillis>),
    GuestRequestsPerMinute(Option<u32>),
    BypassesWellKnown(bool),
    BypassedNetworks(Vec<UrlPart>),
    BypassSecretHash(Option<[u8; 32]>),
    BlockedNetworks(Vec<UrlPart>),
    LinksOrigins(bool),
    KeepPlaceFor(Option<DurationMillis>),
    ChallengePercent(Option<u32>),
    VisitorsPerAddressMax(Option<u32>),
}

impl GateOptions {
    pub(crate) fn of_new_gate() -> GateOptions {
        GateOptions {
            guest_requests_per_minute: Some(600),
            bypasses_well_known: true,
            links_origins: true,
            keep_place_for: Some(DurationMillis::from_secs(3_600)),
            challenge_percent: Some(10),
            ..GateOptions::default()
        }
    }

    pub(crate) fn set(&mut self, option: GateOption) {
        match option {
            GateOption::SiteName(name) => self.site_name = name,
            GateOption::WaitingStartsAt(time) => self.waiting_starts_at = time,
            GateOption::GuestRequestsPerMinute(rate) => self.guest_requests_per_minute = rate,
            GateOption::BypassesWellKnown(is_on) => self.bypasses_well_known = is_on,
            GateOption::BypassedNetworks(networks) => self.bypassed_networks = networks,
            GateOption::BypassSecretHash(hash) => self.bypass_secret_hash = hash,
            GateOption::BlockedNetworks(networks) => self.blocked_networks = networks,
            GateOption::LinksOrigins(is_on) => self.links_origins = is_on,
            GateOption::KeepPlaceFor(duration) => self.keep_place_for = duration,
            GateOption::ChallengePercent(percent) => self.challenge_percent = percent,
            GateOption::VisitorsPerAddressMax(count) => self.visitors_per_address_max = count,
        }
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.bypassed_networks.len().max(self.blocked_networks.len()) <= NETWORKS_MAX
            && self.keep_place_for.is_none_or(|it| (HOLD_DURATION_MIN..=HOLD_DURATION_MAX).contains(&it))
    }

    pub(crate) fn unchallenged_passes_max(&self, slot_count: u32) -> u32 {
        let share = |percent| (slot_count.saturating_mul(percent) / 100).max(UNCHALLENGED_PASSES_MIN);
        self.challenge_percent.map_or(u32::MAX, share)
    }
}
