//! The bodies of the routes for gates.

use engine::types::gate::{PASSES_MAX, URL_PARTS_MAX};
use engine::types::gate_options::NETWORKS_MAX;
use engine::{GroupId, MessageToBuyers, ProductName};

use super::access::{EntryCount, MaxWaiting, OR_NO_LIMIT, PAUSED};
use super::body::bodies;
use super::numbers::{Integer, NonNegative, OrDefault, Positive, Seconds};
use super::rule::{Flag, Ignored, List, Omittable, ReadOnly, Required};
use super::texts::{AccessCode, Clearable, StartTime, Trimmed, texts};
use crate::schemas::string;

const RATE_MAX: u64 = 1_000_000;
const SECRET_CHARS_MIN: usize = 16;
const SECRET_CHARS_MAX: usize = 128;

type Duration = Seconds<10, 86_400>;
type Rate = Integer<u32, 1, RATE_MAX>;
/// The gateway parses paths and networks, because it matches requests against them.
type Paths = Option<List<Trimmed<String>, 0, URL_PARTS_MAX>>;
type Networks = Option<List<Trimmed<String>, 0, NETWORKS_MAX>>;

const KEPT: &str = "{} (kept if omitted or null)";
const OR_NO_LIMIT_KEPT: &str = "{}, or null for no limit (kept if omitted)";
const NETWORKS: &str = "{} addresses or networks, or null (kept if omitted)";

// Some fields that are not kept are `Omittable` too, so that a client can reset them in a gate that it retrieved.
bodies! {
    /// The settings of a gate. An omitted field gets its default, unless it says that it is kept.
    pub struct GateBody as "GateDescription" {
        origins: Required<List<Trimmed<String>, 1, URL_PARTS_MAX>>
            => "{} origins of the site, like \"https://shop.example\"",
        max_active: Required<Integer<u32, 1, { PASSES_MAX as u64 }>>,
        admit_per_minute: Omittable<Option<Positive>> => OR_NO_LIMIT,
        max_waiting: MaxWaiting,
        opens_at: Omittable<Option<StartTime>> => "{}, or null to open immediately",
        paused: Flag => PAUSED,
        message: Omittable<Clearable<MessageToBuyers>>,
        protect: Omittable<Paths> => "{} paths that need a pass, or null for the whole site",
        bypass: Omittable<Paths> => "{} paths that need no pass",
        exit: Omittable<Paths> => "{} paths that end a pass",
        idle_seconds: OrDefault<Duration, 300>,
        max_age_seconds: OrDefault<Duration, 3_600>,
        requests_per_minute: OrDefault<Rate, 600>,
        group: Omittable<Option<GroupId>> => "the name of a group that has products, or null to follow no stock",
        visitors_per_unit: OrDefault<Integer<u32, 1, 1_000>, 2>,
        fail_open: Flag => "true to let newcomers pass during an outage, or false",
        site_name: Omittable<Clearable<Trimmed<ProductName>>> => "{}, or null for the shop's name (kept if omitted)",
        waiting_starts_at: Omittable<Option<StartTime>>
            => "{}, not after `opens_at`, or null for now (kept if omitted)",
        guest_requests_per_minute: Omittable<Option<Integer<u32, 0, RATE_MAX>>> => "{}, or null (kept if omitted)",
        bypass_well_known: Option<bool> => KEPT,
        bypass_networks: Omittable<Networks> => NETWORKS,
        bypass_secret: Omittable<Option<Trimmed<BypassSecret>>> => "{}, or null for none (kept if omitted)",
        block_networks: Omittable<Networks> => NETWORKS,
        link_origins: Option<bool> => KEPT,
        keep_place_seconds: Omittable<Option<Duration>> => "{}, or null to skip nobody (kept if omitted)",
        challenge_percent: Omittable<Option<Integer<u32, 1, 100>>> => "{}, or null for no share (kept if omitted)",
        max_per_address: Omittable<Option<EntryCount>> => OR_NO_LIMIT_KEPT,
        cookie_domain: Omittable<Option<Trimmed<String>>>
            => "a domain of yours like \"shop.example\" that covers one or more of `origins`, all with the same scheme, \
                or null for none, as with `--cookie-domain off` (kept if omitted)",
        silence_grace_seconds: Omittable<Option<Seconds<10, 600>>> => "{}, or null for no grace (kept if omitted)",
        max_missed_turns: Omittable<Option<Integer<u32, 1, 100>>> => OR_NO_LIMIT_KEPT,
        count_absent: Option<bool> => KEPT,
        well_known_requests_per_minute: Omittable<Option<Rate>> => OR_NO_LIMIT_KEPT,
        fail_open_per_minute: Omittable<Option<Rate>> => OR_NO_LIMIT_KEPT,
        force: Flag => "true to end all places and passes if a new `opens_at` requires it, or false",
        revision: Option<NonNegative> => "the revision that the gate must have, which is 0 for a new one",
        name: ReadOnly<Ignored>,
        status: ReadOnly<Ignored>,
    }

    /// Parameters for evicting an address.
    pub struct EvictionBody as "GateEviction" {
        address: Trimmed<String> => "one IPv4 address or IPv6 /48, as in `status.largest_addresses`",
    }

    /// Parameters for joining a gate's queue.
    pub struct GateJoinBody as "GateJoinRequest" {
        access_code: Option<AccessCode>,
    }
}

pub struct BypassSecret;

texts! {
    BypassSecret => String {
        string().pattern(Some(format!("^[!-~]{{{SECRET_CHARS_MIN},{SECRET_CHARS_MAX}}}$"))),
        format!("{SECRET_CHARS_MIN} to {SECRET_CHARS_MAX} visible ASCII characters"),
        |text| {
            let is_visible = text.bytes().all(|byte| byte.is_ascii_graphic());
            (is_visible && (SECRET_CHARS_MIN..=SECRET_CHARS_MAX).contains(&text.len())).then(|| text.to_owned())
        },
    }
}
