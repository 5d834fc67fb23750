//! Bundles the backend traits so that handlers need only one type parameter.

use std::sync::Arc;

use crate::port::{ClusterAdmin, FairAccess, ImportPlanner, Inventory, Lists, Payments, Sinks, Statistics};

/// Access to each backend trait implementation.
pub(crate) trait Ports: Send + Sync + 'static {
    type Inventory: Inventory;
    type Lists: Lists;
    type ClusterAdmin: ClusterAdmin;
    type Payments: Payments;

    fn inventory(&self) -> &Self::Inventory;
    fn lists(&self) -> &Self::Lists;
    fn cluster_admin(&self) -> &Self::ClusterAdmin;
    fn payments(&self) -> &Self::Payments;
    fn sinks(&self) -> &dyn Sinks;
    fn access(&self) -> &dyn FairAccess;
    fn imports(&self) -> &dyn ImportPlanner;
    fn statistics(&self) -> &dyn Statistics;
}

/// The backend implementations that a gateway calls.
pub struct Backend<I, L, C, P> {
    /// Commands and queries.
    pub inventory: Arc<I>,
    /// Reservation and order lists.
    pub lists: Arc<L>,
    pub cluster_admin: Arc<C>,
    /// The payment provider.
    pub payments: Arc<P>,
    /// Delivery of events to webhooks, PostgreSQL and Kafka.
    pub sinks: Arc<dyn Sinks>,
    /// Queues, waitlists and draws (lotteries).
    pub access: Arc<dyn FairAccess>,
    pub imports: Arc<dyn ImportPlanner>,
    pub statistics: Arc<dyn Statistics>,
}

impl<I: Inventory, L: Lists, C: ClusterAdmin, P: Payments> Ports for Backend<I, L, C, P> {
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

    fn sinks(&self) -> &dyn Sinks {
        &*self.sinks
    }

    fn access(&self) -> &dyn FairAccess {
        &*self.access
    }

    fn imports(&self) -> &dyn ImportPlanner {
        &*self.imports
    }

    fn statistics(&self) -> &dyn Statistics {
        &*self.statistics
    }
}
