//! Resolves peers' host names in the background. A lookup can take longer than a dial may, for example when the first
//! name server is silent, so it must outlive the dial that started it.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Mutex;

use tokio::sync::watch;

use crate::blocking::lock;

/// Several times the nodes of the largest cluster. Only former addresses could fill it.
const NAMES_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct NameCache(Mutex<BTreeMap<String, watch::Sender<Resolution>>>);

/// What is known about one `host:port`.
#[derive(Debug, Default)]
pub(super) struct Resolution {
    /// The result of the last lookup that succeeded, in the resolver's order of preference.
    pub(super) addresses: Vec<SocketAddr>,
    /// Why the last lookup failed, if it did.
    pub(super) error: Option<String>,
    pub(super) is_pending: bool,
}

impl NameCache {
    /// Starts a lookup of `name`, unless one is pending.
    pub(super) fn refresh(&self, name: &str) -> watch::Receiver<Resolution> {
        let mut names = lock(&self.0);
        if names.len() >= NAMES_MAX {
            names.retain(|_, resolution| resolution.borrow().is_pending);
        }

        let resolution = names.entry(name.to_owned()).or_default();
        if resolution.send_if_modified(|known| !std::mem::replace(&mut known.is_pending, true)) {
            let sender = resolution.clone();
            let name = name.to_owned();
            // A lookup cannot be cancelled, and on tokio's blocking pool it would delay the node's shutdown.
            let thread = std::thread::Builder::new().name("resolver".to_owned());
            if let Err(error) =
                thread.spawn(move || finish(&sender, name.to_socket_addrs().map(Vec::from_iter)))
            {
                finish(resolution, Err(error));
            }
        }
        resolution.subscribe()
    }
}

fn finish(resolution: &watch::Sender<Resolution>, result: io::Result<Vec<SocketAddr>>) {
    resolution.send_modify(|known| {
        known.is_pending = false;
        known.error = result.as_ref().err().map(ToString::to_string);
        if let Ok(addresses) = result {
            known.addresses = addresses;
        }
    });
}
