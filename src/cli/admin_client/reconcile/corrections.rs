//! Writes the commands that take the units of payments without an order off sale.

use std::collections::{BTreeMap, BTreeSet};

use api_model::{ProductJson, QuotaJson, QuotaListJson};
use engine::{ProductId, ProductStatus};
use payment::reconcile::ReconciliationReport;

use super::order_source::get_optional;
use crate::admin_client::url_path::product_path;
use crate::admin_client::{ApiClient, Error};

const THEN: &str = "then run `reconcile` again before any of its commands";

#[derive(Default)]
pub(super) struct Corrections {
    /// To run in order. Those that can lack units come last, after their products are paused, so that nothing is
    /// oversold if the operator must stop at one.
    pub(super) commands: Vec<String>,
    /// What the operator must do before the commands.
    pub(super) notes: Vec<String>,
}

/// A quota counts orders and not stock, so adjusting a product would leave the quota's room to its other products.
pub(super) async fn plan(api: &ApiClient, report: &ReconciliationReport) -> Result<Corrections, Error> {
    let read_product = async |id: &str| get_optional::<ProductJson>(api, product_path(id, "")).await;
    let mut commands = Vec::new();
    let mut notes = Vec::new();
    // The backup's holds or orders have units of these products that were sold later.
    let mut blocked_products = BTreeSet::new();
    let mut blocked_commands = Vec::new();
    let mut units_by_group = BTreeMap::<String, BTreeMap<&str, u64>>::new();

    for (id, payments) in report.without_order_by_product.iter().filter(|(_, it)| it.units > 0) {
        // Anyone with access to the provider's dashboard can edit the id, and it goes to a shell.
        let Ok(valid_id) = ProductId::new(id) else { continue };
        let Some(product) = read_product(id).await? else {
            notes.push(format!(
                "product {id} is not in the backup; create it and add it to its quotas, {THEN}"
            ));
            continue;
        };
        let units = payments.units;
        units_by_group.entry(valid_id.group().to_owned()).or_default().insert(id, units);
        if product.status == ProductStatus::Archived {
            continue;
        }

        let stock = product.current_stock;
        let adjustment = command(
            "product adjust",
            &[id],
            &format!("--delta -{units} --reason \"sold before the restore\""),
        );
        if stock.available >= units {
            commands.push(adjustment);
        } else {
            blocked_commands.push(adjustment);
            blocked_products.insert(id.clone());
        }
        let unsold = (stock.available + stock.held).saturating_sub(stock.shortfall);
        notes.extend(shortfall_note(&format!("product {id}"), unsold, units));
    }

    for (group, units_by_product) in units_by_group {
        let quotas = get_optional::<QuotaListJson>(api, format!("/v1/groups/{group}/quotas")).await?;
        for QuotaJson { name, capacity, products, usage } in quotas.into_iter().flat_map(|quotas| quotas.data)
        {
            let units: u64 = products.iter().filter_map(|id| units_by_product.get(&**id)).sum();
            let reduction = command(
                "quota set",
                &[&group, &name],
                &format!("--capacity {}", capacity.saturating_sub(units)),
            );
            if usage.available < units {
                blocked_commands.push(reduction);
                blocked_products.extend(products);
            } else if units > 0 {
                commands.push(reduction);
            }
            notes.extend(shortfall_note(
                &format!("quota {name} of {group}"),
                usage.available + usage.held,
                units,
            ));
        }
    }

    for id in &blocked_products {
        let Some(product) = read_product(id).await?.filter(|it| it.status != ProductStatus::Archived) else {
            continue;
        };
        commands.push(command("product pause", &[id], "--cancel-holds"));
        if !matches!(product.status.known(), Some(ProductStatus::Paused | ProductStatus::Draft)) {
            blocked_commands.push(command("product resume", &[id], ""));
        }
    }
    commands.append(&mut blocked_commands);
    Ok(Corrections { commands, notes })
}

fn shortfall_note(subject: &str, unsold: u64, units: u64) -> Option<String> {
    (unsold < units).then(|| {
        format!(
            "{subject} has {unsold} unsold units, but payments without an order took {units}; unless you have \
             already subtracted them, repeat the returns, restocks and edits since the backup, {THEN}"
        )
    })
}

fn command(name: &str, ids: &[&str], options: &str) -> String {
    let text = if ids.iter().any(|id| id.starts_with('-')) {
        format!("flashsale {name} {options} -- {}", ids.join(" "))
    } else {
        format!("flashsale {name} {} {options}", ids.join(" "))
    };
    text.trim_end().to_owned()
}
