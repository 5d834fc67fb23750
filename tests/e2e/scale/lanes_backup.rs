//! Tests backups that are taken while units move between stock lanes. A lane is one shard's share of a
//! product's stock.

use std::cell::Cell;

use cluster::invariants::audit_mismatches;
use cluster::{
    Api, ApiRequest, Cluster, ClusterSettings, Product, ReservationRequest, assert_no_violations,
    cancel_reservation_request,
};
use serde_json::{Value, json};
use tokio::sync::watch;

const STOCK: u32 = 30;
/// Units per reservation. This is more than half of the stock, so that each reservation needs a transfer
/// between lanes.
const QUANTITY: u32 = 20;
/// Each buyer always reserves from the same lane. These buyers use lanes 0, 1 and 2.
const BUYERS: [&str; 3] = ["alice", "dora", "bob"];

/// Checks that `GET /v1/audit` finds no violation and lists the test's only product once, with its whole
/// stock.
async fn check_audit(api: &Api, node: u64) {
    let audit = api.call(node, &ApiRequest::get("/v1/audit").with_admin_token()).await.body;
    assert_no_violations(&audit_mismatches::violations(node, &audit));
    let rows = audit["products"].as_array().expect("JSON array");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["total"])), [&json!(STOCK)], "{audit}");
}

/// Writes an inconsistent backup named `mixed`. It takes lane 0's shard from the backup `early`, and the
/// other shards from the backup `late`.
fn mix_backups(cluster: &Cluster) {
    let mixed = cluster.file_path("mixed");
    std::fs::create_dir(&mixed).expect("create directory");
    let copy = |shard: u16| {
        let source = cluster.file_path(if shard == cluster.shard_of("shoe") { "early" } else { "late" });
        let text = std::fs::read(source.join("manifest.json")).expect("read manifest");
        let manifest: Value = serde_json::from_slice(&text).expect("JSON");
        let entry = &manifest["manifest"]["shards"][usize::from(shard)];
        let name = entry["file"].as_str().expect("a name");
        std::fs::copy(source.join(name), mixed.join(name)).expect("copy snapshot");
        // Write the fields in the server's order, because the manifest's checksum depends on that order.
        let fields =
            ["file", "bytes", "crc32c", "log_index"].map(|field| format!("\"{field}\":{}", entry[field]));
        format!("{{{}}}", fields.join(","))
    };
    let shards = [0, 1, 2].map(copy).join(",");
    let manifest = format!(
        r#"{{"format":1,"cluster":"test","taken_at":"","version":"","nodes":[],"shards":[{shards}]}}"#
    );
    let crc32c = node::backup::restore::crc32c(manifest.as_bytes());
    std::fs::write(mixed.join("manifest.json"), format!(r#"{{"manifest":{manifest},"crc32c":{crc32c}}}"#))
        .expect("write file");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn backup_during_transfers_restores_every_unit_once() {
    const RESTORED_NODES: [u64; 4] = [4, 5, 6, 7];
    let mut cluster = Cluster::start(ClusterSettings {
        replica_count: Some(3),
        spare_nodes: &RESTORED_NODES,
        ..ClusterSettings::default()
    })
    .await;
    let api = cluster.api.clone();
    let fields = json!({ "lanes": 3, "max_per_buyer": 100 });
    assert!(api.put_product_with_fields(&Product::new("shoe", STOCK.into()), fields).await.is_success());

    let (last_hold_number, is_done) = (watch::Sender::new(0), Cell::new(false));
    let move_units = async {
        for (number, buyer) in BUYERS.into_iter().cycle().enumerate().take_while(|_| !is_done.get()) {
            let attempt = ReservationRequest::new("shoe", buyer, format!("key-{number}"));
            let hold = api.call(1, &attempt.to_api_request_with_quantity(QUANTITY)).await;
            assert_eq!(hold.status, 201, "{hold:?}");
            assert!(api.call(1, &cancel_reservation_request(hold.str_field("id"), buyer)).await.is_success());
            last_hold_number.send_replace(number);
        }
    };
    let take_backups = async {
        for backup_name in ["early", "late"] {
            // Wait for two more reservations per buyer, so that lane 0 has sent units to the other lanes
            // since the previous backup.
            let target_hold_number = *last_hold_number.borrow() + 2 * BUYERS.len();
            drop(last_hold_number.subscribe().wait_for(|&count| count >= target_hold_number).await);
            cluster.run_cli(&[2], &format!("backup --out {backup_name}")).await.assert_success();
            check_audit(&api, 3).await;
        }
        is_done.set(true);
    };
    tokio::join!(move_units, take_backups);
    cluster.kill(&[1, 2, 3]);

    let config = cluster.write_other_cluster_config("restored", &RESTORED_NODES, false);
    mix_backups(&cluster);
    let refused = cluster.run_cli(&[1], "restore --from mixed --config restored.toml").await;
    refused.assert_one_line_error(1, &["the snapshots of product shoe are inconsistent"]);
    cluster.run_cli(&[1], "restore --from late --config restored.toml --no-paused").await.assert_success();
    api.client.set_members(RESTORED_NODES);
    RESTORED_NODES.into_iter().for_each(|node| cluster.start_node_with_config(node, &config));
    cluster.wait_until_ready().await;
    assert!(cluster.voters_by_shard().await.iter().all(|voters| voters.len() == 3));
    check_audit(&api, 4).await;

    let held = api
        .call(5, &ApiRequest::get("/v1/reservations?status=held&consistent=true").with_admin_token())
        .await;
    for hold in held.body["data"].as_array().expect("JSON array") {
        let [id, buyer] = ["id", "buyer_id"].map(|field| hold[field].as_str().expect("text"));
        assert!(api.call(6, &cancel_reservation_request(id, buyer)).await.is_success());
    }
    let whole_stock_response =
        api.call(7, &ReservationRequest::new("shoe", "bob", "all").to_api_request_with_quantity(STOCK)).await;
    assert_eq!(whole_stock_response.status, 201, "no unit is lost: {whole_stock_response:?}");
    for buyer in BUYERS {
        let extra = api.call(4, &ReservationRequest::new("shoe", buyer, "extra").to_api_request()).await;
        assert_eq!(extra.str_field("code"), "sold_out", "no unit is duplicated: {extra:?}");
    }
}
