//! Tests that a search finds the same orders in memory and in the archive, and no erased buyer.

use cluster::{ApiRequest, ClusterSettings, NODE_IDS};

use super::backdated_sale::{BackdatedSale, id_of};

async fn search(sale: &BackdatedSale, node: u64, text: &str) -> Vec<String> {
    let orders = sale.list_all_pages(node, &ApiRequest::get(format!("/v1/orders?search={text}"))).await;
    orders.iter().map(|order| id_of(order).to_owned()).collect()
}

#[tokio::test]
async fn search_covers_live_and_archived_orders_until_the_buyer_is_erased() {
    let mut sale = BackdatedSale::start(ClusterSettings::light_load()).await;
    for product in ["shoe", "hat"] {
        sale.put_product(product, serde_json::json!({})).await;
    }
    let bob = sale.buy("shoe", "bob", "pay-bob").await;
    let mut anns = Vec::new();
    for (number, product) in ["shoe", "hat", "shoe", "shoe"].into_iter().enumerate() {
        anns.insert(0, sale.buy(product, "ann", &format!("pay-{number}")).await);
    }
    let assert_found = async |sale: &BackdatedSale, node, anns: &[String]| {
        assert_eq!(search(sale, node, "ANN@example.com").await, anns);
        for text in ["Bob@Example.com", "pay-bob", &bob, &format!("%23{}", &bob[28..])] {
            assert_eq!(search(sale, node, text).await, [&*bob], "{text}");
        }
    };
    assert_found(&sale, 1, &anns).await;
    sale.archive_and_advance_clocks(&["shoe"], 4).await;
    assert_found(&sale, 2, &anns).await;

    let list = sale.cluster.run_cli(&NODE_IDS, "order list --search bob@example.com").await.stdout;
    assert!(list.contains(&bob) && list.lines().count() == 2, "{list}");
    let download = ApiRequest::get("/v1/orders/export").with_admin_token();
    let export = sale.cluster.run_cli(&NODE_IDS, "order export").await.stdout;
    assert_eq!(sale.cluster.api.client.send_for_text(2, &download).await, Some(export));

    for command in ["product archive hat", "buyer erase ann"] {
        sale.cluster.run_cli(&NODE_IDS, command).await.assert_success();
    }
    for node in NODE_IDS {
        assert_found(&sale, node, &[]).await;
    }
}
