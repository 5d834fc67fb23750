//! Keeps sheets working that were written for versions up to 0.3.0.
//!
//! Those versions did not look for a location's columns, a row's parent or its page position. A sheet that has any
//! of these is also planned without them. If that plan is valid, a script may rely on it.

use std::collections::HashSet;
use std::mem;

use crate::{ImportAction, ImportPlan, Message, message};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Reading {
    #[default]
    Current,
    /// Locations, parents and positions are read only if an option names them.
    Earlier,
}

/// Uses `earlier` where `plan` would refuse the sheet, or change products although the sheet has not changed.
pub(crate) fn reconcile(mut plan: ImportPlan, earlier: ImportPlan, skips_invalid: bool) -> ImportPlan {
    if !earlier.report.invalid.is_empty() {
        return plan;
    }

    // A parent row that matches a live product shows that an earlier version imported this very sheet. A location
    // leaves no such trace: its price may have been edited since the last import.
    let has_parents = plan.report.warnings.keys().any(is_about_parent);
    let mut columns = plan.report.columns.iter().zip(&earlier.report.columns);
    let only_parents_differ =
        columns.all(|(new, old)| new.field == old.field || new.field.as_deref() == Some("parent"));
    if has_parents && only_parents_differ && changes_nothing(&earlier) && !changes_nothing(&plan) {
        return keep_variants(plan, earlier);
    }

    if !skips_invalid || plan.products.is_empty() {
        replace_invalid_rows(&mut plan, earlier);
    }
    plan
}

fn is_about_parent(warning: &Message) -> bool {
    warning.code() == Some("parent_row")
}

fn changes_nothing(plan: &ImportPlan) -> bool {
    plan.report.invalid.is_empty()
        && plan.products.iter().all(|it| matches!(it.action, ImportAction::Unchanged))
}

fn keep_variants(plan: ImportPlan, mut earlier: ImportPlan) -> ImportPlan {
    let warnings = plan.report.warnings.into_iter().filter(|(warning, _)| is_about_parent(warning));
    for row in warnings.flat_map(|(_, rows)| rows) {
        let cause = "this parent was imported as a product, so its variants inherit nothing while the file is unchanged";
        earlier.report.warn(row, message::LIVE_PARENT.after(cause));
    }
    earlier
}

fn replace_invalid_rows(plan: &mut ImportPlan, earlier: ImportPlan) {
    let mut rows = HashSet::new();
    for error in mem::take(&mut plan.report.invalid) {
        let column = error.column.unwrap_or_default();
        let cause = format!(
            "imported without its location's columns, its parent and its page position, because {column:?} would be invalid"
        );
        plan.report.warn(error.row, message::READ_STRICTLY.after(cause));
        rows.insert(error.row);
    }

    for (warning, warned_rows) in earlier.report.warnings {
        let added = Vec::from_iter(warned_rows.into_iter().filter(|row| rows.contains(row)));
        if !added.is_empty() {
            let all = plan.report.warnings.entry(warning).or_default();
            all.extend(added);
            all.sort_unstable();
            all.dedup();
        }
    }

    plan.products.extend(earlier.products.into_iter().filter(|product| rows.contains(&product.row)));
    plan.products.sort_by_key(|product| product.row);
}
