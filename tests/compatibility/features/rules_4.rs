//! The cases of the features of rules 4.

use std::fs;

use cluster::{NODE_IDS, Product, ProviderApi, SERVICE_TOKEN, http_client_builder, wait_until};
use engine::limits::{CANCELLED_FREE_ORDERS_MAX, DISPUTES_PER_ORDER_MAX};
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::super::recorded_call::json_str;
use super::case::{Case, EMPTY, cart};
use crate::e2e::sign_in::wait_for_mail;

fn count_mail(case: &Case<'_>, address: &str) -> usize {
    let files = fs::read_dir(case.cluster.file_path("outbox")).into_iter().flatten().flatten();
    let texts = files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|it| it == "txt"));
    texts.filter(|path| fs::read_to_string(path).is_ok_and(|mail| mail.contains(address))).count()
}

/// A shard's mail goes out in order, so this waits for the confirmation of a new order on the case's shard.
async fn await_earlier_mail(case: &Case<'_>) {
    let product = Product::on_shard(case.cluster.shard_of(&case.group), &format!("{}-mail", case.group), 9);
    case.cluster.api.put_product_with_fields(&product, json!({"payment": "none"})).await;
    let address = format!("{}@example.org", uuid::Uuid::new_v4());
    case.ok(&format!("POST products/{}/purchases email:{address}", product.id), json!({"quantity": 1})).await;
    wait_for_mail(case.cluster, &[&address]).await;
}

async fn expect_mail_once_active(case: &Case<'_>, address: &str) {
    if case.is_active {
        wait_for_mail(case.cluster, &[address]).await;
    } else {
        await_earlier_mail(case).await;
        assert_eq!(count_mail(case, address), 0, "{address}");
    }
}

pub(super) async fn article_limits(case: &Case<'_>) {
    let sale = case.needs_upgrade("PATCH groups/~", json!({"limit_per_article": true})).await;
    case.expect(&sale["limit_per_article"], json!([null, true]));
}

pub(super) async fn cancelled_entries(case: &Case<'_>) {
    let address = format!("{}@example.org", case.group);
    case.open_queue(Some("2200-01-01T00:00:00Z")).await;
    case.ok(&format!("POST groups/~/queue email:{address}"), EMPTY).await;
    case.ok("POST groups/~/cancellation", EMPTY).await;
    case.await_field("GET groups/~/cancellation", "/status", json!("finished")).await;
    expect_mail_once_active(case, &address).await;
}

pub(super) async fn confirm_options(case: &Case<'_>) {
    let hold = case.hold("ann", EMPTY).await;
    let charges = json!([{"type": "shipping", "amount": 10}]);
    let payment = json!({"payment_reference": "~", "amount": 1200, "currency": "eur", "charges": charges});
    case.needs_upgrade(&format!("POST {hold}/confirm"), payment).await;
    case.expect(&case.ok(&format!("GET {hold}"), EMPTY).await["amount"], json!([1190, 1200]));
}

pub(super) async fn country_domains(case: &Case<'_>) {
    let buyer = if case.is_active { "~" } else { "~+tag" };
    case.open_queue(None).await;
    wait_until(&format!("{buyer} is admitted"), TIMEOUT, async || {
        case.ok("POST groups/~/queue/admissions", json!({"buyer_ids": ["~+tag@outlook.fr"]})).await;
        case.call(&format!("GET groups/~/queue email:{buyer}@outlook.fr"), EMPTY).await.is_success()
    })
    .await;
}

pub(super) async fn free_cancellation_limit(case: &Case<'_>) {
    case.make_free("a").await;
    case.ok("PATCH groups/~", json!({"buyers_cancel_free_orders": true})).await;
    let order_and_cancel = async || {
        let order = case.unpaid_order("ann").await;
        case.call(&format!("POST {order}/cancel ann"), EMPTY).await.status
    };

    for _ in 0..CANCELLED_FREE_ORDERS_MAX {
        assert_eq!(order_and_cancel().await, 200);
    }
    case.expect(&json!(order_and_cancel().await), json!([200, 409]));
}

pub(super) async fn free_cart_lines(case: &Case<'_>) {
    case.make_free("b").await;
    case.ok("PATCH groups/~", json!({"carts": true})).await;
    case.expect(&json!(case.call("POST groups/~/reservations ann", cart()).await.status), json!([409, 201]));
}

pub(super) async fn gates(case: &Case<'_>) {
    case.needs_upgrade("PUT gates/~", json!({"origins": ["https://shop.example"], "max_active": 1})).await;
    case.expect(&case.needs_upgrade("GET gates/~", EMPTY).await["max_active"], json!([null, 1]));
}

pub(super) async fn included_tax(case: &Case<'_>) {
    case.ok("PATCH groups/~", json!({"tax_rates": {"DE": 19}, "tax_included": true})).await;
    let hold = case.hold("ann", json!({"metadata": {"country": "DE"}})).await;
    case.ok(&format!("PATCH {hold}"), json!({"charges": [{"type": "shipping", "amount": 119}]})).await;

    let order = case.confirm(&hold, 1309).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["included_tax_amount"], json!([null, 209]));
}

pub(super) async fn kept_consent(case: &Case<'_>) {
    let consent = json!({"terms_url": "https://shop.example/terms", "terms_accepted_at": "today"});
    let order = case.order(json!({"metadata": consent})).await;
    let cleared = case.ok(&format!("PATCH {order}"), json!({"metadata": null})).await;
    case.expect(&cleared["metadata"], json!([{}, consent]));
}

pub(super) async fn line_refunds(case: &Case<'_>) {
    let order = case.order(EMPTY).await;
    let refund = json!({"lines": [{"product_id": "~.a", "quantity": 1}]});
    case.needs_upgrade(&format!("POST {order}/refunds"), refund).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["refunded_amount"], json!([0, 1190]));
}

/// Clients must not notice whether the leader or their own node shortens a result.
pub(super) async fn minimal_replies(case: &Case<'_>) {
    let client = http_client_builder().build().expect("a client");
    for node in NODE_IDS {
        let url = format!("http://{}/v1/reservations/batch", case.cluster.ports.http_address(node));
        let product = format!("{}.a", case.group);
        let attempt = json!({"product_id": product, "buyer_id": node, "idempotency_key": "k", "quantity": 1});
        wait_until("the hold is minimal", TIMEOUT, async || {
            let request = client.post(&url).bearer_auth(SERVICE_TOKEN).header("Prefer", "return=minimal");
            let response = request.json(&json!({"attempts": [attempt]})).send().await.expect("a response");
            let body: Value = response.json().await.expect("JSON");
            body["results"][0]["reservation_id"].is_string()
        })
        .await;
    }
}

pub(super) async fn no_delivery(case: &Case<'_>) {
    let sale = case.needs_upgrade("PATCH groups/~", json!({"no_delivery": true})).await;
    case.expect(&sale["no_delivery"], json!([null, true]));
}

pub(super) async fn order_code_sets(case: &Case<'_>) {
    case.put_product("a", json!({"requires_code": true})).await;
    case.ok("PUT groups/~/code-sets/crew", json!({"unlocks": ["~.a"]})).await;
    case.ok("POST groups/~/code-sets/crew/codes", json!({"codes": ["CREW-CODE-2030"]})).await;
    let order = case.order(json!({"access_code": "CREW-CODE-2030"})).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["code_set"], json!([null, "crew"]));
}

pub(super) async fn order_notes(case: &Case<'_>) {
    let order = case.order(EMPTY).await;
    case.needs_upgrade(&format!("PUT {order}/note"), json!({"note": "Called"})).await;
    case.expect(&case.ok(&format!("GET {order}/note"), EMPTY).await["note"], json!([null, "Called"]));
}

pub(super) async fn payment_lines(case: &Case<'_>) {
    case.put_product("a", json!({"payment": "provider"})).await;
    case.put_product("b", json!({"payment": "provider"})).await;
    case.ok("PATCH groups/~", json!({"carts": true})).await;
    let hold = case.ok("POST groups/~/reservations ann", cart()).await;

    let (_, intent) = case.pay(&format!("reservations/{}", json_str(&hold["id"])), "ann").await;
    case.expect(&case.provider_metadata(&intent).await["lines"], json!([null, "2"]));
}

pub(super) async fn product_positions(case: &Case<'_>) {
    case.expect(&case.put_product("new", json!({"position": 2})).await["position"], json!([null, 2]));
    case.needs_upgrade("PATCH products/~.a", json!({"position": 1})).await;
}

pub(super) async fn queue_rescheduling(case: &Case<'_>) {
    let times = ["2090-01-01T00:00:00.000Z", "2091-01-01T00:00:00.000Z"];
    case.ok("POST groups/~/schedule", json!({"opens_at": times[0]})).await;
    case.open_queue(Some(times[0])).await;
    case.ok("POST groups/~/schedule", json!({"opens_at": times[1]})).await;
    case.expect(&case.ok("GET groups/~/access", EMPTY).await["queue"]["opens_at"], json!(times));
}

pub(super) async fn quota_sell_out(case: &Case<'_>) {
    case.ok("PUT groups/~/quotas/hall", json!({"capacity": 1, "products": ["~.a", "~.b"]})).await;
    case.order(EMPTY).await;
    case.put_product("b", json!({"opens_at": "2200-01-01T00:00:00Z"})).await;

    case.open_queue(None).await;
    let state = if case.is_active { "sold_out" } else { "waiting_for_stock" };
    case.await_field("GET groups/~/access", "/queue/state", json!(state)).await;
}

pub(super) async fn resent_confirmations(case: &Case<'_>) {
    let order = case.order(EMPTY).await;
    await_earlier_mail(case).await;
    let address = format!("{}@example.org", case.group);
    case.ok(&format!("PATCH {order}"), json!({"metadata": {"email": address}})).await;
    case.needs_upgrade(&format!("POST {order}/confirmation"), EMPTY).await;
    expect_mail_once_active(case, &address).await;
}

pub(super) async fn reusable_codes(case: &Case<'_>) {
    let terms = json!({"skips_queue": true, "reusable_after_refund": true});
    let set = case.needs_upgrade("PUT groups/~/code-sets/crew", terms).await;
    case.expect(&set["reusable_after_refund"], json!([null, true]));
}

pub(super) async fn revocable_stream_tickets(case: &Case<'_>) {
    let product = case.call_with_own_token("GET products/~.a").await;
    case.ok("POST tokens/~/revoke", EMPTY).await;

    let url = format!("http://{}{}", case.cluster.ports.http_address(1), product.str_field("stream_url"));
    let client = http_client_builder().build().expect("a client");
    let status = if case.is_active { 401 } else { 200 };
    wait_until(&format!("the ticket gets {status}"), TIMEOUT, async || {
        client.get(&url).send().await.is_ok_and(|response| response.status() == status)
    })
    .await;
}

pub(super) async fn staff_tokens(case: &Case<'_>) {
    case.needs_upgrade("POST tokens", json!({"name": "~", "role": "viewer"})).await;
    let is_listed = case.ok("GET tokens", EMPTY).await.to_string().contains(&case.group);
    case.expect(&json!(is_listed), json!([false, true]));
}

pub(super) async fn storefront(case: &Case<'_>) {
    case.needs_upgrade("PATCH brand", json!({"color": "#123456"})).await;
    case.expect(&case.ok("GET brand", EMPTY).await["color"], json!([null, "#123456"]));
}

pub(super) async fn trusted_email(case: &Case<'_>) {
    let address = format!("{}@example.org", case.group);
    case.make_free("a").await;
    case.ok("POST products/~.a/purchases ann", json!({"quantity": 1, "metadata": {"email": address}})).await;
    expect_mail_once_active(case, &address).await;
}

pub(super) async fn unpaid_cancellations(case: &Case<'_>) {
    case.put_product("a", json!({"payment": "none"})).await;
    let order = case.unpaid_order("ann").await;
    case.ok("POST groups/~/cancellation", EMPTY).await;
    case.await_field("GET groups/~/cancellation", "/status", json!("finished")).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["status"], json!(["confirmed", "refunded"]));
}

pub(super) async fn urgent_disputes(case: &Case<'_>) {
    let (order, intent) = case.buy_by_card().await;
    let provider = ProviderApi::new(case.cluster);
    for _ in 0..DISPUTES_PER_ORDER_MAX {
        let dispute = provider.open_dispute(&intent).await.assert_ok();
        provider.decide_dispute(&intent, dispute.str_at("/id"), true).await;
    }
    provider.open_dispute(&intent).await.assert_ok();

    case.ok(&format!("POST {order}/sync"), EMPTY).await;
    let status = if case.is_active { "needs_response" } else { "won" };
    case.await_field(&format!("GET {order}"), "/dispute/status", json!(status)).await;
}
