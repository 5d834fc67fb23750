//! Sends the API requests that import products from a file. Each request is conditional or has an idempotency
//! key, so a retry cannot apply twice.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use api_model::{AdjustmentJson, DrawJson, draw_phase_conflict};
use catalog::{ImportAction, PlannedProduct};
use engine::access::DrawPhase;
use futures_util::{StreamExt, stream};
use indicatif::{ProgressBar, ProgressFinish};
use serde::Serialize;
use serde_json::Value;

use crate::admin_client::product::edit::warn_about_schedule;
use crate::admin_client::{ApiClient, ApiRequest, Error, product_path};
use crate::output;

/// Maximum requests in flight. It is high enough that the server can sync several writes to disk at once, and
/// well below the server's default limit on connections per IP address.
pub(super) const CONCURRENT_REQUESTS_MAX: usize = 32;

/// What an import did.
#[derive(Default, Serialize)]
pub(super) struct ImportOutcome {
    pub(super) created: usize,
    pub(super) updated: usize,
    pub(super) unchanged: usize,
    pub(super) failed: Vec<RowFailure>,
    /// The products whose adjustment left a shortfall.
    pub(super) shortfalls: Vec<String>,
}

/// A valid row whose write was rejected or has an unknown outcome.
#[derive(Serialize)]
pub(super) struct RowFailure {
    pub(super) row: usize,
    pub(super) id: String,
    pub(super) message: String,
}

impl ImportOutcome {
    fn record(&mut self, planned: &PlannedProduct) {
        match planned.action {
            ImportAction::Create { .. } => self.created += 1,
            ImportAction::Update { .. } => self.updated += 1,
            ImportAction::Unchanged => self.unchanged += 1,
        }
    }

    fn record_failure(&mut self, planned: &PlannedProduct, error: &Error) {
        self.failed.push(RowFailure { row: planned.row, id: planned.id.clone(), message: error.to_string() });
    }

    fn finish(&mut self, total: usize) -> Result<(), Error> {
        self.failed.sort_by_key(|failure| failure.row);
        self.shortfalls.sort();
        match total - self.created - self.updated - self.unchanged {
            0 => Ok(()),
            remaining => Err(Error::ImportIncomplete { remaining, total }),
        }
    }
}

/// Gives `outcome` what [`run`] would, without writing.
pub(super) async fn predict(
    api: &ApiClient,
    planned_products: &[PlannedProduct],
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let changed = planned_products.iter().filter(|planned| planned.changes_draw_terms());
    let closed_draws: BTreeMap<&str, DrawPhase> =
        stream::iter(BTreeSet::from_iter(changed.map(PlannedProduct::group)))
            .map(|group| async move { Some((group, closed_draw_phase(api, group).await?)) })
            .buffer_unordered(CONCURRENT_REQUESTS_MAX)
            .filter_map(std::future::ready)
            .collect()
            .await;

    for planned in planned_products {
        match closed_draws.get(planned.group()).filter(|_| planned.changes_draw_terms()) {
            Some(&phase) => {
                let error = Error::Refused {
                    status: 409,
                    code: "conflict".to_owned(),
                    detail: draw_phase_conflict(phase),
                };
                outcome.record_failure(planned, &error);
            }
            None => outcome.record(planned),
        }
    }

    let total = planned_products.len();
    outcome.finish(total).map_err(|_| Error::ImportWouldFail { failed: outcome.failed.len(), total })
}

/// Asks the public route, because a `stock` token can read no other. Most groups have no draw, and answer with an error.
async fn closed_draw_phase(api: &ApiClient, group: &str) -> Option<DrawPhase> {
    let reply = api.call_with_backoff(ApiRequest::get(format!("/v1/groups/{group}/draw"))).await.ok()?;
    reply.json::<DrawJson>().ok()?.status.known().filter(|phase| phase.freezes_products())
}

pub(super) async fn run(
    api: &ApiClient,
    planned_products: &[PlannedProduct],
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let mut progress = ImportProgress::new("rows processed", Some(planned_products.len()));
    let is_stopped = Cell::new(false);
    let mut results = stream::iter(planned_products.iter().take_while(|_| !is_stopped.get()))
        .map(|planned| async move { (planned, import_product(api, planned).await) })
        .buffer_unordered(CONCURRENT_REQUESTS_MAX);
    while let Some((planned, result)) = results.next().await {
        progress.advance(1);
        let error = match result {
            Ok(shortfall) => {
                outcome.record(planned);
                outcome.shortfalls.extend((shortfall > 0).then(|| planned.id.clone()));
                continue;
            }
            Err(error) => error,
        };
        // Continue only after a status that concerns a single row. Any other error, such as a lost quorum or
        // a wrong token, would repeat for every remaining row.
        if !matches!(error, Error::Refused { status: 400 | 409 | 412 | 413 | 422, .. }) {
            is_stopped.set(true);
        }
        outcome.record_failure(planned, &error);
    }

    if !is_stopped.get() {
        warn_about_schedules(api, planned_products).await;
    }

    outcome.finish(planned_products.len())
}

async fn warn_about_schedules(api: &ApiClient, planned_products: &[PlannedProduct]) {
    let mut rescheduled_by_group = BTreeMap::new();
    for PlannedProduct { id, action, .. } in planned_products {
        if let ImportAction::Update { patch: Some(patch), .. } = action
            && patch.get("opens_at").is_some()
        {
            rescheduled_by_group.entry(id.split('.').next()).or_insert(id.as_str());
        }
    }
    let warn = |id| warn_about_schedule(api, id);
    stream::iter(rescheduled_by_group.into_values()).for_each_concurrent(CONCURRENT_REQUESTS_MAX, warn).await;
}

/// Returns the shortfall that the row's adjustment leaves, or 0 if it has none.
async fn import_product(api: &ApiClient, planned: &PlannedProduct) -> Result<u64, Error> {
    let path = product_path(&planned.id, "");
    match &planned.action {
        ImportAction::Unchanged => {}
        ImportAction::Create { product } => {
            let request = ApiRequest::put(&path, product).header("If-None-Match", "*");
            write_conditionally(api, request, &path, product).await?;
        }
        ImportAction::Update { revision, patch, adjustment, .. } => {
            if let Some(patch) = patch {
                let request = ApiRequest::patch(&path, patch).header("If-Match", format!("\"{revision}\""));
                write_conditionally(api, request, &path, patch).await?;
            }
            if let Some(adjustment) = adjustment {
                let request = ApiRequest::post(product_path(&planned.id, "/stock-adjustments"), adjustment);
                return Ok(api.call_with_backoff(request).await?.json::<AdjustmentJson>()?.stock.shortfall);
            }
        }
    }
    Ok(0)
}

/// Sends a conditional write. If a write succeeds but its response is lost, the retry gets a 412. A 412
/// therefore counts as success if the product already matches `expected_fields`.
async fn write_conditionally(
    api: &ApiClient,
    request: ApiRequest,
    path: &str,
    expected_fields: &Value,
) -> Result<(), Error> {
    match api.call_with_backoff(request).await {
        Err(conflict @ Error::Refused { status: 412, .. }) => {
            let current = api.call_with_backoff(ApiRequest::get(path)).await?.body;
            if catalog::product::diff(&current, expected_fields).is_empty() { Ok(()) } else { Err(conflict) }
        }
        result => result.map(drop),
    }
}

/// Shows progress on stderr: as a bar on a terminal, and otherwise as a line every two seconds.
pub(super) struct ImportProgress {
    bar: ProgressBar,
    label: &'static str,
    printed_at: Instant,
}

impl ImportProgress {
    pub(super) fn new(label: &'static str, total: Option<usize>) -> ImportProgress {
        let bar = total.map_or_else(ProgressBar::new_spinner, |total| ProgressBar::new(total as u64));
        ImportProgress { bar: bar.with_finish(ProgressFinish::AndClear), label, printed_at: Instant::now() }
    }

    pub(super) fn advance(&mut self, count: usize) {
        self.bar.inc(count as u64);
        let total = self.bar.length().map(|total| format!(" of {total}")).unwrap_or_default();
        let line = format!("{}{total} {}", self.bar.position(), self.label);
        if !self.bar.is_hidden() {
            self.bar.set_message(line);
        } else if self.printed_at.elapsed() >= Duration::from_secs(2) {
            output::print_note(line);
            self.printed_at = Instant::now();
        }
    }
}
