//! The settings of a gate that a `Put` keeps unless it names them.

use bincode::{Decode, Encode};

use super::feature::Feature;
use super::limits::{HOLD_DURATION_MAX, HOLD_DURATION_MIN};
use super::text::{ProductName, UrlPart};
use super::time::{DurationMillis, UnixMillis};
use crate::extension;

/// The most networks of each kind.
pub const NETWORKS_MAX: usize = 200;
/// A household is never challenged, however small the gate is.
const UNCHALLENGED_PASSES_MIN: u32 = 5;

/// The default is the behaviour of a gate from before rules 5. Only the gateway interprets the texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GateOptions {
    pub extension: GateOptionsExtension,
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

extension! {
    /// The options of rules 6.
    pub struct GateOptionsExtension {
        /// The origins at and below this domain share one cookie.
        1 => pub cookie_domain: Option<UrlPart>,
        /// The most time that a visitor gains, once, when all visitors fall silent together.
        2 => pub silence_grace: Option<DurationMillis>,
        /// A visitor who has missed this many turns loses their place.
        3 => pub missed_turns_max: Option<u32>,
        /// Whether absent visitors count toward `max_waiting` and `visitors_per_address_max`.
        4 => pub counts_absent: bool,
        5 => pub well_known_requests_per_minute: Option<u32>,
        /// The rate at which a node without a quorum issues passes.
        6 => pub fail_open_per_minute: Option<u32>,
    }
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
    CookieDomain(Option<UrlPart>),
    SilenceGrace(Option<DurationMillis>),
    MissedTurnsMax(Option<u32>),
    CountsAbsent(bool),
    WellKnownRequestsPerMinute(Option<u32>),
    FailOpenPerMinute(Option<u32>),
}

impl GateOption {
    pub(super) fn required_feature(&self) -> Feature {
        match self {
            GateOption::SiteName(_)
            | GateOption::WaitingStartsAt(_)
            | GateOption::GuestRequestsPerMinute(_)
            | GateOption::BypassesWellKnown(_)
            | GateOption::BypassedNetworks(_)
            | GateOption::BypassSecretHash(_)
            | GateOption::BlockedNetworks(_)
            | GateOption::LinksOrigins(_)
            | GateOption::KeepPlaceFor(_)
            | GateOption::ChallengePercent(_)
            | GateOption::VisitorsPerAddressMax(_) => Feature::GateOptions,
            GateOption::CookieDomain(_)
            | GateOption::SilenceGrace(_)
            | GateOption::MissedTurnsMax(_)
            | GateOption::CountsAbsent(_)
            | GateOption::WellKnownRequestsPerMinute(_)
            | GateOption::FailOpenPerMinute(_) => Feature::GateTurns,
        }
    }
}

impl GateOptions {
    pub(crate) fn of_new_gate(state_machine_version: u16) -> GateOptions {
        let limits = GateOptionsExtension {
            cookie_domain: None,
            silence_grace: Some(DurationMillis::from_secs(60)),
            missed_turns_max: Some(2),
            counts_absent: true,
            well_known_requests_per_minute: Some(600),
            fail_open_per_minute: Some(600),
        };
        GateOptions {
            extension: if Feature::SafeDefaults.is_in(state_machine_version) {
                limits
            } else {
                Default::default()
            },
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
            GateOption::CookieDomain(domain) => self.extension.cookie_domain = domain,
            GateOption::SilenceGrace(duration) => self.extension.silence_grace = duration,
            GateOption::MissedTurnsMax(count) => self.extension.missed_turns_max = count,
            GateOption::CountsAbsent(is_on) => self.extension.counts_absent = is_on,
            GateOption::WellKnownRequestsPerMinute(rate) => {
                self.extension.well_known_requests_per_minute = rate
            }
            GateOption::FailOpenPerMinute(rate) => self.extension.fail_open_per_minute = rate,
        }
    }

    pub(crate) fn is_valid(&self) -> bool {
        let is_in_range = |duration| (HOLD_DURATION_MIN..=HOLD_DURATION_MAX).contains(&duration);
        self.bypassed_networks.len().max(self.blocked_networks.len()) <= NETWORKS_MAX
            && self.keep_place_for.is_none_or(is_in_range)
            && self.extension.silence_grace.is_none_or(is_in_range)
            && self.extension.missed_turns_max != Some(0)
    }

    pub(crate) fn unchallenged_passes_max(&self, slot_count: u32) -> u32 {
        let share = |percent| (slot_count.saturating_mul(percent) / 100).max(UNCHALLENGED_PASSES_MIN);
        self.challenge_percent.map_or(u32::MAX, share)
    }
}
