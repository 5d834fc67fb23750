//! A table of objects of one type, in creation order.

use std::collections::HashMap;

use crate::object::charge::Charge;
use crate::object::endpoint::Endpoint;
use crate::object::event::Event;
use crate::object::intent::Intent;
use crate::object::method::Method;
use crate::object::refund::Refund;

/// An object that can be stored in an [`ObjectTable`].
pub(crate) trait Object {
    fn id(&self) -> &str;
    /// Returns the creation time in seconds since the Unix epoch.
    fn created(&self) -> i64;
}

macro_rules! objects {
    ($($object:ty),*) => {$(
        impl Object for $object {
            fn id(&self) -> &str {
                &self.id
            }

            fn created(&self) -> i64 {
                self.created
            }
        }
    )*};
}

objects!(Intent, Charge, Refund, Event, Endpoint, Method);

/// Objects in creation order, indexed by id. Objects are never removed.
#[derive(Debug)]
pub(crate) struct Shelf<T> {
    rows: Vec<T>,
    places: HashMap<String, usize>,
}

impl<T> Default for Shelf<T> {
    fn default() -> Shelf<T> {
        Shelf { rows: Vec::new(), places: HashMap::new() }
    }
}

impl<T: Object> Shelf<T> {
    pub(crate) fn get(&self, id: &str) -> Option<&T> {
        self.places.get(id).and_then(|place| self.rows.get(*place))
    }

    /// Replaces the object with the same id, or appends a new one.
    pub(crate) fn put(&mut self, object: T) {
        match self.places.get(object.id()).and_then(|place| self.rows.get_mut(*place)) {
            Some(row) => *row = object,
            None => {
                self.places.insert(object.id().to_owned(), self.rows.len());
                self.rows.push(object);
            }
        }
    }

    /// Returns the index of an object in creation order.
    pub(crate) fn place(&self, id: &str) -> Option<usize> {
        self.places.get(id).copied()
    }

    /// Returns all objects, oldest first.
    pub(crate) fn rows(&self) -> &[T] {
        &self.rows
    }
}
