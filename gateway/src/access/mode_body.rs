//! Converts the bodies of the operator routes that set a product group's access mode, and that admit or exclude
//! buyers. The access mode decides how buyers get units: `open`, `queue` or `draw`.

use api_model::ApiEnum;
use api_model::request::{AccessModeBody, Body, ExclusionBody, PUBLIC_DRAW_DELAY_SECONDS_MIN, Valid};
use engine::access::{AccessMode, AccessModeKind, DrawSettings, DrawSettingsExtension, QueueSettings};
use engine::{BuyerId, DurationMillis};

use crate::backend_api::AccessBackend;
use crate::http::identity::{Authenticator, NamedBuyer};
use crate::http::problem::Problem;

/// Returns the mode and the `force` flag, which allows the change to discard waiting buyers. A null `opens_at` becomes
/// the Unix epoch.
pub(crate) fn to_mode(
    body: AccessModeBody,
    access_backend: &dyn AccessBackend,
) -> Result<(AccessMode, bool), Problem> {
    // A setting of another mode is named first, because correcting its value would not help.
    let kind = body.mode.known().ok_or_else(|| AccessModeBody::invalid_field("mode"))?;
    if let Some((name, _)) =
        body.to_json().iter().find(|(name, value)| !value.is_null() && !applies_to(name, kind))
    {
        return Err(Problem::invalid_request(format!(
            "`{name}` does not apply to the mode \"{}\"; remove it, or change `mode`",
            kind.api_name()
        )));
    }

    let body = body.check()?;
    let opens_at = body.opens_at.map(Option::unwrap_or_default);
    let mode = match body.mode {
        AccessModeKind::Open => AccessMode::Open,
        AccessModeKind::Queue => AccessMode::Queue(QueueSettings {
            max_active: body.max_active.ok_or_else(|| AccessModeBody::invalid_field("max_active"))?,
            admit_per_minute: body.admit_per_minute,
            admission_duration: body.admission_seconds,
            opens_at,
            max_waiting: body.max_waiting,
            paused: body.paused,
            message: body.message,
        }),
        AccessModeKind::Draw => {
            let closes_at = body.closes_at.filter(|_| opens_at < body.closes_at);
            let closes_at = closes_at.ok_or_else(|| AccessModeBody::invalid_field("closes_at"))?;

            let delay = body.draw_delay_seconds;
            let is_short = delay < DurationMillis::from_secs(PUBLIC_DRAW_DELAY_SECONDS_MIN);
            AccessModeBody::check_field(
                "draw_delay_seconds",
                !(is_short && access_backend.uses_default_beacon()),
            )?;

            AccessMode::Draw(DrawSettings {
                opens_at,
                closes_at,
                beacon_round: access_backend.next_beacon_round(closes_at.after(delay)),
                extension: DrawSettingsExtension { one_entry_per_mailbox: body.one_entry_per_mailbox },
                offer_duration: body.offer_seconds,
                message: body.message,
            })
        }
    };
    Ok((mode, body.force))
}

/// Returns whether `mode` has the setting `field`. Any other would be ignored, so it is refused.
fn applies_to(field: &str, mode: AccessModeKind) -> bool {
    match field {
        "mode" | "force" => true,
        "opens_at" | "message" => mode != AccessModeKind::Open,
        "closes_at" | "draw_delay_seconds" | "offer_seconds" | "one_entry_per_mailbox" => {
            mode == AccessModeKind::Draw
        }
        _ => mode == AccessModeKind::Queue,
    }
}

/// Parses the field `buyer_ids`.
pub(super) fn name_buyers(ids: &[String], authenticator: &Authenticator) -> Result<Vec<NamedBuyer>, Problem> {
    let has_only_addresses = authenticator.has_email_ids();
    let parse = |(index, id): (usize, &String)| {
        let invalid = |expected| Problem::invalid_field(&format!("buyer_ids[{index}]"), expected);
        match authenticator.named_buyer(id) {
            Some(buyer) if has_only_addresses && id.contains('@') && buyer.id.email_address().is_none() => {
                Err(invalid("a whole email address, like ann@example.org"))
            }
            buyer => buyer.ok_or_else(|| invalid(BuyerId::EXPECTED)),
        }
    };
    ids.iter().enumerate().map(parse).collect()
}

/// Refuses addresses that are no buyer's id, because a command for them would succeed without any effect.
pub(super) fn refuse_addresses(
    ids: &[String],
    force: bool,
    authenticator: &Authenticator,
) -> Result<(), Problem> {
    let address = ids.iter().position(|id| id.contains('@'));
    match address.filter(|_| authenticator.has_provider_ids() && !force) {
        Some(index) => Err(Problem::invalid_request(format!(
            "`buyer_ids[{index}]` looks like an email address, but buyers are known by the identity provider's `sub`; \
             list those ids, set `auth.jwt.buyer_id` = \"email\", or use `force` (--force) if the ids are addresses"
        ))),
        None => Ok(()),
    }
}

/// Whom an operator has named in an exclusion.
pub(super) struct Exclusion {
    pub(super) buyers: Vec<NamedBuyer>,
    /// The other ids that an entrant with one of the addresses could have: the bare address, or that of a sign-in.
    pub(super) other_spellings: Vec<BuyerId>,
    pub(super) domains: Vec<String>,
}

impl Exclusion {
    pub(super) fn new(
        body: Valid<ExclusionBody>,
        authenticator: &Authenticator,
    ) -> Result<Exclusion, Problem> {
        let ids = body.buyer_ids.unwrap_or_default();
        let domains = body.domains.unwrap_or_default();
        ExclusionBody::check_field("buyer_ids", !ids.is_empty() || !domains.is_empty())?;

        refuse_addresses(&ids, body.force, authenticator)?;

        let addresses = ids.iter().filter(|id| id.contains('@') && !id.starts_with(BuyerId::EMAIL_PREFIX));
        let other_spellings = addresses.flat_map(|address| {
            let signed_in = authenticator.named_buyer(&format!("{}{address}", BuyerId::EMAIL_PREFIX));
            address.parse().ok().into_iter().chain(signed_in.map(|buyer| buyer.id))
        });

        Ok(Exclusion {
            buyers: name_buyers(&ids, authenticator)?,
            other_spellings: other_spellings.collect(),
            domains,
        })
    }
}
