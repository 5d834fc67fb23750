//! The event consumers of a test in which all consumers refuse connections during a sale: a webhook receiver,
//! PostgreSQL and, with the `kafka` feature, Kafka.

use std::future::IntoFuture;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use cluster::wait_until;
use engine::{EventId, OrderId};
use serde_json::Value;
use tokio::net::TcpSocket;

use super::{SHARD_COUNT, step_timeout};
#[cfg(feature = "kafka")]
use crate::kafka::{broker, consumer::Consumer};
use crate::postgres::server::PostgresServer;

/// An order that reached a consumer, with the sequence number of its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DeliveredOrder {
    pub(super) order: OrderId,
    pub(super) sequence: u64,
}

impl DeliveredOrder {
    fn from_event(event: &Value) -> DeliveredOrder {
        let id: EventId = event["id"].as_str().and_then(|id| id.parse().ok()).expect("an event id");
        let order = event["data"]["id"].as_str().and_then(|id| id.parse().ok()).expect("an order id");
        // An event id stores the event's sequence number in place of its random bits. `random_bits` also
        // returns the two UUID variant bits above that number, so clear them.
        DeliveredOrder { order, sequence: id.random_bits() << 2 >> 2 }
    }
}

pub(super) struct Destinations {
    webhook_socket: Option<TcpSocket>,
    webhook_orders: Arc<Mutex<Vec<DeliveredOrder>>>,
    postgres: PostgresServer,
    postgres_socket: Option<TcpSocket>,
    #[cfg(feature = "kafka")]
    kafka: Arc<Mutex<broker::Broker>>,
}

/// Binds a port without listening, so that connections are refused and no other socket takes the port.
fn reserve_port(port: u16) -> TcpSocket {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("the option is set");
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).expect("the port is free");
    socket
}

impl Destinations {
    pub(super) const COUNT: usize = if cfg!(feature = "kafka") { 3 } else { 2 };

    /// Prepares all destinations, but starts only PostgreSQL.
    pub(super) async fn prepare() -> Destinations {
        #[cfg(feature = "kafka")]
        let kafka = tokio::task::spawn_blocking(|| broker::Broker::prepare("auto.create.topics.enable=true"));
        Destinations {
            webhook_socket: Some(reserve_port(0)),
            webhook_orders: Arc::default(),
            postgres: PostgresServer::start().await,
            postgres_socket: None,
            #[cfg(feature = "kafka")]
            kafka: Arc::new(Mutex::new(kafka.await.expect("the broker is prepared"))),
        }
    }

    pub(super) fn config_sections(&self) -> String {
        let webhook_address = self.webhook_socket.as_ref().and_then(|socket| socket.local_addr().ok());
        let sections = [
            format!(
                "[[webhook]]\nname = \"webhook\"\nurl = \"http://{}/\"\nevents = [\"order\"]\n\
                 secrets = [\"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\"]",
                webhook_address.expect("the receiver has not started")
            ),
            format!("[[sink]]\nname = \"postgres\"\ntype = \"postgres\"\nurl = \"{}\"", self.postgres.url()),
            #[cfg(feature = "kafka")]
            format!(
                "[[sink]]\nname = \"kafka\"\ntype = \"kafka\"\nbrokers = [\"{}\"]\ntopics = [\"order=orders\"]",
                self.kafka.lock().expect("lock is not poisoned").plaintext_address
            ),
        ];
        format!("\n{}\n", sections.join("\n\n"))
    }

    /// Stops PostgreSQL once it has the products and a delivery cursor for every shard. Without cursors,
    /// flashsale would later copy its current state to PostgreSQL instead of delivering the stored events.
    pub(super) async fn stop_postgres_once_synced(&mut self, product_count: usize) {
        const IS_SYNCED_SQL: &str = "SELECT (SELECT count(*) FROM flashsale.products) = $1
            AND (SELECT count(sequence) FROM flashsale.cursors) = $2";
        let (admin, product_count) =
            (self.postgres.connect_as_admin().await, i64::try_from(product_count).expect("few products"));
        wait_until("PostgreSQL has the products", step_timeout(), async || {
            admin
                .query_one(IS_SYNCED_SQL, &[&product_count, &i64::from(SHARD_COUNT)])
                .await
                .is_ok_and(|row| row.get(0))
        })
        .await;
        self.postgres.stop();
        self.postgres_socket = Some(reserve_port(self.postgres.port));
    }

    #[cfg(feature = "kafka")]
    pub(super) async fn start_kafka(&self) {
        let kafka = Arc::clone(&self.kafka);
        let start = move || kafka.lock().expect("lock is not poisoned").start();
        tokio::task::spawn_blocking(start).await.expect("the broker starts");
    }

    pub(super) async fn start_postgres_and_webhook(&mut self) {
        self.postgres_socket = None;
        self.postgres.restart(&[]).await;
        let delivered_orders = Arc::clone(&self.webhook_orders);
        let receive = async move |body: Bytes| {
            let body: Value = serde_json::from_slice(&body).expect("the body is JSON");
            let events = body["data"].as_array().expect("a list").iter().map(DeliveredOrder::from_event);
            delivered_orders.lock().expect("lock is not poisoned").extend(events);
        };
        let socket = self.webhook_socket.take().expect("the receiver starts once");
        let listener = socket.listen(16).expect("the socket listens");
        drop(tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future()));
    }

    /// Returns what each consumer has received, in the order of arrival. A topic has no end, so Kafka is read
    /// until `order_count` distinct orders have arrived.
    #[cfg_attr(not(feature = "kafka"), allow(unused_variables))]
    pub(super) async fn delivered_orders(
        &self,
        order_count: usize,
    ) -> [(&'static str, Vec<DeliveredOrder>); Self::COUNT] {
        let webhook = std::mem::take(&mut *self.webhook_orders.lock().expect("lock is not poisoned"));
        [
            ("webhook", webhook),
            ("postgres", self.read_postgres().await),
            #[cfg(feature = "kafka")]
            ("kafka", self.read_kafka(order_count).await),
        ]
    }

    async fn read_postgres(&self) -> Vec<DeliveredOrder> {
        // Sort by `xmin`, the id of the transaction that wrote the row, to get the order of arrival.
        let sql = "SELECT id::text, sequence FROM flashsale.orders ORDER BY xmin::text::bigint, sequence";
        let rows = self.postgres.connect_as_admin().await.query(sql, &[]).await.expect("the orders are read");
        let to_delivered_order = |row: tokio_postgres::Row| DeliveredOrder {
            order: row.get::<_, &str>(0).parse().expect("an order id"),
            sequence: row.get::<_, i64>(1).cast_unsigned(),
        };
        rows.into_iter().map(to_delivered_order).collect()
    }

    #[cfg(feature = "kafka")]
    async fn read_kafka(&self, order_count: usize) -> Vec<DeliveredOrder> {
        let mut consumer = Consumer::start(&self.kafka.lock().expect("lock is not poisoned"), "orders");
        let (mut delivered_orders, mut distinct_orders) = (Vec::new(), std::collections::HashSet::new());
        while distinct_orders.len() < order_count {
            let record = consumer.next().await;
            let event: Value = serde_json::from_slice(record.value.as_bytes()).expect("the value is JSON");
            assert_eq!(event["data"]["product_id"], record.key);
            let delivered_order = DeliveredOrder::from_event(&event);
            distinct_orders.insert(delivered_order.order);
            delivered_orders.push(delivered_order);
        }
        delivered_orders
    }
}
