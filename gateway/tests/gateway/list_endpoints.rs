//! Tests the ordering, pagination and filtering of the API's list endpoints.

use serde_json::{Value, json};

use crate::fixture::{GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};

async fn gateway_with_sales() -> GatewayFixture {
    let fixture = gateway_without_buyer_auth();
    for product in ["phone", "pad"] {
        fixture.create_product(product, json!({})).await;
    }
    for buyer in ["b-1", "b-2", "b-3"] {
        fixture.reserve("phone", buyer).await;
    }
    fixture.buy("phone", "b-4").await;
    fixture.buy("pad", "b-1").await;
    fixture
}

async fn buyer_ids(fixture: &GatewayFixture, path: &str) -> Vec<String> {
    let page = fixture.get(path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    let data = page["data"].as_array().expect("JSON array");
    data.iter().map(|item| item["buyer_id"].as_str().expect("`buyer_id` is a string").to_owned()).collect()
}

#[tokio::test]
async fn pages_have_no_gap_or_overlap() {
    let fixture = gateway_with_sales().await;
    let mut path = "/v1/reservations?limit=2".to_owned();
    let mut ids = Vec::new();
    let mut page_count = 0;
    loop {
        let page = fixture.get(&path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
        page_count += 1;
        ids.extend(page["data"].as_array().expect("JSON array").iter().map(|item| item["id"].to_string()));
        let Value::String(cursor) = &page["next_cursor"] else {
            assert_eq!(page["has_more"], false);
            break;
        };
        path = format!("/v1/reservations?limit=2&after={cursor}");
    }
    assert_eq!((page_count, ids.len()), (3, 5));
    assert!(ids.is_sorted_by(|a, b| a > b), "{ids:?}");
}

#[tokio::test]
async fn reservations_and_orders_of_a_product_filter_by_status_and_buyer() {
    let fixture = gateway_with_sales().await;
    let buyers_in = async |query: &str| {
        let mut buyers = buyer_ids(&fixture, &format!("/v1/products/phone/{query}")).await;
        buyers.sort();
        buyers
    };
    assert_eq!(buyers_in("reservations").await, ["b-1", "b-2", "b-3", "b-4"]);
    assert_eq!(buyers_in("reservations?status=held").await, ["b-1", "b-2", "b-3"]);
    assert_eq!(buyers_in("reservations?status=paid&buyer_id=b-4").await, ["b-4"]);
    assert_eq!(buyers_in("reservations?buyer_id=b-1").await, ["b-1"]);
    assert_eq!(buyers_in("orders").await, ["b-4"]);
    assert_eq!(buyers_in("orders?status=refunded").await, [""; 0]);
    assert_eq!(buyers_in("orders?status=cancelled").await, [""; 0]);
    assert_eq!(buyers_in("orders?buyer_id=b-1").await, [""; 0]);
    for list in ["reservations", "orders"] {
        let path = format!("/v1/products/nothing/{list}");
        fixture.get(&path).bearer_token(VIEWER_TOKEN).await.assert_problem(404, "not_found");
    }
}

#[tokio::test]
async fn reservations_and_orders_of_a_buyer_filter_by_status() {
    let fixture = gateway_with_sales().await;
    let page = fixture.get("/v1/reservations?status=paid").buyer("b-1").await.assert_status(200);
    assert_eq!(page["data"].as_array().map(Vec::len), Some(1));
    assert_eq!(page["data"][0]["product_id"], "pad");
    let orders = fixture.get("/v1/orders?status=confirmed").buyer("b-1").await.assert_status(200);
    assert_eq!(orders["data"][0]["product_id"], "pad");
    assert_eq!((&orders["has_more"], &orders["next_cursor"]), (&json!(false), &Value::Null));
}

#[tokio::test]
async fn invalid_query_parameters_are_rejected() {
    let fixture = gateway_with_sales().await;
    for (path, fragments) in [
        ("/v1/reservations?limit=0", ["`limit`", "1 to 100"]),
        ("/v1/reservations?limit=101", ["`limit`", "1 to 100"]),
        ("/v1/orders?limit=ten", ["`limit`", "1 to 100"]),
        ("/v1/orders?limit=", ["`limit`", "1 to 100"]),
        ("/v1/orders?limit=-1", ["`limit`", "1 to 100"]),
        ("/v1/products?limit=99999999999999999999", ["`limit`", "1 to 100"]),
        ("/v1/reservations?after=x", ["`after`", "next_cursor"]),
        ("/v1/products?after=a%20b", ["`after`", "next_cursor"]),
        ("/v1/orders?after=%FF", ["`after`", "next_cursor"]),
        ("/v1/reservations?status=gone", ["`status`", "\"held\""]),
        ("/v1/orders?status=held", ["`status`", "\"confirmed\""]),
        ("/v1/products/phone/orders?buyer_id=", ["`buyer_id`", "1 to 255"]),
        ("/v1/reservations?buyer_id=b-1", ["`buyer_id`", "`limit`"]),
        ("/v1/products?limt=1", ["`limt`", "`limit`"]),
        ("/v1/orders?limit=1&limit=2", ["`limit`", "twice"]),
        ("/v1/audit?product=phone", ["`product`", "`product_id`"]),
        ("/v1/audit?product_id=a/b", ["`product_id`", "1 to 64"]),
    ] {
        fixture.get(path).bearer_token(VIEWER_TOKEN).await.assert_invalid_request(&fragments);
    }
}

#[tokio::test]
async fn list_failure_returns_503_without_internal_details() {
    let fixture = gateway_with_sales().await;
    fixture.backend.fail_list_queries();
    for path in ["/v1/reservations", "/v1/orders", "/v1/products/phone/reservations"] {
        let response = fixture.get(path).bearer_token(SERVICE_TOKEN).await;
        response.assert_problem(503, "unavailable");
        assert_eq!(response.header("retry-after"), Some("1"));
        assert!(!response.text().contains("injected list failure"));
    }
}
