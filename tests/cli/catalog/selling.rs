//! Tests a whole sale, from importing a Shopify product export to exporting the orders.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use cluster::{Api, ApiRequest, ApiResponse};
use futures_util::{StreamExt, stream};
use serde_json::json;

use crate::cli::catalog::{CliFixture, IMPORT_COMMAND};

/// The shoe size, stock and price of each `trail-runner` variant in the imported Shopify file.
const VARIANTS: [(u32, usize, u64); 3] = [(41, 10, 12_900), (42, 20, 12_900), (43, 10, 13_450)];

#[tokio::test]
async fn imported_products_sell_out_on_one_node() {
    sell_out(1).await;
}

#[tokio::test]
async fn imported_products_sell_out_on_three_nodes_while_the_leader_is_killed() {
    sell_out(3).await;
}

/// Reserves one unit and confirms its payment. Returns the last response.
async fn buy(api: &Api, node: u64, buyer: &str, (size, _, price): (u32, usize, u64)) -> ApiResponse {
    let post = async |path: String, body| {
        let request =
            ApiRequest::post(&path).buyer(buyer).idempotency_key(path).with_admin_token().body(body);
        api.call(node, &request).await
    };
    let body =
        json!({"quantity": 1, "reference": buyer, "metadata": {"email": format!("{buyer}@shop.example")}});
    let reservation_response = post(format!("/v1/products/trail-runner.{size}/reservations"), body).await;
    if !reservation_response.is_success() {
        return reservation_response;
    }
    post(
        format!("/v1/reservations/{}/confirm", reservation_response.str_field("id")),
        json!({"payment_reference": buyer, "amount": price, "currency": "EUR"}),
    )
    .await
}

async fn sell_out(node_count: u64) {
    let mut fixture = CliFixture::start(node_count).await;
    let api = &fixture.cluster.api.clone();
    let import_command = format!(
        "{IMPORT_COMMAND} --payment external --skip-invalid --opens-at '2130-01-01 10:00' --timezone Europe/Berlin"
    );
    fixture.run_expecting(&import_command, 0, "7 created");
    assert_eq!(buy(api, 1, "early", VARIANTS[0]).await.str_field("code"), "sale_not_started");

    let soon = jiff::Timestamp::now() + Duration::from_secs(1);
    fixture.run_expecting(&format!("product schedule --group trail-runner --opens-at {soon}"), 0, "3 of 3");
    cluster::wait_until("the sale opens", Duration::from_secs(30), || async {
        fixture.run_json("product show trail-runner.41")["status"] == "open"
    })
    .await;

    let mut purchases = stream::iter((0..90).zip(VARIANTS.into_iter().cycle()))
        .map(|(n, variant)| async move {
            let buyer = format!("buyer-{n}");
            (buy(api, 1 + n / 3 % node_count, &buyer, variant).await, buyer, variant.0)
        })
        .buffer_unordered(12);
    let mut acknowledged_sku_by_buyer = BTreeMap::new();
    while let Some((response, buyer, size)) = purchases.next().await {
        if !response.is_success() {
            assert_eq!(response.str_field("code"), "sold_out", "{response:?}");
            continue;
        }
        acknowledged_sku_by_buyer.insert(buyer, format!("Trail Runner - {size}"));
        if node_count > 1 && acknowledged_sku_by_buyer.len() == 10 {
            let leader = fixture.cluster.leader_of("trail-runner.41").await;
            fixture.cluster.kill(&[leader]);
        }
    }

    // Importing again must not restock or reschedule the sale.
    fixture.run_expecting(&import_command, 0, "7 unchanged");
    let export = fixture.run_expecting("order export --group trail-runner", 0, "").stdout;
    let mut exported_sku_by_buyer = BTreeMap::new();
    for row in csv::Reader::from_reader(export.as_bytes()).deserialize() {
        let row: HashMap<String, String> = row.expect("a CSV row");
        assert_eq!(row["quantity"], "1");
        assert!(
            row.values().any(|cell| cell.contains(&format!("{}@shop.example", row["reference"]))),
            "{row:?}"
        );
        assert_eq!(exported_sku_by_buyer.insert(row["reference"].clone(), row["sku"].clone()), None);
    }
    assert_eq!(exported_sku_by_buyer, acknowledged_sku_by_buyer);
    for (size, stock, _) in VARIANTS {
        let product = fixture.run_json(&format!("product show trail-runner.{size}"));
        assert_eq!(product["status"], "sold_out");
        assert_eq!(product["current_stock"]["sold"], stock);
        assert_eq!(exported_sku_by_buyer.values().filter(|sku| product["sku"] == **sku).count(), stock);
    }
    assert_eq!(fixture.run_json("product show camp-mug")["status"], "scheduled");
}
