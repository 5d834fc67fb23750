//! Keeps sheets working that were written for versions up to 0.3.0.
//!
//! Those versions did not look for a location's columns, a row's parent or its page position. A sheet that has any
//! of these is also planned without them. If that plan is valid, a script may rely on it.

use std::collections::{HashMap, HashSet};

use crate::columns::column_map::Reading;
use crate::plan::import_plan::{ImportAction, ImportPlan};
use crate::plan::planner::{ClusterState, plan_sheet};
use crate::report::ImportReport;
use crate::rows::product_rows::ParsedSheet;
use crate::values::cell::Sheet;
use crate::values::message::{self, Message};

/// A plan names one invalid cell of a row. This covers a location's four columns, the parent and the position.
const DROPPED_CELLS_MAX: usize = 6;

/// Uses `earlier` where `plan` would refuse the sheet, or change products although the sheet has not changed.
pub(crate) fn reconcile(
    mut plan: ImportPlan,
    (earlier, mut sheet): (ParsedSheet, Sheet),
    cluster: ClusterState<'_>,
) -> ImportPlan {
    let options = earlier.options.clone();
    let now = earlier.now;
    let earlier = plan_sheet(earlier, cluster);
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

    if options.skips_invalid && !plan.products.is_empty() {
        return plan;
    }

    // A row keeps its valid cells if it can: a count of -2 must not bring back the common price.
    for _ in 0..DROPPED_CELLS_MAX {
        if !drop_invalid_cells(&mut sheet, &mut plan.report, &earlier.report) {
            break;
        }
        let read = ParsedSheet::read(&sheet, options.clone(), Reading::Current, ImportReport::default(), now);
        let Ok(parsed) = read else { break };
        replace_invalid_rows(&mut plan, plan_sheet(parsed, cluster));
    }

    for error in plan.report.invalid.clone() {
        let column = error.column.unwrap_or_default();
        let cause = format!(
            "imported without its location's columns, its parent and its page position, because {column:?} would be invalid"
        );
        plan.report.warn(error.row, message::READ_STRICTLY.after(cause));
    }
    replace_invalid_rows(&mut plan, earlier);
    plan
}

/// Removes the invalid cells that the earlier reading ignores, with a warning. Returns whether there were any.
fn drop_invalid_cells(sheet: &mut Sheet, report: &mut ImportReport, earlier: &ImportReport) -> bool {
    // An error names its field, or the field's main column, even if the cell is a location's.
    let mut headers = HashMap::<_, Vec<_>>::new();
    for (column, _) in report.columns.iter().zip(&earlier.columns).filter(|(_, old)| old.field.is_none()) {
        let Some(field) = &column.field else { continue };
        let Some(header) = sheet.header.cells.iter().find(|it| *it.text == column.header) else { continue };
        // A recount is read in place of the stock, whose column it follows.
        let field = if field == "on_hand_new" { "stock" } else { field };
        headers.entry(report.headers.get(field).map_or(field, String::as_str)).or_default().push(header);
    }
    let errors = report.invalid.iter();
    let invalid: HashMap<_, _> = errors
        .filter_map(|error| Some((error.row, headers.get(error.column.as_deref()?)?.clone())))
        .collect();

    let mut has_dropped = false;
    for row in &mut sheet.rows {
        if let Some(headers) = invalid.get(&row.number)
            && let Some(header) = headers.iter().rfind(|it| row.cell(it.column).is_some())
        {
            row.cells.retain(|cell| cell.column != header.column);
            let cause = format!("imported without its invalid {:?}", header.text);
            report.warn(row.number, message::READ_STRICTLY.after(cause));
            has_dropped = true;
        }
    }
    has_dropped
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

/// Gives the invalid rows of `plan` their results in `other`.
fn replace_invalid_rows(plan: &mut ImportPlan, other: ImportPlan) {
    let rows: HashSet<usize> = plan.report.invalid.iter().map(|error| error.row).collect();
    plan.report.invalid = other.report.invalid;
    plan.report.invalid.retain(|error| rows.contains(&error.row));

    for (warning, warned_rows) in other.report.warnings {
        let added = Vec::from_iter(warned_rows.into_iter().filter(|row| rows.contains(row)));
        if !added.is_empty() {
            let all = plan.report.warnings.entry(warning).or_default();
            all.extend(added);
            all.sort_unstable();
            all.dedup();
        }
    }

    plan.products.extend(other.products.into_iter().filter(|product| rows.contains(&product.row)));
    plan.products.sort_by_key(|product| product.row);
}
