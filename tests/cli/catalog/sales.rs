//! Tests the commands that treat a sale as one thing against a real node.

use std::time::Duration;

use cluster::{ApiRequest, ClusterSettings, TestRandomnessBeacon, wait_until};
use serde_json::{Value, json};

use super::CliFixture;
use super::previewing::preview;

const TIMEOUT: Duration = Duration::from_secs(30);
const CREATE: &str = "sale create cap --title Cap --price 1900 --currency EUR --payment external";

async fn start(randomness_beacon: Option<TestRandomnessBeacon>) -> CliFixture {
    let settings =
        ClusterSettings { storage_node_count: 1, randomness_beacon, ..ClusterSettings::light_load() };
    CliFixture::start_with(settings).await
}

async fn read(fixture: &CliFixture, path: &str) -> Value {
    fixture.cluster.api.call(1, &ApiRequest::get(path).with_admin_token()).await.body
}

#[tokio::test]
async fn sale_is_created_shown_listed_and_limited() {
    let fixture = start(None).await;
    fixture.run_expecting(&format!("{CREATE} --sizes S=1 --size S=2"), 2, "products[1].id");
    fixture.run_expecting(&format!("{CREATE} --sizes 'S=10,42,5=20' --max-per-buyer 2"), 0, "30 available");
    fixture.run_expecting(&format!("{CREATE} --stock 1"), 1, "already has products");

    let products = fixture.run_json("product list --group cap")["data"].take();
    let fields = |product: &Value| json!([product["name"], product["position"], product["max_per_buyer"]]);
    let products = Vec::from_iter(products.as_array().expect("a list").iter().map(fields));
    assert_eq!(products, [json!(["Cap – 42,5", 200, 2]), json!(["Cap – S", 100, 2])]);

    let post = async |path: String, body| {
        let request = ApiRequest::post(path).with_admin_token().buyer("ann").idempotency_key("k").body(body);
        fixture.cluster.api.call(1, &request).await
    };
    let hold = post("/v1/products/cap.S/reservations".to_owned(), json!({"quantity": 1})).await;
    let payment = json!({"payment_reference": "pay-1", "amount": 1900, "currency": "eur"});
    assert!(post(format!("/v1/reservations/{}/confirm", hold.str_field("id")), payment).await.is_success());
    let sale = fixture.run_json("group show cap");
    assert_eq!(json!([sale["state"], sale["totals"]["revenue"][0]["amount"]]), json!(["on_sale", 1900]));

    // The sale's limit covers an imported size, so the import has no reason to warn.
    let file =
        fixture.write_file("id,name,price,currency,stock,payment\ncap.XL,Cap XL,19.00,EUR,5,external\n");
    let has_limit_warning = || {
        fixture.run_json(&format!("product import {file} --dry-run"))["warnings"]
            .to_string()
            .contains("in all")
    };
    assert!(!has_limit_warning());
    fixture.run_json("group set cap --max-per-buyer none --title 'Winter hats'");
    assert!(has_limit_warning());
    fixture.run_expecting("group show cap", 0, "one buyer can buy every product");

    wait_until("the list finds the new title", TIMEOUT, async || {
        read(&fixture, "/v1/groups?search=winter").await["data"][0]["group"] == "cap"
    })
    .await;
}

#[tokio::test]
async fn status_counts_every_sale_of_a_shard_and_the_list_has_every_title() {
    const SALE_COUNT: usize = 140;
    let settings = ClusterSettings { storage_node_count: 1, shard_count: 1, ..ClusterSettings::light_load() };
    let fixture = CliFixture::start_with(settings).await;
    for number in 0..SALE_COUNT {
        let group = format!("sale-{number:03}");
        let product = json!({"id": group, "name": "A", "price": {"amount": 0, "currency": "eur"}, "stock": 1, "payment": "none"});
        let body =
            json!({"group": group, "products": [product], "settings": {"title": format!("Title {number}")}});
        let request = ApiRequest::post("/v1/groups").with_admin_token().idempotency_key("k").body(body);
        assert!(fixture.cluster.api.call(1, &request).await.is_success());
    }
    fixture.run_json("product archive sale-000");

    wait_until("all running sales are counted", TIMEOUT, async || {
        read(&fixture, "/v1/cluster").await["sales_per_shard"] == json!([SALE_COUNT - 1])
    })
    .await;
    wait_until("the last title is found", TIMEOUT, async || {
        read(&fixture, "/v1/groups?search=title+139").await["data"][0]["group"] == "sale-139"
    })
    .await;
}

#[tokio::test]
async fn draw_moves_until_it_closes_and_a_dry_run_then_fails_like_the_import() {
    let randomness_beacon = TestRandomnessBeacon::start();
    randomness_beacon.set_relay_available(false);
    let fixture = start(Some(randomness_beacon)).await;
    fixture.run_json(&format!(
        "{CREATE} --stock 5 --opens-at 2090-01-01T00:00Z --draw-closes-at 2090-01-02T00:00Z"
    ));
    fixture.run_json("product update cap.item --sku CAP");
    fixture.run_json(
        "product put hat --sku HAT --name Hat --price 100 --currency EUR --stock 5 --payment external",
    );

    fixture.run_expecting(
        "product schedule --group cap --opens-at 2090-01-08T00:00Z",
        2,
        "close the draw later",
    );
    fixture.run_json("product schedule --group cap --opens-at now --draw-closes-at 'in 3s'");
    wait_until("the draw is committed", TIMEOUT, async || {
        fixture.run_json("draw status cap")["status"] == "committed"
    })
    .await;
    fixture.run_expecting(
        "product schedule --group cap --draw-closes-at 2090-01-02T00:00Z",
        1,
        "cannot move",
    );

    let count = "sku,quantity\nCAP,3\nHAT,3\n";
    let import = format!("product import {} --only-stock --json", fixture.write_file(count));
    let results = [" --dry-run", ""].map(|flag| {
        let output = fixture.run(&format!("{import}{flag}"));
        let summary: Value = serde_json::from_str(&output.stdout).expect("JSON");
        json!([output.status, summary["updated"], summary["failed"]])
    });
    assert_eq!(results[0], results[1]);
    assert_eq!(json!([results[0][0], results[0][1], results[0][2][0]["id"]]), json!([1, 1, "cap.item"]));

    wait_until("the console's preview warns", TIMEOUT, async || {
        let (_, plan) = preview(&fixture, "only_stock=true", count).await;
        let mut warnings = plan["warnings"].as_array().into_iter().flatten();
        warnings.any(|warning| warning["code"] == "draw_closed" && warning["rows"] == json!([2]))
    })
    .await;
}
