//! Converts the refusals that concern quotas, carts and access codes to HTTP error responses.

use api_model::ApiEnum;
use engine::GroupFeature;
use engine::access_code::CodeProblem;

use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

pub(super) fn code_problem(problem: CodeProblem) -> Problem {
    let detail = match problem {
        CodeProblem::Unknown => "this group has no such access code; check it for typing errors",
        CodeProblem::Revoked => "the access code was revoked",
        CodeProblem::NotYetValid => "the access code is not valid yet",
        CodeProblem::Expired => "the access code is no longer valid",
        CodeProblem::UsedUp => "the access code has no uses left; a use returns if its hold ends unpaid",
    };
    let reason = ProblemExtension::Reason(Box::new((problem.api_name().to_owned(), Vec::new())));
    Problem::new(ErrorCode::AccessCodeRefused, detail).with_extension(reason)
}

pub(super) fn lanes_conflict(feature: GroupFeature) -> Problem {
    let detail = format!(
        "a group cannot have both {} and a product with `lanes` above 1, even an archived one, because lanes put units \
         on other shards; use another group (the part of an id before the first dot)",
        name_of(feature)
    );
    Problem::new(ErrorCode::Conflict, detail)
}

pub(super) fn draw_conflict(feature: GroupFeature) -> Problem {
    let detail = format!(
        "a group cannot have both {} and a draw, because a draw gives each winner one product, by its stock alone; use \
         a queue, or another group for the draw",
        name_of(feature)
    );
    Problem::new(ErrorCode::Conflict, detail)
}

fn name_of(feature: GroupFeature) -> &'static str {
    match feature {
        GroupFeature::Quotas => "quotas",
        GroupFeature::Carts => "`carts`",
        GroupFeature::HiddenProducts => "a product with `requires_code`",
        GroupFeature::Codes => "access codes",
    }
}
