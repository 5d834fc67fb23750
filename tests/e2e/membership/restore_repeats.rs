//! Tests that a restore revives neither a token nor an erased buyer.

use std::fs;

use cluster::{ADMIN_TOKEN, ApiRequest, SERVICE_TOKEN, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::scheduled_backups::{start_single_node, wait_for_backup};
use crate::e2e::archive::backdated_sale::{BackdatedSale, TIMEOUT, id_of};

async fn cli(sale: &BackdatedSale, command: &str) -> Value {
    sale.cluster.run_cli(&[1], &format!("{command} --json")).await.json()
}

async fn status_with(sale: &BackdatedSale, token: &'static str) -> u16 {
    sale.send(&ApiRequest::get("/v1/orders").bearer_token(token)).await.status
}

async fn cancel(sale: &BackdatedSale, hold: &str, buyer: &str) {
    let request = ApiRequest::new(Method::DELETE, format!("/v1/reservations/{hold}"));
    sale.send_expecting_success(&request.with_admin_token().buyer(buyer)).await;
}

async fn feed_has(sale: &BackdatedSale, buyer: &str) -> bool {
    let page = sale.get("/v1/events?limit=100&types=reservation,order").await;
    assert_eq!(page["has_more"], false);
    page.to_string().contains(&format!("{buyer}@example.com"))
}

#[tokio::test]
async fn earlier_backup_ends_staff_tokens_and_repeats_later_erasures_and_revocations() {
    let mut sale = start_single_node("url = 'backups'").await;
    let staff = cli(&sale, "token create Ben --role admin").await["token"]
        .as_str()
        .expect("a token")
        .to_owned()
        .leak();
    cli(&sale, "token create Warehouse --role stock").await;
    sale.buy("shoe", "erika", "erika").await;
    sale.buy("shoe", "stays", "stays").await;
    sale.put_product("shoe.b", json!({})).await;
    let mut holds = Vec::new();
    for buyer in ["holding", "returning"] {
        holds.push((sale.reserve("shoe", buyer, buyer).await.str_field("id").to_owned(), buyer));
    }
    let earlier = wait_for_backup(&sale.cluster).await;

    for (hold, buyer) in &holds {
        cancel(&sale, hold, buyer).await;
    }
    for buyer in ["erika", "holding", "returning", "unknown"] {
        cli(&sale, &format!("buyer erase {buyer} --force")).await;
    }
    let tokens = cli(&sale, "token list").await;
    let service = tokens["data"].as_array().into_iter().flatten().find(|token| token["role"] == "service");
    cli(
        &sale,
        &format!("token revoke {}", service.and_then(|token| token["name"].as_str()).expect("a name")),
    )
    .await;
    wait_for_backup(&sale.cluster).await;
    sale.cluster.kill(&[1]);

    let config = sale.cluster.write_other_cluster_config("restored", &[1], false);
    let restore = format!("restore --from backups --backup {} --config restored.toml", id_of(&earlier));
    let text = fs::read_to_string(&config).expect("the configuration");
    let only_revoked_admin =
        text.replace(SERVICE_TOKEN, "another-service-token").replace(ADMIN_TOKEN, SERVICE_TOKEN);
    fs::write(&config, only_revoked_admin).expect("the file is written");
    sale.cluster.run_cli(&[], &restore).await.assert_fails(2, "no admin token would work");

    fs::write(&config, text).expect("the file is written");
    let output = sale.cluster.run_cli(&[], &restore).await;
    output.assert_success();
    assert!(output.stdout.contains(": Ben, Warehouse\n"), "{output:?}");
    assert!(output.stdout.contains("erasures: 3, revocations: 1"), "{output:?}");
    assert!(output.stderr.contains("uses the token Warehouse"), "{output:?}");

    sale.cluster.start_node_with_config(1, &config);
    sale.cluster.wait_until_ready().await;
    assert_eq!([status_with(&sale, staff).await, status_with(&sale, SERVICE_TOKEN).await], [401, 401]);
    let buyers = Vec::from_iter(sale.all_orders(1).await.into_iter().map(|order| order["buyer_id"].clone()));
    assert_eq!(buyers, [json!("stays"), json!("[erased]")]);
    assert!(!feed_has(&sale, "erika").await && feed_has(&sale, "holding").await);
    cli(&sale, "token create Ben --role admin").await;

    // The other two have open holds. One of them gives a new address before the old hold has ended.
    cli(&sale, "cluster resume").await;
    let new_hold = ApiRequest::post("/v1/products/shoe.b/reservations")
        .with_admin_token()
        .buyer("returning")
        .idempotency_key("new");
    let new_hold = sale.send_expecting_success(&new_hold.body(json!({"quantity": 1}))).await;
    holds.push((id_of(&new_hold).to_owned(), "returning"));
    for (hold, buyer) in &holds {
        cancel(&sale, hold, buyer).await;
    }

    let repeats = sale.cluster.file_path("restored/node-1/repeats");
    assert!(repeats.with_file_name("identity").exists());
    wait_until("every repeat is done", TIMEOUT, async || !repeats.exists()).await;
    assert!(!feed_has(&sale, "holding").await && feed_has(&sale, "returning").await);
    sale.assert_clean_audit().await;
}
