//! Error responses for the refusals of queues, waitlists and draws (lotteries).

use engine::access::{AccessConflict, AccessField, DrawPhase, ModeKind};
use engine::limits::{ADMIT_BUYERS_MAX, LIST_ENTRIES_MAX};

use super::code::Code;
use super::response::{Problem, ProblemExtension};
use crate::api_enum::ApiEnum;

pub(super) fn not_admitted(mode: ModeKind) -> Problem {
    let detail = match mode {
        ModeKind::Draw => {
            "this product is sold by a draw, and a winner cannot get more units; enter with \
             POST /v1/groups/{group}/draw/entries, or after the \
             draw join the waitlist with POST /v1/products/{id}/waitlist"
        }
        ModeKind::Queue | ModeKind::Open => {
            "this product is sold through a queue, and the buyer is not admitted; get or read the buyer's \
             place with POST /v1/groups/{group}/queue, and retry when its `status` is `admitted` or, to join a \
             waitlist, when its `state` is `sold_out`"
        }
    };
    Problem::new(Code::NotAdmitted, detail).with_extension(ProblemExtension::Mode(mode.api_name()))
}

pub(super) fn list_full(limit: u32) -> Problem {
    let detail = format!(
        "the queue, waitlist or draw, or its shard, has reached the limit of {limit} entries; retry after \
         other buyers have left it"
    );
    Problem::new(Code::QueueFull, detail).with_extension(ProblemExtension::Limit(limit))
}

pub(super) fn conflict(conflict: AccessConflict) -> Problem {
    let detail = match conflict {
        AccessConflict::Mode(mode) => return wrong_mode(mode),
        AccessConflict::BuyersWaiting(count) => {
            let detail = format!(
                "this change would discard the places and entries of waiting or admitted buyers ({count}); to edit \
                 the current queue or draw, repeat its `opens_at`, `closes_at` and `draw_delay_seconds`; to \
                 replace it, wait until the buyers are served, or send `\"force\": true`"
            );
            return Problem::new(Code::BuyersWaiting, detail)
                .with_extension(ProblemExtension::Waiting(count));
        }
        AccessConflict::DrawPhase(phase) => return wrong_phase(phase),
        AccessConflict::WaitlistDisabled => {
            "this product has no waitlist; an operator can enable it by setting the product's `waitlist` to true"
        }
        AccessConflict::UnitsAvailable => {
            "the requested units are available now, so there is nothing to wait for; reserve them with POST \
             /v1/products/{id}/reservations, after admission if the group has a queue"
        }
        AccessConflict::EntryExists => {
            "the buyer already has an entry for another product or quantity; remove it with DELETE on this \
             path, then retry"
        }
        AccessConflict::Stale => {
            "the group's queue or draw was replaced during the request; retrieve it and retry"
        }
        AccessConflict::Lanes => {
            "a group cannot have both a queue or draw and a product with `lanes` above 1, because those control \
             the units of one shard; archive the group's products that have lanes, or create the new product or \
             queue in another group (the part of a product's id before the first dot)"
        }
    };
    Problem::new(Code::Conflict, detail)
}

fn wrong_mode(mode: ModeKind) -> Problem {
    let remedy = match mode {
        ModeKind::Open => "buyers can reserve directly",
        ModeKind::Queue => "buyers join with POST /v1/groups/{group}/queue",
        ModeKind::Draw => "buyers enter with POST /v1/groups/{group}/draw/entries",
    };
    let mode = mode.api_name();
    let detail = format!(
        "this operation is not allowed while the group's mode is `{mode}`; {remedy}, and an operator can \
         change the mode with PUT /v1/groups/{{group}}/access"
    );
    Problem::new(Code::Conflict, detail).with_extension(ProblemExtension::Mode(mode))
}

fn wrong_phase(phase: DrawPhase) -> Problem {
    let rule = match phase {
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
    let detail = format!("this operation is not allowed while the group's draw is `{status}`: {rule}");
    Problem::new(Code::Conflict, detail).with_extension(ProblemExtension::CurrentStatus(status))
}

pub(super) fn invalid(field: AccessField) -> Problem {
    let count = format!("an integer from 1 to {LIST_ENTRIES_MAX}");
    match field {
        AccessField::MaxActive => Problem::invalid_field("max_active", &count),
        AccessField::MaxWaiting => Problem::invalid_field("max_waiting", &count),
        AccessField::AdmitPerMinute => {
            Problem::invalid_field("admit_per_minute", "an integer of at least 1, or null")
        }
        AccessField::AdmissionSeconds => {
            Problem::invalid_field("admission_seconds", "an integer from 1 to 86400")
        }
        AccessField::DrawClosesAt => {
            Problem::invalid_field("closes_at", "in the future and after `opens_at`")
        }
        AccessField::OfferSeconds => Problem::invalid_field(
            "offer_seconds",
            "an integer from 1 to 86400, or to 1209600 if `payment` is \"external\"",
        ),
        AccessField::Buyers => Problem::invalid_field(
            "buyer_ids",
            &format!("a list of 1 to {ADMIT_BUYERS_MAX} buyer ids, without the placeholder `[erased]`"),
        ),
        AccessField::AdmissionExpiresAt => Problem::invalid_field("expires_at", "in the future, or null"),
    }
}
