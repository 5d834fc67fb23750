//! A table of objects of one type, in creation order.

use std::collections::HashMap;

use crate::card::PaymentMethod;
use crate::object::{
    Charge, ConfirmationToken, Customer, Dispute, EarlyFraudWarning, Event, Intent, Refund, Review,
    WebhookEndpoint,
};

/// An object that can be stored in an [`ObjectTable`].
pub(crate) trait StoredObject {
    fn id(&self) -> &str;
    /// Returns the creation time in seconds since the Unix epoch.
    fn created(&self) -> i64;
}

macro_rules! impl_stored_object {
    ($($object:ty),*) => {$(
        impl StoredObject for $object {
            fn id(&self) -> &str {
                &self.id
            }

            fn created(&self) -> i64 {
                self.created
            }
        }
    )*};
}

impl_stored_object!(
    Intent,
    Charge,
    Refund,
    Dispute,
    Review,
    EarlyFraudWarning,
    Customer,
    ConfirmationToken,
    Event,
    WebhookEndpoint,
    PaymentMethod
);

/// Objects in creation order, indexed by id. Objects are never removed.
#[derive(Debug)]
pub(crate) struct ObjectTable<T> {
    rows: Vec<T>,
    index_by_id: HashMap<String, usize>,
}

impl<T> Default for ObjectTable<T> {
    fn default() -> ObjectTable<T> {
        ObjectTable { rows: Vec::new(), index_by_id: HashMap::new() }
    }
}

impl<T: StoredObject> ObjectTable<T> {
    pub(crate) fn get(&self, id: &str) -> Option<&T> {
        self.index_by_id.get(id).and_then(|index| self.rows.get(*index))
    }

    /// Replaces the object with the same id, or appends a new one.
    pub(crate) fn put(&mut self, object: T) {
        match self.index_by_id.get(object.id()).and_then(|index| self.rows.get_mut(*index)) {
            Some(row) => *row = object,
            None => {
                self.index_by_id.insert(object.id().to_owned(), self.rows.len());
                self.rows.push(object);
            }
        }
    }

    /// Returns the index of an object in creation order.
    pub(crate) fn position(&self, id: &str) -> Option<usize> {
        self.index_by_id.get(id).copied()
    }

    /// Returns all objects, oldest first.
    pub(crate) fn rows(&self) -> &[T] {
        &self.rows
    }
}
