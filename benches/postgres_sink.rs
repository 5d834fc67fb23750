//! Measures how fast the PostgreSQL sink writes a backlog of events. The baseline writes each event with one
//! INSERT in its own transaction.
//!
//! Both write the same events: a reservation, its payment and its order for each buyer. Both use one
//! connection and the same tables, on a temporary PostgreSQL server with default settings.
//!
//! Run with `cargo bench --bench postgres_sink`. After `--`, `--quick` uses a fiftieth of the orders and
//! `--json` prints one JSON object.

#![allow(clippy::print_stdout, reason = "benchmarks print results")]

#[allow(dead_code, reason = "shared with the tests")]
#[path = "../tests/sinks/postgres/server.rs"]
mod server;
#[allow(dead_code, reason = "shared with the tests")]
#[path = "../tests/sinks/postgres/test_shard.rs"]
mod test_shard;

use std::time::{Duration, Instant};

use clap::Parser;
use engine::{Event, EventPayload};
use harness::{RunOptions, measure_fdatasync_micros, min_median_max};
use serde_json::{Value, json};
use server::{PostgresServer, query_as_text};
use sinks::postgres::Sink;
use test_shard::TestShard;
use tokio_postgres::Client;

const INSERT_RESERVATION: &str = "INSERT INTO flashsale.reservations (id, order_id, product_id, buyer_id, metadata,
        sequence, status, quantity, amount, currency, created_at, expires_at, cluster, shard)
    VALUES ($1::text::uuid, $2::text::uuid, $3, $4, $5::text::jsonb, $6, CASE WHEN $2 IS NULL THEN 'held' ELSE 'paid' END,
        2, 2000, 'eur', now(), now(), 'main', 0)
    ON CONFLICT (id) DO UPDATE SET status = excluded.status, order_id = excluded.order_id, sequence = $6";
const INSERT_ORDER: &str = "INSERT INTO flashsale.orders (id, reservation_id, product_id, buyer_id, metadata, sequence,
        payment_id, status, capture, quantity, returned_quantity, amount, refunded_amount, currency, created_at,
        cluster, shard)
    VALUES ($1::text::uuid, $2::text::uuid, $3, $4, $5::text::jsonb, $6, $7, 'confirmed', 'external', 2, 0, 2000, 0,
        'eur', now(), 'main', 0)";
/// Number of reservations that are made before any of them is paid. It is large enough that the sink never
/// writes a reservation and its payment in the same batch.
const OPEN_HOLD_COUNT: usize = 5_000;

#[tokio::main]
async fn main() {
    let options = RunOptions::parse();
    let order_count = if options.quick { 2_000 } else { 100_000 };
    let server = PostgresServer::start().await;
    let (admin_client, mut round_rates) = (server.connect_as_admin().await, Vec::new());
    for _ in 0..options.round_count() {
        let sink = Sink::new(&server.url().parse().expect("a valid URL")).expect("no certificates to read");
        let mut shard = TestShard::new(0);
        shard.put_product("shoe");
        query_as_text(&admin_client, "DROP SCHEMA IF EXISTS flashsale CASCADE; CHECKPOINT").await;
        shard.resume_delivery(&sink).await.expect("the schema is created");
        place_orders(&mut shard, order_count);
        let baseline_rate =
            insert_one_by_one(&admin_client, shard.pending_events(), options.round_duration()).await;
        query_as_text(&admin_client, "TRUNCATE flashsale.reservations, flashsale.orders").await;

        let (event_count, started_at) = (shard.pending_events().len(), Instant::now());
        shard.deliver(&sink).await.expect("the events are written");
        round_rates.push((event_count as f64 / started_at.elapsed().as_secs_f64(), baseline_rate));
        assert_eq!(
            query_as_text(&admin_client, "SELECT count(*) FROM flashsale.orders").await,
            order_count.to_string()
        );
    }
    let [sink_rate, baseline_rate] =
        [min_median_max(&round_rates, |round| round.0)[1], min_median_max(&round_rates, |round| round.1)[1]];
    let (ratio @ [min, median, max], fdatasync_micros) =
        (min_median_max(&round_rates, |round| round.0 / round.1), measure_fdatasync_micros());
    if options.json {
        let rates = json!({"sink": sink_rate, "insert_per_transaction": baseline_rate});
        println!(
            "{}",
            json!({"orders": order_count, "events_per_second": rates, "ratio": ratio, "fdatasync_us": fdatasync_micros})
        );
    } else {
        println!("sink: {sink_rate:.0} events/s; one INSERT per transaction: {baseline_rate:.0} events/s");
        println!("ratio {median:.1} ({min:.1} to {max:.1}); fdatasync of 4 KiB: {fdatasync_micros:.0} µs");
    }
}

fn place_orders(shard: &mut TestShard, order_count: usize) {
    for first_buyer in (0..order_count).step_by(OPEN_HOLD_COUNT) {
        let buyers = first_buyer..order_count.min(first_buyer + OPEN_HOLD_COUNT);
        let holds =
            Vec::from_iter(buyers.map(|buyer| shard.reserve("shoe", &format!("buyer-{buyer}"), "gift")));
        holds.into_iter().for_each(|hold| _ = shard.confirm(hold));
    }
}

/// Writes events with prepared statements for up to `duration`, and returns the events per second.
async fn insert_one_by_one(client: &Client, events: &[Event], duration: Duration) -> f64 {
    let insert_reservation = client.prepare(INSERT_RESERVATION).await.expect("valid SQL");
    let insert_order = client.prepare(INSERT_ORDER).await.expect("valid SQL");
    let (started_at, mut count) = (Instant::now(), 0);
    for event in events.iter().take_while(|_| started_at.elapsed() < duration) {
        let sequence = event.sequence.cast_signed();
        let result = match &event.payload {
            EventPayload::Reservation(view) => {
                let (id, order) = (view.id.to_string(), view.order.map(|id| id.to_string()));
                let metadata = Value::from_iter(view.metadata.iter()).to_string();
                client
                    .execute(
                        &insert_reservation,
                        &[&id, &order, &&*view.product, &&*view.buyer, &metadata, &sequence],
                    )
                    .await
            }
            EventPayload::Order(view) => {
                let (id, reservation_id, payment) =
                    (view.id.to_string(), view.reservation.to_string(), view.payment.as_deref());
                let metadata = Value::from_iter(view.metadata.iter()).to_string();
                client
                    .execute(
                        &insert_order,
                        &[
                            &id,
                            &reservation_id,
                            &&*view.product,
                            &&*view.buyer,
                            &metadata,
                            &sequence,
                            &payment,
                        ],
                    )
                    .await
            }
            _ => unreachable!("the sale has only holds and orders"),
        };
        count += result.expect("the row is written");
    }
    count as f64 / started_at.elapsed().as_secs_f64()
}
