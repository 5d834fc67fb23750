//! Prints an import's result.

use std::collections::BTreeMap;

use api_model::PriceJson;
use catalog::product::format_price;
use catalog::{CountCoverage, ImportAction, ImportPlan, ImportReport, PlannedProduct};
use serde::{Deserialize, Serialize};

use super::execute::ImportOutcome;
use crate::output::{self, escape_for_terminal};

const LISTED_PRODUCTS_MAX: usize = 30;

/// The result of an import. In a dry run, the counts say what the import would do.
#[derive(Serialize)]
pub(super) struct ImportSummary {
    pub(super) dry_run: bool,
    #[serde(flatten)]
    pub(super) outcome: ImportOutcome,
    #[serde(flatten)]
    pub(super) plan: ImportPlan,
}

impl ImportSummary {
    pub(super) fn print(&self) {
        let ImportOutcome { created, updated, unchanged, failed, .. } = &self.outcome;
        let mut other_counts = format!("{unchanged} unchanged, {} invalid", self.plan.report.invalid.len());
        if let Some(coverage) = &self.plan.report.coverage {
            self.print_count_report(coverage);
            other_counts += &format!(", {} unknown", coverage.unknown_rows);
        } else {
            let failures = failed.iter().map(|failure| (failure.row, format!(": {}", failure.message)));
            print_rows_by_message("failed", failures);
        }
        print_products("a shortfall remains", &self.outcome.shortfalls);

        if self.dry_run {
            for line in self.plan.products.iter().filter_map(describe_planned_product) {
                output::print_line(line);
            }
            output::print_line(format_args!(
                "dry run: {created} to create, {updated} to update, {other_counts}"
            ));
        } else {
            output::print_line(format_args!("{created} created, {updated} updated, {other_counts}"));
        }
    }

    /// Starts with the products that may have the wrong stock.
    fn print_count_report(&self, coverage: &CountCoverage) {
        let failures = self.outcome.failed.iter().map(|it| (it.row, format!(": {}: {}", it.id, it.message)));
        print_rows_by_message("failed", failures);
        print_invalid_rows(&self.plan.report);

        print_products("not in the file, so the stock is unchanged", &coverage.missing_products);
        print_layout_and_warnings(&self.plan.report);
    }
}

fn print_products(warning: &str, ids: &[String]) {
    if ids.is_empty() {
        return;
    }
    let listed = ids[..ids.len().min(LISTED_PRODUCTS_MAX)].join(", ");
    let rest = match ids.len().saturating_sub(LISTED_PRODUCTS_MAX) {
        0 => String::new(),
        count => format!(" and {count} more, which --json lists"),
    };
    output::print_note(format_args!("warning: {warning}: {listed}{rest}"));
}

fn describe_planned_product(PlannedProduct { id, action, .. }: &PlannedProduct) -> Option<String> {
    match action {
        ImportAction::Unchanged => None,
        ImportAction::Create { product } => {
            let price = format_price(&PriceJson::deserialize(&product["price"]).ok()?);
            let details = ["sku", "stock", "opens_at", "closes_at", "paused", "draft"].iter();
            let details: String = details
                .filter_map(|field| {
                    Some(format!(", {field} {}", product.get(field).filter(|it| !it.is_null())?))
                })
                .collect();
            Some(format!("create {id}: {}, {price}{details}", product["name"]))
        }
        ImportAction::Update { changes, .. } => Some(format!(
            "update {id}: {}",
            changes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        )),
    }
}

pub(super) fn print_parse_report(report: &ImportReport) {
    print_layout_and_warnings(report);
    print_invalid_rows(report);
}

fn print_layout_and_warnings(report: &ImportReport) {
    output::print_note(format_args!("layout: {:?} ({})", report.layout, report.encoding.unwrap_or("XLSX")));
    if !report.ignored_columns.is_empty() {
        output::print_note(format_args!(
            "ignored columns: {}",
            escape_for_terminal(&report.ignored_columns.join(", "))
        ));
    }

    for (message, rows) in &report.warnings {
        output::print_note(format_args!(
            "warning: {}: {}",
            format_rows(rows, 5),
            escape_for_terminal(&message.to_string())
        ));
    }
}

fn print_invalid_rows(report: &ImportReport) {
    let issues = report.invalid.iter().map(|issue| {
        let column = issue.column.as_ref().map(|column| format!(", column {column:?}")).unwrap_or_default();
        (issue.row, format!("{column}: {}", issue.message))
    });
    print_rows_by_message("invalid", issues);
}

/// Prints each distinct message once, with its rows. One mistake, such as omitting `--currency`, can affect
/// every row.
fn print_rows_by_message(label: &str, messages: impl Iterator<Item = (usize, String)>) {
    let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (row, message) in messages {
        groups.entry(message).or_default().push(row);
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, rows)| rows[0]);
    for (message, rows) in groups {
        output::print_note(format_args!(
            "{label}: {}{}",
            format_rows(&rows, 30),
            escape_for_terminal(&message)
        ));
    }
}

fn format_rows(rows: &[usize], limit: usize) -> String {
    let numbers = rows.iter().take(limit).map(usize::to_string).collect::<Vec<_>>().join(", ");
    match rows.len() {
        1 => format!("row {numbers}"),
        count if count <= limit => format!("rows {numbers}"),
        count => format!("rows {numbers} and {} more", count - limit),
    }
}
