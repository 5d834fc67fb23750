//! Bundles the backend traits so that handlers need only one type parameter.

use std::sync::Arc;

use crate::port::{Lists, Operations, Payments, Sale};

/// Access to each backend trait implementation.
pub(crate) trait Ports: Send + Sync + 'static {
    type Sale: Sale;
    type Lists: Lists;
    type Operations: Operations;
    type Payments: Payments;

    fn sale(&self) -> &Self::Sale;
    fn lists(&self) -> &Self::Lists;
    fn operations(&self) -> &Self::Operations;
    fn payments(&self) -> &Self::Payments;
}

/// The backend implementations that a gateway calls.
pub struct Backend<S, L, O, P> {
    /// Commands and queries.
    pub sale: Arc<S>,
    /// Reservation and order lists.
    pub lists: Arc<L>,
    pub operations: Arc<O>,
    /// The payment provider.
    pub payments: Arc<P>,
}

impl<S: Sale, L: Lists, O: Operations, P: Payments> Ports for Backend<S, L, O, P> {
    type Sale = S;
    type Lists = L;
    type Operations = O;
    type Payments = P;

    fn sale(&self) -> &S {
        &self.sale
    }

    fn lists(&self) -> &L {
        &self.lists
    }

    fn operations(&self) -> &O {
        &self.operations
    }

    fn payments(&self) -> &P {
        &self.payments
    }
}
