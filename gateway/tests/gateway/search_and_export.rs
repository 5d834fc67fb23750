//! Tests the search for orders and products, the lists of entries, and the downloads of both.

use std::io::Cursor;

use axum::body::Body;
use axum::http::Request;
use calamine::{Data, Reader, Xlsx};
use gateway::{BuyerAuth, Config};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::client::TestResponse;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth, test_config,
};

async fn view(fixture: &GatewayFixture, path: &str) -> TestResponse {
    fixture.get(path).bearer_token(VIEWER_TOKEN).await
}

/// Returns the response before its body is read.
async fn start_download(fixture: &GatewayFixture, path: &str) -> axum::response::Response {
    let request = Request::get(path).header("Authorization", format!("Bearer {VIEWER_TOKEN}"));
    let Ok(response) = fixture.app.clone().oneshot(request.body(Body::empty()).expect("valid request")).await;
    response
}

/// Returns one field of every item, reading two items at a time. `path` must end with `?` or `&`.
async fn read_all(fixture: &GatewayFixture, path: &str, field: &str) -> Value {
    let (mut values, mut after) = (Vec::new(), String::new());
    loop {
        let page = view(fixture, &format!("{path}limit=2{after}")).await.assert_status(200);
        values.extend(page["data"].as_array().expect("JSON array").iter().map(|item| item[field].clone()));
        let Some(cursor) = page["next_cursor"].as_str() else { return values.into() };
        after = format!("&after={cursor}");
    }
}

/// Returns a gateway with an order of Ann and one of Bob, and the id of Ann's.
async fn gateway_with_orders() -> (GatewayFixture, String) {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "name": "Téléphone", "stock": 500 })).await;
    fixture.buy("phone", "bob").await;
    let reservation = fixture.reserve("phone", "email:annlee@gmail.com").await;
    let metadata = json!({ "metadata": { "name": "Ann Lee", "postal_code": "01067", "note": "=1+1" } });
    fixture.patch_reservation(&reservation, &metadata).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    let order = fixture.confirm_payment(&reservation, 99_900, "usd").await.string_field("order_id");
    (fixture, order)
}

#[tokio::test]
async fn operators_search_orders_and_buyers_cannot() {
    let (fixture, order) = gateway_with_orders().await;
    let number = order[28..].to_uppercase();
    assert_eq!(fixture.get_order(&order).await["number"], number);
    for text in ["ANN+lee", "Ann+%3CAnn.Lee%2Bdrop@GMail.com%3E", &format!("%23{number}")] {
        for list in ["/v1/orders", "/v1/products/phone/orders"] {
            assert_eq!(
                read_all(&fixture, &format!("{list}?search={text}&"), "buyer_name").await,
                json!(["Ann Lee"])
            );
        }
    }
    for path in ["/v1/orders?search=Ann+Lee", "/v1/products?search=phone"] {
        fixture.get(path).buyer("bob").await.assert_problem(401, "unauthenticated");
    }
    let relayed = fixture.get("/v1/orders?search=Ann+Lee").bearer_token(SERVICE_TOKEN).buyer("bob").await;
    assert_eq!(relayed.assert_status(200)["data"], json!([]));
    for path in [
        "/v1/orders?search=",
        "/v1/orders/export?search=+",
        "/v1/products?search=",
        "/v1/reservations?search=a",
    ] {
        view(&fixture, path).await.assert_invalid_request(&["`search`"]);
    }
}

#[tokio::test]
async fn product_search_reads_past_products_that_do_not_match() {
    let (fixture, _) = gateway_with_orders().await;
    for number in 0..510 {
        fixture.create_product(&format!("cap-{number:03}"), json!({ "name": "Cap" })).await;
    }
    fixture.create_product("tv", json!({ "name": "Screen", "sku": "TELE-1" })).await;
    assert_eq!(read_all(&fixture, "/v1/products?search=T%C3%89LE&", "id").await, json!(["phone", "tv"]));
    let ids = read_all(&fixture, "/v1/products?search=CAP-50&", "id").await;
    assert_eq!(ids, Value::from_iter((500..510).map(|number| format!("cap-{number}"))));
}

#[tokio::test]
async fn orders_download_with_the_chosen_rows_and_columns() {
    let (fixture, order) = gateway_with_orders().await;
    let query = "search=ann+lee&preset=packing-list&columns=product_name,buyer_name,metadata.note&bom=true&delimiter=;";
    let csv = view(&fixture, &format!("/v1/orders/export?{query}")).await;
    assert_eq!(
        csv.text(),
        "\u{feff}\"product_name\";\"buyer_name\";\"metadata.note\"\n\"Téléphone\";\"Ann Lee\";\"'=1+1\"\n"
    );
    assert_eq!(csv.header("content-length"), Some(&*csv.text().len().to_string()));
    assert_eq!(csv.header("content-disposition"), Some("attachment; filename=\"orders.csv\""));

    let path =
        "/v1/orders/export?format=xlsx&buyer_id=email:annlee@gmail.com&columns=metadata.postal_code,amount";
    let bytes = start_download(&fixture, path).await.into_body().collect().await.expect("a body").to_bytes();
    let (_, sheet) = Xlsx::new(Cursor::new(bytes)).expect("a workbook").worksheets().remove(0);
    assert_eq!(Vec::from_iter(sheet.rows().skip(1)), [[Data::from("01067"), Data::Float(999.0)]]);

    let line = view(&fixture, &format!("/v1/orders/export?format=jsonl&search={order}")).await;
    assert_eq!(line.json(), fixture.get_order(&order).await);

    for number in 0..200 {
        fixture.buy("phone", &format!("b-{number}")).await;
    }
    let all = view(&fixture, "/v1/orders/export?group=phone&since=2020-01-01&timezone=Europe/Berlin").await;
    assert_eq!(all.text().lines().count(), 203);
    assert!(all.text().lines().next().is_some_and(|header| header.contains("metadata.postal_code")));
    assert_eq!(view(&fixture, "/v1/orders/export?since=2200-01-01T00:00Z").await.text().lines().count(), 1);
}

#[tokio::test]
async fn failed_or_refused_export_is_an_error_and_not_a_file() {
    let (fixture, _) = gateway_with_orders().await;
    for (query, remedy) in [
        ("columns=id,colour", "use metadata.KEY or one of id,"),
        ("format=pdf", "use csv or jsonl or xlsx"),
        ("format=xlsx&bom=true", "format=csv"),
        ("format=jsonl&per_line=true", "csv or xlsx"),
        ("columns=id&metadata_keys=name", "not both"),
        ("timezone=Mars", "`timezone`"),
        ("since=soon", "`since`"),
    ] {
        view(&fixture, &format!("/v1/orders/export?{query}")).await.assert_invalid_request(&[remedy]);
    }
    for query in ["group=phones", "product_id=phones"] {
        view(&fixture, &format!("/v1/orders/export?{query}")).await.assert_problem(404, "not_found");
    }
    let unread = [
        start_download(&fixture, "/v1/orders/export").await,
        start_download(&fixture, "/v1/orders/export").await,
    ];
    view(&fixture, "/v1/orders/export").await.assert_problem(429, "rate_limited");
    drop(unread);
    fixture.backend.fail_list_queries();
    view(&fixture, "/v1/orders/export?columns=id").await.assert_problem(503, "unavailable");

    let dir = tempfile::tempdir().expect("a directory");
    let fixture = GatewayFixture::new(Config {
        export_dir: dir.path().join("missing"),
        ..test_config(BuyerAuth::Open)
    });
    view(&fixture, "/v1/orders/export").await.assert_problem_detail(503, "unavailable", &["cannot write"]);
}

#[tokio::test]
async fn queue_lists_waiting_then_admitted_then_ended_entries() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let entries = "/v1/groups/phone/queue/entries";
    view(&fixture, entries).await.assert_problem(409, "conflict");
    view(&fixture, "/v1/groups/pad/queue/entries").await.assert_problem(404, "not_found");
    let mode = json!({ "mode": "queue", "max_active": 3 });
    fixture.put("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).json(&mode).await.assert_status(200);
    let join = async |number: usize| {
        fixture.post("/v1/groups/phone/queue").buyer(&format!("b{number}")).await.assert_status(200)
    };
    for number in 0..9 {
        join(number).await;
    }
    for buyer in ["b0", "b1", "b2"] {
        fixture.buy("phone", buyer).await;
    }
    let read = async |field| read_all(&fixture, &format!("{entries}?"), field).await;
    assert_eq!(read("buyer_id").await, json!(["b6", "b7", "b8", "b3", "b4", "b5", "b0", "b1", "b2"]));
    assert_eq!(read("position").await, json!([1, 2, 3, null, null, null, null, null, null]));
    assert_eq!(
        read("status").await,
        json!(["waiting", "admitted", "done"].map(|status| [status; 3]).concat())
    );
    view(&fixture, &format!("{entries}?after=3-0-0")).await.assert_invalid_request(&["`after`"]);

    for number in 9..300 {
        join(number).await;
    }
    let csv = view(&fixture, &format!("{entries}/export")).await;
    let lines = Vec::from_iter(csv.text().lines());
    assert_eq!((lines.len(), lines[294]), (301, r#""b299","waiting","294","","","","","""#));
    assert_eq!(read_all(&fixture, "/v1/products/phone/waitlist/entries?", "status").await, json!([]));
}
