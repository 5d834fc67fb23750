//! Error responses for the refusals of queues, waitlists and draws.

use api_model::ApiEnum;
use api_model::request::{AccessModeBody, Body, ProductBody};
use engine::access::{AccessConflict, AccessField, AccessModeKind, DrawPhase};
use engine::limits::{ACCESS_ENTRIES_MAX, ADMIT_BUYERS_MAX, EXCLUDED_DOMAINS_MAX};

use crate::http::problem::code::ErrorCode;
use crate::http::problem::response::{Problem, ProblemExtension};

pub(super) fn not_admitted_problem(mode: AccessModeKind) -> Problem {
    let detail = match mode {
        AccessModeKind::Draw => {
            "this product is sold by a draw, and a winner cannot get more units; enter with \
             POST /v1/groups/{group}/draw/entries, or after the \
             draw join the waitlist with POST /v1/products/{id}/waitlist"
        }
        AccessModeKind::Queue | AccessModeKind::Open => {
            "this product is sold through a queue, and the buyer is not admitted; get or read the buyer's \
             place with POST /v1/groups/{group}/queue, and retry when its `status` is `admitted` or, to join a \
             waitlist, when its `state` is `sold_out`"
        }
    };
    Problem::new(ErrorCode::NotAdmitted, detail).with_extension(ProblemExtension::AccessMode(mode.api_name()))
}

pub(super) fn list_full_problem(limit: u32) -> Problem {
    let detail = format!(
        "the queue, waitlist or draw, or its shard, has reached the limit of {limit} entries; retry after \
         other buyers have left it"
    );
    Problem::new(ErrorCode::QueueFull, detail).with_extension(ProblemExtension::EntryLimit(limit))
}

pub(super) fn conflict_problem(conflict: AccessConflict) -> Problem {
    let detail = match conflict {
        AccessConflict::Mode(mode) => return wrong_mode_problem(mode),
        AccessConflict::BuyersWaiting(count) => {
            let detail = format!(
                "this change would discard the places and entries of waiting or admitted buyers ({count}); to edit \
                 the current queue or draw, repeat its `opens_at`, `closes_at` and `draw_delay_seconds`, or \
                 move a draw's `closes_at` later before its entries close; to replace it, \
                 wait until the buyers are served, or send `\"force\": true`"
            );
            return Problem::new(ErrorCode::BuyersWaiting, detail)
                .with_extension(ProblemExtension::WaitingBuyers(count));
        }
        AccessConflict::DrawPhase(phase) => return wrong_phase_problem(phase),
        AccessConflict::MailboxEntered => {
            let detail = "this draw takes one entry per mailbox; use the address that has already entered";
            return entrant_problem("mailbox_entered", detail);
        }
        AccessConflict::Excluded => {
            let detail =
                "the seller has excluded this buyer, mailbox or domain from the draw; contact the seller";
            return entrant_problem("excluded", detail);
        }
        AccessConflict::WaitlistDisabled => {
            "this product has no waitlist; an operator can enable it by setting the product's `waitlist` to true"
        }
        AccessConflict::UnitsAvailable => {
            "the requested units are available now, so there is nothing to wait for; reserve them with POST \
             /v1/products/{id}/reservations, after admission if the group has a queue"
        }
        AccessConflict::EntryExists => {
            "the buyer already has an entry for another product or quantity, and only a waiting waitlist entry's \
             quantity can be lowered; remove it with DELETE on this path, then retry"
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
    Problem::new(ErrorCode::Conflict, detail)
}

fn entrant_problem(reason: &str, detail: &'static str) -> Problem {
    let reason = ProblemExtension::Reason(Box::new((reason.to_owned(), Vec::new())));
    Problem::new(ErrorCode::Conflict, detail).with_extension(reason)
}

fn wrong_mode_problem(mode: AccessModeKind) -> Problem {
    let remedy = match mode {
        AccessModeKind::Open => "buyers can reserve directly",
        AccessModeKind::Queue => "buyers join with POST /v1/groups/{group}/queue",
        AccessModeKind::Draw => "buyers enter with POST /v1/groups/{group}/draw/entries",
    };
    let mode = mode.api_name();
    let detail = format!(
        "this operation is not allowed while the group's mode is `{mode}`; {remedy}, and an operator can \
         change the mode with PUT /v1/groups/{{group}}/access"
    );
    Problem::new(ErrorCode::Conflict, detail).with_extension(ProblemExtension::AccessMode(mode))
}

fn wrong_phase_problem(phase: DrawPhase) -> Problem {
    let status = phase.api_name();
    let detail = api_model::draw_phase_conflict(phase);
    Problem::new(ErrorCode::Conflict, detail).with_extension(ProblemExtension::CurrentStatus(status))
}

pub(super) fn invalid_field_problem(field: AccessField) -> Problem {
    let expected_count = format!("an integer from 1 to {ACCESS_ENTRIES_MAX}");
    match field {
        AccessField::MaxActive => Problem::invalid_field("max_active", &expected_count),
        AccessField::MaxWaiting => Problem::invalid_field("max_waiting", &expected_count),
        AccessField::AdmitPerMinute => {
            Problem::invalid_field("admit_per_minute", "an integer of at least 1, or null")
        }
        AccessField::AdmissionSeconds => AccessModeBody::invalid_field("admission_seconds").into(),
        AccessField::DrawClosesAt => {
            Problem::invalid_field("closes_at", "in the future and after `opens_at`")
        }
        AccessField::OfferSeconds => ProductBody::invalid_field("offer_seconds").into(),
        AccessField::Gate => Problem::invalid_request(format!(
            "the shard of this name has {} gates; delete one, or choose another name",
            engine::types::gate::GATES_PER_SHARD
        )),
        AccessField::Buyers => Problem::invalid_field(
            "buyer_ids",
            &format!("a list of 1 to {ADMIT_BUYERS_MAX} buyer ids, without the placeholder `[erased]`"),
        ),
        AccessField::Domains => Problem::invalid_field(
            "domains",
            &format!("at most {EXCLUDED_DOMAINS_MAX} domains, with those that the draw has already excluded"),
        ),
        AccessField::AdmissionExpiresAt => Problem::invalid_field("expires_at", "in the future, or null"),
    }
}
