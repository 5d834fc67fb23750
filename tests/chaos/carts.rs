//! Tests carts of three ticket types in one quota, with single-use codes, expiries, returns and leader kills.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::invariants::check_cluster_state;
use cluster::{
    Api, ApiRequest, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, Product, TestRng,
    cancel_reservation_request, if_short_run_else, let_time_pass, pay_request, wait_until, wait_until_some,
};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use reqwest::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(120);
const TICKETS: [&str; 3] = ["hall.adult", "hall.child", "hall.vip"];
const QUOTA_PATH: &str = "/v1/groups/hall/quotas/room";
const CODE_COUNT: u64 = 20;

/// A buyer's lines depend only on their number.
fn lines_of(buyer: u64) -> Vec<(&'static str, u64)> {
    let tickets: &[usize] = [&[0, 1][..], &[1, 0], &[0], &[2, 0], &[1, 2, 0]][(buyer % 5) as usize];
    tickets.iter().map(|&ticket| (TICKETS[ticket], 1 + (buyer / 5 + ticket as u64) % 2)).collect()
}

fn code_of(buyer: u64) -> String {
    format!("vip-code-{}", buyer / 5 % CODE_COUNT)
}

async fn admin(api: &Api, request: ApiRequest) -> Value {
    let response = api.call(1, &request.with_admin_token()).await;
    assert!(response.is_success(), "{response:?}");
    response.body
}

async fn create_sale(api: &Api, seats: u64) {
    for id in TICKETS {
        let product = Product::new(id, seats * 4 / 5).with_provider_payment().with_hold_seconds(2);
        let fields = json!({ "max_per_buyer": 2, "requires_code": id == TICKETS[2] });
        assert!(api.put_product_with_fields(&product, fields).await.is_success());
    }
    let codes: Vec<_> = (0..CODE_COUNT).map(|number| code_of(number * 5)).collect();
    for (method, path, body) in [
        (Method::PATCH, "/v1/groups/hall", json!({ "carts": true })),
        (Method::PUT, QUOTA_PATH, json!({ "capacity": seats, "products": TICKETS })),
        (Method::PUT, "/v1/groups/hall/code-sets/vip", json!({ "unlocks": [TICKETS[2]] })),
        (Method::POST, "/v1/groups/hall/code-sets/vip/codes", json!({ "codes": codes })),
    ] {
        admin(api, ApiRequest::new(method, path).body(body)).await;
    }
}

async fn run_buyer(api: &Api, seed: u64, number: u64) {
    let (rng, buyer, lines) = (&mut TestRng::new(seed, number), number.to_string(), lines_of(number));
    let body: Vec<_> =
        lines.iter().map(|(id, quantity)| json!({ "product_id": id, "quantity": quantity })).collect();
    let request = ApiRequest::post("/v1/groups/hall/reservations").buyer(&buyer).idempotency_key("cart");
    let request = request.body(json!({ "lines": body, "access_code": code_of(number) }));
    // Spreads the crowd over several expiries.
    let_time_pass(Duration::from_millis(rng.next_below(150))).await;
    let cart = api.call(rng.pick(&NODE_IDS), &request).await;
    if !cart.is_success() {
        return assert!(["sold_out", "access_code_refused"].contains(&cart.str_field("code")), "{cart:?}");
    }
    let (id, node) = (cart.str_field("id"), rng.pick(&NODE_IDS));
    match rng.next_below(10) {
        0..=1 => drop(api.call(node, &cancel_reservation_request(id, &buyer)).await),
        2..=4 => {
            let is_paying =
                api.call(node, &pay_request(id, &buyer, "pay", "pm_card_visa")).await.is_success();
            if is_paying && rng.next_below(3) == 0 {
                return_one_seat(api, id, rng.pick(&lines).0).await;
            }
        }
        _ => {}
    }
}

async fn return_one_seat(api: &Api, reservation: &str, product: &str) {
    let order = wait_until_some("the payment ends", TIMEOUT, async || {
        let hold = admin(api, ApiRequest::get(format!("/v1/reservations/{reservation}"))).await;
        (hold["status"] != "paying").then(|| hold["order_id"].as_str().map(str::to_owned))
    });
    let Some(order) = order.await else { return };
    let request =
        ApiRequest::post(format!("/v1/orders/{order}/returns")).with_admin_token().idempotency_key("return");
    let request = request.body(json!({ "product_id": product, "quantity": 1 }));
    wait_until("the capture allows a return", TIMEOUT, async || api.call(1, &request).await.is_success())
        .await;
}

async fn sell_remaining_seats(api: &Api, seats: u64) {
    let next = Cell::new(0);
    let purchase = async |number: u64| {
        let request = ApiRequest::post(format!("/v1/products/{}/purchases", TICKETS[(number % 2) as usize]));
        let request = request.buyer(format!("single-{number}")).idempotency_key("seat");
        api.call(1, &request.body(json!({ "quantity": 1, "payment_method": "pm_card_visa" }))).await
    };
    wait_until("every seat is sold", TIMEOUT, async || {
        let usage = &admin(api, ApiRequest::get(QUOTA_PATH)).await["usage"];
        let count = usage["available"].as_u64().expect("a count").min(20) + 1;
        let first = next.replace(next.get() + count);
        join_all((first..first + count).map(purchase)).await;
        usage["sold"] == seats
    })
    .await;
}

/// The seats and codes that are taken according to the events alone.
#[derive(Default)]
struct Recount {
    seats_by_ticket: BTreeMap<String, u64>,
    reservations: BTreeSet<String>,
    codes: BTreeSet<String>,
    event_counts: BTreeMap<String, u64>,
}

impl Recount {
    fn add(&mut self, event: &Value) {
        let (data, text) = (&event["data"], |value: &Value| value.as_str().expect("a string").to_owned());
        let line = |line: &Value| (text(&line["product_id"]), line["quantity"].as_u64().expect("a count"));
        let kind = data["status"].as_str().unwrap_or("return");
        *self.event_counts.entry(kind.to_owned()).or_default() += 1;
        let (lines, takes) = match kind {
            "return" => (vec![line(data)], false),
            _ => (
                data["lines"].as_array().expect("lines").iter().map(line).collect(),
                !matches!(kind, "expired" | "cancelled"),
            ),
        };
        if kind != "return" {
            let id = text(&data["id"]);
            if !if takes { self.reservations.insert(id) } else { self.reservations.remove(&id) } {
                return;
            }
            if let Ok(buyer) = text(&data["buyer_id"]).parse() {
                assert!(
                    lines.iter().map(|(id, units)| (&**id, *units)).eq(lines_of(buyer)),
                    "a partial cart: {data}"
                );
                if lines.iter().any(|(id, _)| id == TICKETS[2]) {
                    let code = code_of(buyer);
                    assert!(
                        if takes { self.codes.insert(code) } else { self.codes.remove(&code) },
                        "a code's second use: {data}"
                    );
                }
            }
        }
        for (id, units) in lines {
            let seats = self.seats_by_ticket.entry(id).or_default();
            *seats = if takes { *seats + units } else { *seats - units };
        }
    }
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn carts_fill_a_quota_exactly_despite_leader_kills() {
    let (buyer_count, seats) = if_short_run_else((3_000, 100), (20_000, 500));
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    let (api, seed, is_done) = (&cluster.api.clone(), cluster.seed, Cell::new(false));
    let mut page = admin(api, ApiRequest::get("/v1/events?after=now")).await;
    create_sale(api, seats).await;

    let buyers = async {
        stream::iter(0..buyer_count).for_each_concurrent(32, |number| run_buyer(api, seed, number)).await;
        is_done.set(true);
    };
    let killer = async {
        let (mut rng, mut kill_count) = (TestRng::new(seed, u64::MAX), 0);
        while !is_done.get() {
            let_time_pass(Duration::from_millis(500 + rng.next_below(2_500))).await;
            let leader = cluster.leader_of(TICKETS[0]).await;
            cluster.kill(&[leader]);
            cluster.start_and_wait(&[leader]).await;
            kill_count += 1;
        }
        kill_count
    };
    let ((), kill_count) = tokio::join!(Box::pin(buyers), Box::pin(killer));
    sell_remaining_seats(api, seats).await;
    provider.wait_until_settled().await;
    api.wait_for_payment_tasks(&NODE_IDS, 0, TIMEOUT).await;
    check_cluster_state(&cluster, &[]).await;

    let mut recount = Recount::default();
    page["has_more"] = true.into();
    while page["has_more"] == true {
        let after = page["next_cursor"].as_str().expect("a cursor");
        page = admin(
            api,
            ApiRequest::get(format!("/v1/events?limit=100&types=reservation,return&after={after}")),
        )
        .await;
        for event in page["data"].as_array().expect("events") {
            recount.add(event);
            assert!(recount.seats_by_ticket.values().sum::<u64>() <= seats, "oversold by {event}");
        }
    }
    assert_eq!(recount.seats_by_ticket.values().sum::<u64>(), seats);
    for (id, sold) in &recount.seats_by_ticket {
        assert_eq!(
            admin(api, ApiRequest::get(format!("/v1/products/{id}"))).await["current_stock"]["sold"],
            *sold
        );
    }
    let counts = &recount.event_counts;
    eprintln!("{kill_count} kills, {} codes used, events: {counts:?}", recount.codes.len());
    assert!(["expired", "cancelled", "paid"].iter().all(|&kind| counts.contains_key(kind)), "{counts:?}");
    let report = cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await;
    assert!(report.status == 0 && report.stdout.starts_with("no differences"), "{report:?}");
}
