//! Finds the URL of each node's console.

use std::collections::BTreeMap;

use config::{Config, TlsConfig};

pub(super) struct ConsoleUrls {
    scheme: &'static str,
    /// The advertised address of the `admin` listener of each configured node, if it has one.
    admin_addresses: BTreeMap<u64, Option<String>>,
}

impl ConsoleUrls {
    pub(super) fn new(config: &Config) -> ConsoleUrls {
        let uses_https = config.tls.as_ref().is_some_and(TlsConfig::is_https_enabled);
        let admin_addresses = config
            .nodes
            .iter()
            .map(|node| (node.id, node.admin.as_ref().map(|admin| admin.advertise.clone())));
        ConsoleUrls {
            scheme: if uses_https { "https" } else { "http" },
            admin_addresses: admin_addresses.collect(),
        }
    }

    pub(super) fn of(&self, node: u64, http_address: &str) -> Option<String> {
        let address = match self.admin_addresses.get(&node) {
            Some(admin_address) => admin_address.as_deref().unwrap_or(http_address),
            // A node that was added later reports only its `http` listener, and is probably set up like the others.
            None if self.admin_addresses.values().any(Option::is_some) => return None,
            None => http_address,
        };
        (!address.is_empty()).then(|| format!("{}://{address}/console", self.scheme))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn console_is_on_the_admin_listener_and_is_not_guessed() {
        let admin_addresses = [(1, Some("a:7080".to_owned())), (2, None)].into();
        let urls = ConsoleUrls { scheme: "https", admin_addresses };

        assert_eq!(urls.of(1, "a:8080").as_deref(), Some("https://a:7080/console"));
        assert_eq!(urls.of(2, "b:8080").as_deref(), Some("https://b:8080/console"));
        assert_eq!(urls.of(3, "c:8080"), None);
    }
}
