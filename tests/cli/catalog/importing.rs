//! Tests `flashsale product import`. The `catalog` crate's own tests cover file formats and import planning.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cluster::{ApiRequest, http_client_builder};
use http::StatusCode;
use http::request::Parts;
use serde_json::json;

use crate::cli::catalog::{CliFixture, IMPORT_COMMAND};

#[tokio::test]
async fn an_import_validates_first_and_can_be_repeated() {
    let fixture = CliFixture::start(1).await;
    fixture.run_expecting(&format!("{IMPORT_COMMAND} --skip-invalid"), 2, "no payment provider");
    fixture.run_expecting(&IMPORT_COMMAND.replace("EUR", "eru"), 2, "ISO 4217");
    let import = format!("{IMPORT_COMMAND} --payment external");
    fixture.run_expecting(&import, 2, r#"row 10, column "Variant Inventory Qty": "-3" is negative"#);
    let import = format!("{import} --skip-invalid");
    fixture.run_expecting(
        &format!("{import} --dry-run"),
        0,
        r#"create camp-mug: "Camp Mug", 12.00 EUR, stock 50"#,
    );
    fixture.run_expecting(
        &format!("{import} --opens-at 2130-01-01T00:00Z"),
        0,
        "7 created, 0 updated, 0 unchanged, 1 invalid",
    );
    assert_eq!(fixture.run_json("product show winter-tent")["status"], "draft");
    assert_eq!(fixture.run_json(&import)["unchanged"], 7);

    let price_stock_and_status = || {
        let product = fixture.run_json("product show trail-runner.42");
        json!([product["price"]["amount"], product["current_stock"]["total"], product["status"]])
    };
    let import_sheet =
        format!("product import {}", fixture.write_file("sku;price;stock\nTrail Runner - 42;99,50;3\n"));
    fixture.run_expecting(
        &format!("{import_sheet} --keep-stock --dry-run"),
        0,
        "price: 129.00 EUR -> 99.50 EUR",
    );
    fixture.run_expecting(&format!("{import_sheet} --keep-stock"), 0, "1 updated");
    assert_eq!(price_stock_and_status(), json!([9950, 20, "scheduled"]));
    fixture.run_expecting(&format!("{import_sheet} --stock-is on-hand"), 0, "1 updated");
    assert_eq!(price_stock_and_status(), json!([9950, 3, "scheduled"]));
    fixture.run_expecting(&format!("{import} --stock-is total"), 0, "1 updated");
    assert_eq!(price_stock_and_status(), json!([12900, 20, "scheduled"]));

    let exported_product_file =
        fixture.write_file(fixture.run_json("product show trail-runner.42").to_string());
    fixture.run_expecting(&format!("product import {exported_product_file}"), 0, "1 unchanged");
    let longest_description_file =
        fixture.write_file(format!("sku,description\nTENT/2P,{}\n", "語".repeat(20_000)));
    fixture.run_expecting(&format!("product import {longest_description_file}"), 0, "1 updated");
}

/// Starts a proxy for node 1 and returns the proxy's URL. For each write request, `fault` receives the path
/// and the number of times that the request has been sent. If `fault` returns a status, the proxy responds
/// with it and does not forward the request. With 504, it still forwards, to imitate a lost response.
async fn start_faulty_proxy(fixture: &CliFixture, fault: fn(&str, u32) -> Option<StatusCode>) -> String {
    let node_address = fixture.cluster.nodes[0].http_address;
    let send_counts = Arc::new(Mutex::new(HashMap::new()));
    let forward = move |request: Parts, body: Bytes| async move {
        let key = (request.method.clone(), request.uri.clone());
        let send_count =
            *send_counts.lock().expect("not poisoned").entry(key).and_modify(|n| *n += 1).or_insert(1);
        let fault = fault(request.uri.path(), send_count).filter(|_| request.method != "GET");
        if let Some(status) = fault.filter(|status| *status != StatusCode::GATEWAY_TIMEOUT) {
            return (status, Bytes::new());
        }
        let (status, body) = forward_to(node_address, request, body).await;
        (fault.unwrap_or(status), body)
    };
    serve(axum::Router::new().fallback(forward)).await
}

async fn forward_to(node: SocketAddr, request: Parts, body: Bytes) -> (StatusCode, Bytes) {
    let client = http_client_builder().build().expect("a client");
    let request =
        client.request(request.method, format!("http://{node}{}", request.uri)).headers(request.headers);
    let response = request.body(body).send().await.expect("a response");
    (response.status(), response.bytes().await.expect("a body"))
}

/// Returns the server's URL.
async fn serve(router: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, router).into_future());
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limits_and_lost_responses_are_retried() {
    let mut fixture = CliFixture::start(1).await;
    fixture.node_urls = start_faulty_proxy(&fixture, |_, send_count| match send_count {
        1 => Some(StatusCode::TOO_MANY_REQUESTS),
        2 => Some(StatusCode::GATEWAY_TIMEOUT),
        _ => None,
    })
    .await;
    fixture.run_expecting(&format!("{IMPORT_COMMAND} --payment none --skip-invalid"), 0, "7 created");
    fixture.run_expecting(
        &format!(
            "product import {} --stock-is total",
            fixture.write_file("sku,price,stock\nTENT/2P,999,8\n")
        ),
        0,
        "1 updated",
    );
    let tent = fixture.run_json("product show winter-tent");
    assert_eq!([&tent["price"]["amount"], &tent["current_stock"]["total"]], [99_900, 8]);
}

#[tokio::test]
async fn an_import_warns_of_an_immediate_opening_unless_it_was_asked_for() {
    const WARNING: &str = "on sale immediately";
    let fixture = CliFixture::start(1).await;
    let file = fixture.write_file("sku,name,price,stock\nmug,Mug,5,10\n");
    let import = format!("product import {file} --currency EUR --payment none --dry-run");

    fixture.run_expecting(&import, 0, WARNING);
    fixture.run_expecting(&format!("{import} --opens-at 2020-01-01T00:00Z"), 0, WARNING);
    assert!(fixture.run_json(&format!("{import} --opens-at now")).to_string().contains(WARNING));

    let output = fixture.run_expecting(&format!("{import} --opens-at now"), 0, "1 to create");
    assert!(!output.stderr.contains(WARNING), "{}", output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_run_finishes_an_interrupted_import() {
    let mut fixture = CliFixture::start(1).await;
    fixture.node_urls = start_faulty_proxy(&fixture, |path, send_count| {
        (path.ends_with(".42") && send_count == 1).then_some(StatusCode::INTERNAL_SERVER_ERROR)
    })
    .await;
    let import = format!("{IMPORT_COMMAND} --payment none --skip-invalid --opens-at 2130-01-01T00:00Z");
    fixture.run_expecting(&import, 1, "1 of 7 rows are not confirmed");
    fixture.run_expecting(&import, 0, "1 created, 0 updated, 6 unchanged");
    assert_eq!(fixture.run_json("product show trail-runner.42")["status"], "scheduled");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_hand_import_leaves_a_shortfall_even_if_holds_grow_after_its_plan() {
    let mut fixture = CliFixture::start(1).await;
    let file = fixture.write_file("sku,name,price,stock,max_per_buyer\nmug,Mug,5,10,4\n");
    fixture.run_expecting(
        &format!("product import {file} --currency EUR --payment external"),
        0,
        "1 created",
    );

    // The proxy reserves four units just before the first adjustment. Later ones replay that reservation.
    let api = fixture.cluster.api.clone();
    let node_address = fixture.cluster.nodes[0].http_address;
    let forward = move |request: Parts, body: Bytes| async move {
        if request.method == "POST" {
            let reserve = ApiRequest::post("/v1/products/mug/reservations")
                .buyer("ann")
                .idempotency_key("hold".to_owned())
                .with_admin_token()
                .body(json!({"quantity": 4}));
            assert!(api.call(1, &reserve).await.is_success());
        }
        forward_to(node_address, request, body).await
    };
    fixture.node_urls = serve(axum::Router::new().fallback(forward)).await;

    for (count, output, total_and_shortfall) in [
        (3, "a shortfall remains: mug", [4, 1]),
        (3, "1 unchanged", [4, 1]),
        (6, "1 updated", [6, 0]),
        (-1, "a negative count", [4, 4]),
    ] {
        let file = fixture.write_file(format!("sku,stock\nmug,{count}\n"));
        fixture.run_expecting(&format!("product import {file} --stock-is on-hand"), 0, output);

        let stock = &fixture.run_json("product show mug")["current_stock"];
        assert_eq!(json!([stock["total"], stock["shortfall"]]), json!(total_and_shortfall));
    }
}

#[tokio::test]
async fn new_products_without_a_limit_for_their_sale_get_a_warning() {
    let fixture = CliFixture::start(1).await;
    let import = |rows: &str, flags: &str| {
        let file =
            fixture.write_file(format!("sku,group,name,price,stock,max_per_buyer_in_group,lanes\n{rows}"));
        let command = format!("product import {file} --currency EUR --payment external {flags}");
        fixture.run_expecting(&command, 0, "").stderr
    };

    for rows in ["S,tee,S,5,9,,", "S,tee,S,5,9,1,\nM,tee,M,5,9,1,", "S,tee,S,5,9,,2\nM,tee,M,5,9,,"] {
        assert!(!import(rows, "--dry-run").contains("in all"), "{rows}");
    }
    assert!(import("S,tee,S,5,9,,\nM,cap,M,5,9,,", "--dry-run").contains("each of the 2 sales"));

    let sizes = "S,tee,S,5,9,,\nM,tee,M,5,9,,";
    let warning = import(sizes, "");
    assert!(warning.contains("one can buy 2 of the new products"), "{warning}");
    assert!(!import(sizes, "").contains("in all"));
    assert!(import("L,tee,L,5,9,,", "").contains("in all"));

    let remedy = warning.split('`').find_map(|part| part.strip_prefix("flashsale ")).expect("a command");
    assert_eq!(fixture.run_json(&remedy.replace("UNITS", "1"))["max_per_buyer"], 1);
    assert!(!import("XL,tee,XL,5,9,,", "").contains("in all"));
}
