//! Bundles the backend traits so that handlers need only one type parameter.

use std::sync::Arc;

use crate::backend_api::{
    AccessBackend, ClusterAdmin, ImportPlanner, PaymentProvider, ReservationAndOrderLister, ShardClient,
    SinkAdmin, StatsSource,
};

/// Gives handlers the implementation of each backend trait.
pub(crate) trait BackendServices: Send + Sync + 'static {
    type ShardClient: ShardClient;
    type ReservationAndOrderLister: ReservationAndOrderLister;
    type ClusterAdmin: ClusterAdmin;
    type PaymentProvider: PaymentProvider;

    fn shard_client(&self) -> &Self::ShardClient;
    fn reservation_and_order_lister(&self) -> &Self::ReservationAndOrderLister;
    fn cluster_admin(&self) -> &Self::ClusterAdmin;
    fn payment_provider(&self) -> &Self::PaymentProvider;
    fn sink_admin(&self) -> &dyn SinkAdmin;
    fn access(&self) -> &dyn AccessBackend;
    fn import_planner(&self) -> &dyn ImportPlanner;
    fn stats_source(&self) -> &dyn StatsSource;
}

/// The services that the HTTP gateway calls to handle requests.
pub struct Backend<I, L, C, P> {
    /// Runs commands and queries on the shards.
    pub shard_client: Arc<I>,
    /// Lists reservations and orders.
    pub reservation_and_order_lister: Arc<L>,
    pub cluster_admin: Arc<C>,
    pub payment_provider: Arc<P>,
    /// Administers the delivery of events to webhooks, PostgreSQL and Kafka.
    pub sink_admin: Arc<dyn SinkAdmin>,
    /// Serves waiting queues, waitlists and draws.
    pub access: Arc<dyn AccessBackend>,
    pub import_planner: Arc<dyn ImportPlanner>,
    pub stats_source: Arc<dyn StatsSource>,
}

impl<I: ShardClient, L: ReservationAndOrderLister, C: ClusterAdmin, P: PaymentProvider> BackendServices
    for Backend<I, L, C, P>
{
    type ShardClient = I;
    type ReservationAndOrderLister = L;
    type ClusterAdmin = C;
    type PaymentProvider = P;

    fn shard_client(&self) -> &I {
        &self.shard_client
    }

    fn reservation_and_order_lister(&self) -> &L {
        &self.reservation_and_order_lister
    }

    fn cluster_admin(&self) -> &C {
        &self.cluster_admin
    }

    fn payment_provider(&self) -> &P {
        &self.payment_provider
    }

    fn sink_admin(&self) -> &dyn SinkAdmin {
        &*self.sink_admin
    }

    fn access(&self) -> &dyn AccessBackend {
        &*self.access
    }

    fn import_planner(&self) -> &dyn ImportPlanner {
        &*self.import_planner
    }

    fn stats_source(&self) -> &dyn StatsSource {
        &*self.stats_source
    }
}
