//! Bundles the backend traits so that handlers need only one type parameter.

use std::sync::Arc;

use crate::backend_api::{
    ClusterAdmin, ImportPlanner, Inventory, ListReader, PaymentProvider, SinkAdmin, StatsSource,
    WaitingListBackend,
};

/// Gives handlers the implementation of each backend trait.
pub(crate) trait BackendServices: Send + Sync + 'static {
    type Inventory: Inventory;
    type Lists: ListReader;
    type ClusterAdmin: ClusterAdmin;
    type Payments: PaymentProvider;

    fn inventory(&self) -> &Self::Inventory;
    fn lists(&self) -> &Self::Lists;
    fn cluster_admin(&self) -> &Self::ClusterAdmin;
    fn payments(&self) -> &Self::Payments;
    fn sinks(&self) -> &dyn SinkAdmin;
    fn waiting_lists(&self) -> &dyn WaitingListBackend;
    fn imports(&self) -> &dyn ImportPlanner;
    fn statistics(&self) -> &dyn StatsSource;
}

/// The services that the HTTP gateway calls to handle requests.
pub struct Backend<I, L, C, P> {
    /// Runs commands and queries on the shards.
    pub inventory: Arc<I>,
    /// Lists reservations and orders.
    pub lists: Arc<L>,
    pub cluster_admin: Arc<C>,
    pub payments: Arc<P>,
    /// Administers the delivery of events to webhooks, PostgreSQL and Kafka.
    pub sinks: Arc<dyn SinkAdmin>,
    /// Serves waiting queues, waitlists and lottery draws.
    pub waiting_lists: Arc<dyn WaitingListBackend>,
    pub imports: Arc<dyn ImportPlanner>,
    pub statistics: Arc<dyn StatsSource>,
}

impl<I: Inventory, L: ListReader, C: ClusterAdmin, P: PaymentProvider> BackendServices
    for Backend<I, L, C, P>
{
    type Inventory = I;
    type Lists = L;
    type ClusterAdmin = C;
    type Payments = P;

    fn inventory(&self) -> &I {
        &self.inventory
    }

    fn lists(&self) -> &L {
        &self.lists
    }

    fn cluster_admin(&self) -> &C {
        &self.cluster_admin
    }

    fn payments(&self) -> &P {
        &self.payments
    }

    fn sinks(&self) -> &dyn SinkAdmin {
        &*self.sinks
    }

    fn waiting_lists(&self) -> &dyn WaitingListBackend {
        &*self.waiting_lists
    }

    fn imports(&self) -> &dyn ImportPlanner {
        &*self.imports
    }

    fn statistics(&self) -> &dyn StatsSource {
        &*self.statistics
    }
}
