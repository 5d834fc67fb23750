//! Bundles the backend traits. They are trait objects, so that the handlers are compiled once, in this crate.

use std::sync::Arc;

use super::{
    AccessBackend, ClusterAdmin, ImportPlanner, PaymentProvider, ReservationAndOrderLister, ShardClient,
    SinkAdmin, StatsSource,
};

/// The services that the HTTP gateway calls to handle requests.
pub struct Backend {
    /// Runs commands and queries on the shards.
    pub shard_client: Arc<dyn ShardClient>,
    /// Lists reservations and orders.
    pub reservation_and_order_lister: Arc<dyn ReservationAndOrderLister>,
    pub cluster_admin: Arc<dyn ClusterAdmin>,
    pub payment_provider: Arc<dyn PaymentProvider>,
    /// Administers the delivery of events to webhooks, PostgreSQL and Kafka.
    pub sink_admin: Arc<dyn SinkAdmin>,
    /// Serves waiting queues, waitlists and draws.
    pub access: Arc<dyn AccessBackend>,
    pub import_planner: Arc<dyn ImportPlanner>,
    pub stats_source: Arc<dyn StatsSource>,
}
