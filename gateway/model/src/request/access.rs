//! The bodies of the routes for queues, draws, waitlists and access codes.

use engine::access::AccessModeKind;
use engine::limits::{
    ACCESS_ENTRIES_MAX, ADMIT_BUYERS_MAX, CODES_PER_COMMAND, DOMAIN_BYTES_MAX, EXCLUDED_DOMAINS_MAX,
    HOLD_DURATION_MAX, LISTED_PRODUCTS_PER_GROUP,
};
use engine::{BuyerId, MessageToBuyers, ProductId};

use super::body::bodies;
use super::groups::ProductIds;
use super::numbers::{Integer, OrDefault, Positive, Quantity, Seconds};
use super::products::HoldSeconds;
use super::rule::{Flag, Ignored, List, Omittable, ReadOnly, Unchecked};
use super::texts::{AccessCode, Clearable, EndTime, StartTime, texts};
use crate::schemas::string;
use crate::{DRAW_DELAY_SECONDS_MAX, Word};

/// The minimum time between the close of a draw and the publication of the random value that decides it. The
/// minimum applies if the value comes from the public randomness beacon (drand). It leaves time to publish
/// and save a hash of the draw's entries and stock before anyone knows the value.
pub const PUBLIC_DRAW_DELAY_SECONDS_MIN: u64 = 60;

pub(super) type EntryCount = Integer<u32, 1, { ACCESS_ENTRIES_MAX as u64 }>;
pub(super) type MaxWaiting = OrDefault<EntryCount, { ACCESS_ENTRIES_MAX as u64 }>;
type AdmissionSeconds = OrDefault<Seconds<1, { HOLD_DURATION_MAX.0 / 1_000 }>, 300>;

pub(super) const OR_NO_LIMIT: &str = "{}, or null for no limit";
pub(super) const PAUSED: &str = "true to stop admissions, or false";

bodies! {
    /// A product group's mode and its settings. A queue requires `max_active`, and a draw requires `closes_at`.
    /// Setting a field that belongs to another mode is an error.
    pub struct AccessModeBody as "AccessDescription" {
        mode: Word<AccessModeKind>,
        force: Flag => "true to discard waiting buyers if the change requires it, or false",
        max_active: Option<EntryCount> => "{} for a queue, and null otherwise",
        admit_per_minute: Option<Positive> => OR_NO_LIMIT,
        admission_seconds: AdmissionSeconds,
        max_waiting: MaxWaiting,
        paused: Flag => PAUSED,
        /// When the queue or the draw opens, or null for immediately. If it is omitted, it opens with the sale.
        opens_at: Omittable<Option<StartTime>> => "{}, or null to open immediately",
        message: Clearable<MessageToBuyers>,
        closes_at: Option<EndTime> => "{}, in the future and after `opens_at` for a draw, and null otherwise",
        draw_delay_seconds: OrDefault<Seconds<1, DRAW_DELAY_SECONDS_MAX>, 300>
            => format!("{{}} (at least {PUBLIC_DRAW_DELAY_SECONDS_MIN} if the beacon is drand quicknet)"),
        offer_seconds: Option<HoldSeconds> => "{}, or null to use each product's `offer_seconds`, or else 12 hours",
        one_entry_per_mailbox: Flag
            => "true to treat addresses that differ only by a `+tag` or Gmail's dots as one, or false",
    }

    /// The queue settings to change. An omitted field keeps its value, and null restores the default.
    pub struct QueuePatchBody as "QueuePatch" {
        max_active: Omittable<EntryCount>,
        admit_per_minute: Omittable<Option<Positive>> => OR_NO_LIMIT,
        admission_seconds: Omittable<AdmissionSeconds>,
        max_waiting: Omittable<MaxWaiting>,
        paused: Omittable<Flag> => PAUSED,
        message: Omittable<Clearable<MessageToBuyers>>,
    }

    /// The buyers to admit without waiting.
    pub struct AdmissionBody as "AdmissionRequest" {
        buyer_ids: List<Unchecked<BuyerId>, 1, ADMIT_BUYERS_MAX> => "{} buyer ids",
        expires_at: Option<EndTime>
            => "{}, in the future, or null for `admission_seconds` after now or after the queue's `opens_at`, \
                whichever is later",
        /// Accepts email addresses although buyers are known by the `sub` of an identity provider.
        force: Flag,
    }

    /// The entrants to exclude from a draw.
    pub struct ExclusionBody as "ExclusionRequest" {
        buyer_ids: Omittable<List<Unchecked<BuyerId>, 0, ADMIT_BUYERS_MAX>>
            => "{} buyer ids, with at least one unless there are `domains`",
        /// Excludes every address at these domains and their subdomains, also those that try to enter later.
        domains: Option<List<MailDomain, 0, EXCLUDED_DOMAINS_MAX>> => "{} mail domains, like example.org",
        /// Accepts email addresses although buyers are known by the `sub` of an identity provider.
        force: Flag,
    }

    /// Parameters for joining a waitlist.
    pub struct WaitlistBody as "WaitlistRequest" {
        quantity: OrDefault<Quantity, 1>,
    }

    /// Parameters for entering a draw.
    pub struct DrawEntryBody as "DrawEntryRequest" {
        product_id: ProductId => "the id of a product of the group in the path",
        quantity: OrDefault<Quantity, 1>,
    }

    /// A beacon round's signature. The answer of a drand relay is a valid body.
    pub struct BeaconSignatureBody as "BeaconRequest" {
        signature: BeaconSignature,
        round: Option<u64> => "the draw's round",
        randomness: Option<String> => "a string, which is ignored",
        previous_signature: Option<String> => "a string, which is ignored",
    }

    /// The terms of a set of codes. It needs `skips_queue`, `unlocks` or `trial`.
    pub struct CodeSetBody as "CodeSetDescription" {
        skips_queue: Flag => "true to admit a code's holder ahead of the queue, or false",
        unlocks: Omittable<ProductIds<List<ProductId, 0, LISTED_PRODUCTS_PER_GROUP>>>
            => "{} ids of the group's products that have `requires_code`",
        trial: Flag => "true to let staff reserve before the sale opens, or false",
        max_uses: Omittable<Option<Positive>> => "{}, or null for no limit; the default is 1",
        reusable_after_refund: Flag => "true to return the use of an order that is refunded and restocked, or false",
        valid_from: Omittable<Option<StartTime>>,
        valid_until: Omittable<Option<EndTime>> => "{}, after `valid_from`",
        name: ReadOnly<Ignored>,
        counts: ReadOnly<Ignored>,
    }

    /// Access codes. Case, spaces and hyphens do not matter.
    pub struct CodeListBody as "CodeList" {
        codes: List<AccessCode, 1, CODES_PER_COMMAND> => "{} codes, as strings",
    }

    /// The access code to check.
    pub struct CodeCheckBody as "CodeCheckRequest" {
        access_code: AccessCode,
    }
}

pub struct BeaconSignature;
pub struct MailDomain;

texts! {
    BeaconSignature => [u8; 48] {
        string().pattern(Some("^[0-9a-fA-F]{96}$")),
        "the beacon's signature of the draw's round, as 96 hexadecimal digits",
        |text| hex::decode(text).ok()?.try_into().ok(),
    }
    MailDomain => String { string(), "a mail domain, like example.org", parse_domain }
}

/// Accepts `@Example.org` too. A name without a dot would exclude a whole top-level domain.
fn parse_domain(text: &str) -> Option<String> {
    let domain = text.trim().trim_start_matches('@').trim_end_matches('.').to_ascii_lowercase();
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_valid =
        domain.len() <= DOMAIN_BYTES_MAX && domain.contains('.') && domain.split('.').all(is_label);
    is_valid.then_some(domain)
}
