//! Tests `POST /v1/product-imports/preview`. The route reports what `flashsale product import` would do, but
//! has lower size limits than the command.

use std::fs;
use std::future::ready;
use std::time::Duration;

use cluster::{ADMIN_TOKEN, Cluster, ClusterSettings, http_client_builder, wait_until, wait_until_some};
use procfs::process::{Process, all_processes};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cli::catalog::{CliFixture, IMPORT_COMMAND};

/// Shorter than the time limit of a preview.
const TIMEOUT: Duration = Duration::from_secs(20);
const SHOPIFY_CSV: &str = include_str!("../../../examples/shopify-products.csv");

pub(super) async fn preview(
    fixture: &CliFixture,
    query: &str,
    file: impl Into<reqwest::Body>,
) -> (u16, Value) {
    let url = format!("http://{}/v1/product-imports/preview?{query}", fixture.cluster.nodes[0].http_address);
    let request = http_client_builder().build().expect("a client").post(url).bearer_auth(ADMIN_TOKEN);
    let response = request.body(file).send().await.expect("a response");
    (response.status().as_u16(), response.json().await.expect("a JSON body"))
}

#[tokio::test]
async fn preview_matches_the_import_command_and_enforces_limits() {
    let fixture = CliFixture::start(1).await;
    let flags = "--payment external --opens-at '2130-01-01 10:00' --timezone Europe/Berlin --skip-invalid";
    let query = "currency=EUR&payment=external&opens_at=2130-01-01+10:00&timezone=Europe/Berlin&sheet=";
    let (status, import_plan) = preview(&fixture, query, SHOPIFY_CSV).await;
    // The command reports all 7 products as created, which shows that the preview created none.
    let imported = fixture.run_json(&format!("{IMPORT_COMMAND} {flags}"));
    assert_eq!((status, &imported["created"]), (200, &json!(7)), "{import_plan}");
    for field in ["layout", "encoding", "ignored_columns", "invalid"] {
        assert_eq!(import_plan[field], imported[field]);
    }
    for index in 0..7 {
        for field in ["row", "id", "sku", "action", "product"] {
            assert_eq!(import_plan["products"][index][field], imported["products"][index][field]);
        }
    }

    let sizes = "sku,name,price,stock,Option1 Value\nA,Tee,5,1,S\nB,Tee,5,1,M\n";
    for (query, id) in [("sku_ids=true", "A"), ("sku_ids=", "Tee.A")] {
        let (_, import_plan) = preview(&fixture, &format!("currency=EUR&payment=none&{query}"), sizes).await;
        assert_eq!(import_plan["products"][0]["id"], id, "{import_plan}");
    }
    assert_eq!(preview(&fixture, "sku_ids=maybe", sizes).await.0, 400);

    let count = "sku,stock\nTrail Runner - 42,3\n";
    let (_, import_plan) = preview(&fixture, "stock_is=on_hand&deduct_sales=true", count).await;
    assert_eq!(import_plan["products"][0]["adjustment"]["deduct_sales"], true, "{import_plan}");
    assert_eq!(preview(&fixture, "", count).await.1["reason"], "count_or_catalog");
    assert_eq!(preview(&fixture, "keep_stock=true", count).await.1["products"][0]["action"], "unchanged");

    let csv = "sku;name;price;stock\nTrail Runner - 42;;99,50;3\nTENT/2P;;;\nnew;New;1;1\n";
    let (_, import_plan) = preview(&fixture, "stock_is=on_hand", csv).await;
    let update = json!({
        "row": 2, "id": "trail-runner.42", "sku": "Trail Runner - 42", "action": "update", "product": null,
        "revision": fixture.run_json("product show trail-runner.42")["revision"],
        "patch": { "price": { "amount": 9950, "currency": "eur" } },
        "adjustment": {
            "on_hand": 3, "expected_sold": 0, "reason": "catalog import",
            "deduct_sales": true, "allow_shortfall": true, "protect_payments": true,
        },
        "changes": ["price: 129.00 EUR -> 99.50 EUR", "total: 20 -> 3", "available: 20 -> 3"],
    });
    assert_eq!(
        (&import_plan["products"][0], &import_plan["products"][1]["action"]),
        (&update, &json!("unchanged"))
    );
    assert_eq!(
        import_plan["invalid"][0]["message"],
        "missing; set the `currency` option or add a currency column"
    );
    let (_, import_plan) = preview(&fixture, "currency=EUR&stock_is=total", csv).await;
    let message =
        "the price of an existing product changes; if the file is a count, turn on the `only_stock` option";
    let warning = json!({ "code": "price_changed", "message": message, "rows": [2] });
    assert!(import_plan["warnings"].as_array().expect("a list").contains(&warning), "{import_plan}");
    assert!(
        import_plan["invalid"][0]["message"].to_string().ends_with("`payment` option to external or none\""),
        "{import_plan}"
    );

    let variants = ",,41,1\n".repeat(40);
    for (query, file, expected) in [
        ("opens_at=2130-01-01", String::new(), "or set the `timezone` option"),
        ("", "a,b\n1,2".to_owned(), "no header row"),
        (
            "",
            format!("sku,price\n{}", "a,1\n".repeat(20_001)),
            "20000 rows, 1000000 filled cells); split it, or use",
        ),
        ("", format!("[{}{{}}]", "{},".repeat(300_000)), "exceeds a limit"),
        ("", format!("sku,price ({})\n{}", "x".repeat(100_000), "a,b\n".repeat(2_000)), "1000 characters"),
        // Each variant inherits the 1 MiB description. Together, the copies exceed the 32 MiB limit.
        (
            "",
            format!("name,description,optionValues,sku\nShoe,{},40,1\n{variants}", "x".repeat(1 << 20)),
            "32 MiB",
        ),
    ] {
        let (status, problem) = preview(&fixture, query, file).await;
        assert!(
            status == 400 && problem["detail"].to_string().contains(expected),
            "{expected}: {problem:.500}"
        );
    }
}

/// Returns the node's child process once it runs a preview.
async fn preview_process(fixture: &CliFixture) -> Process {
    let is_preview = |process: &Process| {
        process.stat().is_ok_and(|stat| stat.ppid.unsigned_abs() == fixture.cluster.nodes[0].pid())
            && process.cmdline().is_ok_and(|args| args.concat().contains("--import-preview"))
    };
    let find = || ready(all_processes().expect("read /proc").flatten().find(is_preview));
    wait_until_some("the preview starts", TIMEOUT, find).await
}

#[tokio::test]
async fn preview_process_is_limited_and_ends_with_its_client() {
    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    let binary = cluster.file_path("flashsale");
    // Copied by another process, because a file that a forked test has open for writing cannot be executed.
    let copy = std::process::Command::new("cp").arg(&cluster.node(1).binary).arg(&binary).status();
    assert!(copy.expect("run cp").success());
    cluster.node(1).binary.clone_from(&binary);
    cluster.set_env("FLASHSALE__LIMITS__MEMORY_BYTES", &(256 << 20).to_string());
    cluster.set_env("FLASHSALE_PLATFORM", "linux");
    cluster.start_all().await;
    let fixture = CliFixture { cluster, node_urls: String::new(), token: String::new() };
    // As an upgrade does.
    fs::remove_file(binary).expect("remove the binary");

    // Within every size limit, but each object takes over 600 bytes when parsed.
    let objects = format!(r#"{{"sku": "a", "name": [{}1]}}"#, r#"{"a":"b"},"#.repeat(220_000));
    let (status, problem) = preview(&fixture, "", objects).await;
    assert!(status == 400 && problem["detail"].to_string().contains("MiB of memory"), "{problem:.500}");

    let rows: String = (0..20_000).map(|row| format!("{row},Shoe,1,1\n")).collect();
    let slow_preview =
        || preview(&fixture, "currency=EUR&payment=none", format!("sku,name,price,stock\n{rows}"));
    let signal_child = async |signal| {
        let child = preview_process(&fixture).await;
        kill_process(Pid::from_raw(child.pid).expect("a pid"), signal).expect("send the signal");
        child
    };
    let ((status, problem), _) = tokio::join!(slow_preview(), signal_child(Signal::KILL));
    assert!(status == 400 && problem["detail"].to_string().contains("SIGKILL"), "{problem:.500}");
    // A stopped child cannot end by itself.
    let child = tokio::select! {
        (status, _) = slow_preview() => panic!("the preview ended with status {status}"),
        child = signal_child(Signal::STOP) => child,
    };
    wait_until("the child ends with its client", TIMEOUT, || ready(!child.is_alive())).await;
    assert_eq!(preview(&fixture, "currency=EUR", SHOPIFY_CSV).await.0, 200);
}
