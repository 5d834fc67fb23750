//! Warns if one customer can buy every product that an import creates. The console asks for a limit instead.

use std::collections::HashSet;

use api_model::{ProductJson, SaleJson};
use catalog::{ImportAction, ImportPlan, PlannedProduct};
use engine::ProductStatus;
use futures_util::{StreamExt, stream};
use serde_json::Value;

use super::execute::CONCURRENT_REQUESTS_MAX;
use crate::admin_client::{ApiClient, ApiRequest};

pub(super) async fn warn_if_missing(api: &ApiClient, plan: &mut ImportPlan, stored: &[ProductJson]) {
    let created: Vec<(&PlannedProduct, &Value)> = plan
        .products
        .iter()
        .filter_map(|planned| match &planned.action {
            ImportAction::Create { product } => Some((planned, product)),
            _ => None,
        })
        .collect();
    let stored = Vec::from_iter(stored.iter().filter(|product| product.status != ProductStatus::Archived));

    // A sale with lanes cannot have the limit.
    let new_with_lanes =
        created.iter().filter(|(_, body)| body["lanes"].as_u64() > Some(1)).map(|(it, _)| &it.id);
    let stored_with_lanes = stored.iter().filter(|product| product.lanes > 1).map(|product| &product.id);
    let with_lanes: HashSet<_> = new_with_lanes.chain(stored_with_lanes).map(|id| group_of(id)).collect();
    let stored_with_limit = stored.iter().filter(|product| product.max_per_buyer_in_group.is_some());
    let with_limit: HashSet<_> = stored_with_limit.map(|product| group_of(&product.id)).collect();
    let mut unlimited = Vec::from_iter(created.iter().filter(|(planned, body)| {
        let group = planned.group();
        let is_limited =
            body.get("max_per_buyer_in_group").map_or(with_limit.contains(group), |it| !it.is_null());
        !is_limited && !with_lanes.contains(group)
    }));

    let stored_groups: HashSet<_> = stored.iter().map(|product| group_of(&product.id)).collect();
    let joined =
        unlimited.iter().map(|(planned, _)| planned.group()).filter(|group| stored_groups.contains(group));
    let limited = with_own_limit(api, joined.collect()).await;
    unlimited.retain(|(planned, _)| !limited.contains(planned.group()));
    let Some((first, _)) = unlimited.first() else { return };

    // The limit of a sale's only product is the sale's limit.
    if created.len() == 1 && !stored_groups.contains(first.group()) {
        return;
    }

    let units_per_buyer =
        |body: &Value| body["max_per_buyer"].as_u64().unwrap_or(1).min(body["stock"].as_u64().unwrap_or(0));
    let units: u64 = unlimited.iter().map(|(_, body)| units_per_buyer(body)).sum();
    let mut warning = format!(
        "no limit says how many units one customer may buy in all, so one can buy {units} of the new products; run \
         `flashsale group set {} --max-per-buyer UNITS`, or add a column max_per_buyer_in_group",
        first.group()
    );
    let sales: HashSet<_> = unlimited.iter().map(|(planned, _)| group_of(&planned.id)).collect();
    if sales.len() > 1 {
        warning += &format!(
            "; it counts in each of the {} sales separately, unless --group creates them as one",
            sales.len()
        );
    }

    let rows = unlimited.iter().map(|(planned, _)| planned.row).collect();
    plan.report.warnings.insert(warning.into(), rows);
}

/// Returns those of `groups` whose settings have a limit. This is for a warning, so a failure counts as no limit.
async fn with_own_limit<'a>(api: &ApiClient, groups: HashSet<&'a str>) -> HashSet<&'a str> {
    let if_limited = |group| async move {
        let reply = api.call_with_backoff(ApiRequest::get(format!("/v1/groups/{group}"))).await.ok()?;
        reply.json::<SaleJson>().ok()?.max_per_buyer.map(|_| group)
    };
    let reads = stream::iter(groups).map(if_limited).buffer_unordered(CONCURRENT_REQUESTS_MAX);
    reads.filter_map(std::future::ready).collect().await
}

fn group_of(id: &str) -> &str {
    id.split_once('.').map_or(id, |(group, _)| group)
}
