//! Tests that counts and returns put no unit on sale that does not exist. The `catalog` crate tests how counts are read.

use cluster::ApiRequest;
use serde_json::{Value, json};

use crate::cli::catalog::CliFixture;

/// Starts a sale of two sizes at 35.00, with 50 units each.
async fn start_sale() -> CliFixture {
    let fixture = CliFixture::start(1).await;
    let file = fixture
        .write_file("sku,group,name,price,stock,max_per_buyer\nS,tee,Small,35,50,4\nM,tee,Medium,35,50,4");
    fixture.run_expecting(
        &format!("product import {file} --currency EUR --payment external"),
        0,
        "2 created",
    );
    fixture
}

async fn start_with_stock_token() -> CliFixture {
    let mut fixture = start_sale().await;
    fixture.token = fixture.run_expecting("token create ERP --role stock", 0, "").stdout.trim().to_owned();
    fixture
}

fn count_command(fixture: &CliFixture, file: &str) -> String {
    format!("product import {} --only-stock", fixture.write_file(file))
}

/// Returns the available units, the shortfall, and whether payments are protected.
fn stock(fixture: &CliFixture, id: &str) -> Value {
    let stock = &fixture.run_json(&format!("product show {id}"))["current_stock"];
    json!([stock["available"], stock["shortfall"], stock["payments_protected"]])
}

async fn send(fixture: &CliFixture, request: ApiRequest, key: &str, body: Value) -> Value {
    let request = request.idempotency_key(key.to_owned()).with_admin_token().body(body);
    let response = fixture.cluster.api.call(1, &request).await;
    assert!(response.is_success(), "{response:?}");
    response.body
}

async fn reserve(fixture: &CliFixture, id: &str, buyer: &str, quantity: u64) -> Value {
    let request = ApiRequest::post(format!("/v1/products/{id}/reservations")).buyer(buyer);
    send(fixture, request, "hold", json!({"quantity": quantity})).await
}

/// Returns the order's id.
async fn buy(fixture: &CliFixture, id: &str, quantity: u64) -> String {
    let hold = reserve(fixture, id, "ann", quantity).await;
    let confirm =
        ApiRequest::post(format!("/v1/reservations/{}/confirm", hold["id"].as_str().expect("an id")));
    let payment = json!({"payment_reference": id, "amount": hold["amount"], "currency": "eur"});
    let order = send(fixture, confirm.buyer("ann"), "pay", payment).await;
    order.get("order_id").unwrap_or(&order["id"]).as_str().expect("an id").to_owned()
}

#[tokio::test]
async fn warehouse_export_changes_only_the_stock_of_the_sale() {
    let fixture = start_with_stock_token().await;
    let others =
        String::from_iter((0..1_700).map(|number| format!("other-{number},Broom,4.00,{}\n", number - 5)));
    let command =
        count_command(&fixture, &format!("SKU,Item Name,Price,Stock\nS,Old,19.00,0\n{others}S,Old,19.00,0"));

    fixture.run_expecting(&command.replace("--only-stock", "--stock-is on-hand"), 1, "403");
    fixture.run_expecting(&format!("{command} --dry-run"), 0, "update tee.S: total: 50 -> 0");
    let output =
        fixture.run_expecting(&command, 0, "0 created, 1 updated, 0 unchanged, 0 invalid, 1700 unknown");
    assert!(output.stderr.contains("not in the file, so the stock is unchanged: tee.M"), "{}", output.stderr);

    let products = fixture.run_json("product list")["data"].clone();
    let fields = |it: &Value| json!([it["name"], it["price"]["amount"], it["current_stock"]["available"]]);
    let products = Value::from_iter(products.as_array().expect("products").iter().map(fields));
    assert_eq!(products, json!([["Medium", 3500, 50], ["Small", 3500, 0]]));

    let again = fixture.run_json(&command);
    assert_eq!(
        json!([again["unchanged"], again["unknown_rows"], again["missing_products"]]),
        json!([1, 1700, ["tee.M"]])
    );
}

#[tokio::test]
async fn failed_row_is_named_first_and_fails_the_command() {
    let fixture = start_with_stock_token().await;
    let command = count_command(&fixture, "sku,stock\nother,many\nS,-1\nM,few");

    for flags in ["--dry-run", "--skip-invalid", ""] {
        let output = fixture.run_expecting(&format!("{command} {flags}"), 1, "the count is incomplete");
        let first_line =
            output.stderr.lines().find(|line| !line.ends_with(" read") && !line.ends_with(" processed"));
        assert!(first_line.is_some_and(|line| line.contains("tee.M is not counted")), "{}", output.stderr);
    }
    assert_eq!(
        [stock(&fixture, "tee.S"), stock(&fixture, "tee.M")],
        [json!([0, 0, false]), json!([50, 0, false])]
    );

    fixture.run_expecting(&count_command(&fixture, "sku,stock\nother,1"), 2, "no row matches");
}

#[tokio::test]
async fn restocked_unit_that_does_not_exist_stays_off_sale() {
    let fixture = start_with_stock_token().await;
    for (id, row) in [("tee.S", "S,-1,"), ("tee.M", "M,0,0")] {
        let order_id = buy(&fixture, id, 1).await;

        let command = count_command(&fixture, &format!("sku,stock,expected_sold\n{row}"));
        fixture.run_expecting(&command, 0, &format!("a shortfall remains: {id}"));
        assert_eq!(stock(&fixture, id), json!([0, 1, true]));

        let refund = ApiRequest::post(format!("/v1/orders/{order_id}/refunds"));
        send(&fixture, refund, "refund", json!({"restock": true})).await;
        assert_eq!(stock(&fixture, id), json!([0, 0, false]));
    }
}

#[tokio::test]
async fn payments_of_an_earlier_shortfall_get_protected() {
    let fixture = start_with_stock_token().await;
    let adjust = |id| format!("product adjust {id} --on-hand 3 --expected-sold 0 --reason count");
    for id in ["tee.S", "tee.M"] {
        reserve(&fixture, id, "ann", 4).await;
        fixture.run_expecting(&format!("{} --protect-payments=false", adjust(id)), 0, "a shortfall of 1");
        assert_eq!(stock(&fixture, id), json!([0, 1, false]));
    }

    fixture.run_expecting(&count_command(&fixture, "sku,stock\nS,3"), 0, "1 updated");
    let flags = "--deduct-sales --allow-shortfall --protect-payments";
    fixture.run_expecting(&format!("{} {flags}", adjust("tee.M")), 0, "+0 units");

    for id in ["tee.S", "tee.M"] {
        assert_eq!(stock(&fixture, id), json!([0, 1, true]));
    }
}

#[tokio::test]
async fn count_does_not_sell_unshipped_units_again() {
    let fixture = start_with_stock_token().await;
    fixture.run_expecting(&count_command(&fixture, "sku,stock\nS,4\nM,5"), 0, "2 updated");
    buy(&fixture, "tee.S", 4).await;
    buy(&fixture, "tee.M", 1).await;
    let stocks = || [stock(&fixture, "tee.S"), stock(&fixture, "tee.M")];

    let command = count_command(&fixture, "sku,stock\nS,4\nM,4");
    fixture.run_expecting(&command, 1, "--stock-is total if it includes all, or --stock-is on-hand");
    assert_eq!(stocks(), [json!([0, 0, false]), json!([3, 0, false])]);

    fixture.run_expecting(&format!("{command} --stock-is total"), 0, "2 unchanged");
    fixture.run_expecting(&format!("{command} --stock-is on-hand --deduct-sales"), 0, "2 updated");
    assert_eq!(stocks(), [json!([4, 0, false]), json!([4, 0, false])]);
}

#[tokio::test]
async fn count_allows_for_the_buyers_since_it_was_taken() {
    for way in ["adjust", "--only-stock", "--stock-is on-hand"] {
        let fixture = start_sale().await;
        buy(&fixture, "tee.S", 1).await;
        let mut holds = Vec::new();
        for buyer in ["a", "b", "c", "d"] {
            holds.push(reserve(&fixture, "tee.M", buyer, 1).await);
        }

        for size in ["S", "M"] {
            let file = fixture.write_file(format!("sku,stock,expected_sold\n{size},3,0"));
            let command = match way {
                "adjust" => format!("product adjust tee.{size} --on-hand 3 --expected-sold 0 --reason count"),
                flag => format!("product import {file} {flag}"),
            };
            fixture.run_expecting(&command, 0, "");
        }
        assert_eq!(stock(&fixture, "tee.S"), json!([2, 0, false]), "{way}");

        let mut statuses = Vec::new();
        for hold in holds {
            let path = format!("/v1/reservations/{}/checkout", hold["id"].as_str().expect("an id"));
            let request = ApiRequest::post(path).idempotency_key("checkout".to_owned()).with_admin_token();
            statuses.push(
                fixture
                    .cluster
                    .api
                    .call(1, &request.buyer(hold["buyer_id"].as_str().expect("an id")))
                    .await
                    .status,
            );
        }
        assert_eq!(statuses, [200, 200, 200, 409], "{way}");
    }
}

#[tokio::test]
async fn count_of_a_product_with_lanes_takes_its_free_units_off_sale() {
    let fixture = start_sale().await;
    let put = "product put tv --name TV --price 900 --currency EUR --stock 10 --payment external --lanes 3";
    fixture.run_expecting(put, 0, "");
    for buyer in ["a", "b", "c", "d"] {
        reserve(&fixture, "tv", buyer, 1).await;
    }

    let adjust = "product adjust tv --on-hand 3 --expected-sold 0 --reason count";
    fixture.run_expecting(adjust, 0, "1 of those that are held or sold do not exist");
    assert_eq!(stock(&fixture, "tv"), json!([0, 0, false]));

    fixture.run_expecting("product pause tv --cancel-holds", 0, "cancelled holds: 4");
    fixture.run_expecting(adjust, 0, "-1 units");
    assert_eq!(stock(&fixture, "tv"), json!([3, 0, false]));
}

#[tokio::test]
async fn warehouse_file_is_not_taken_for_a_catalog() {
    let fixture = start_sale().await;
    let before = fixture.run_json("product list")["data"].clone();

    for file in ["sku,stock\nS,7", "SKU,Item Name,Price,Stock\nS,Small,19.00,7\nBOX,Carton,1.00,900"] {
        let import = format!("product import {} --currency EUR --payment external", fixture.write_file(file));
        fixture.run_expecting(&import, 2, "for a count, pass --only-stock; for a catalog, pass --keep-stock");
    }
    let names_and_prices = |list: &Value| {
        Vec::from_iter(list.as_array().expect("a list").iter().map(|it| json!([it["name"], it["price"]])))
    };
    assert_eq!(names_and_prices(&fixture.run_json("product list")["data"]), names_and_prices(&before));
}

#[tokio::test]
async fn bins_are_added_and_an_unread_count_stops_the_import() {
    let fixture = start_with_stock_token().await;
    let available = || ["tee.S", "tee.M"].map(|id| stock(&fixture, id)[0].clone());

    let stocktake = count_command(&fixture, "sku,Quantity,Counted Quantity\nS,10,4");
    fixture.run_expecting(&stocktake, 2, "--ignore \"Counted Quantity\"");
    let bins = "sku,location,bin,stock\nS,Depot,A1,12\nS,Depot,A2,0\nM,Depot,A1,3\nM,Depot,A2,3";
    fixture.run_expecting(&count_command(&fixture, bins), 0, "2 updated");
    assert_eq!(available(), [12, 6]);

    fixture.run_expecting(&count_command(&fixture, "sku,stock\nS,5\nS,2"), 1, "tee.S is not counted");
    assert_eq!(available(), [7, 6]);
}

#[tokio::test]
async fn refunded_and_returned_unit_goes_on_sale_once() {
    let fixture = start_sale().await;
    let refund_and_return = |order: &str, id: &str| {
        [
            format!("order refund {order} --line {id}=1 --restock"),
            format!("order return {order} --quantity 1"),
        ]
    };

    for (id, is_return_first) in [("tee.S", false), ("tee.M", true)] {
        let order = buy(&fixture, id, 2).await;
        let mut steps = refund_and_return(&order, id);
        steps.rotate_left(usize::from(is_return_first));
        let remedy = format!("order return {order} --product {id} --quantity 1 --restock-all");

        fixture.run_expecting(&steps[0], 0, "");
        fixture.run_expecting(&steps[1], 0, &remedy);
        assert_eq!(stock(&fixture, id)[0], 49);

        fixture.run_expecting(&remedy, 0, "1 back on sale, 2 in total");
        assert_eq!(stock(&fixture, id)[0], 50);
    }
}
