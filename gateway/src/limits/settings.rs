//! Limit configuration.

use std::time::Duration;

use ipnet::IpNet;

use super::proxies::TrustedProxies;
use super::rate::Rate;

/// Rate and connection limits. `Default` disables them; the node's defaults come from its configuration
/// schema.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Request rate per IPv4 address or IPv6 /64.
    pub per_ip: Option<Rate>,
    /// Attempt rate per buyer.
    pub per_buyer: Option<Rate>,
    /// Total request rate of this node.
    pub global: Option<Rate>,
    /// Maximum open connections per client address.
    pub connections_per_ip: usize,
    /// Networks that are exempt from the per-address limits.
    pub unlimited: Vec<IpNet>,
    /// Proxies trusted to report the client address.
    pub proxies: TrustedProxies,
    /// Shard queue delay above which new attempts are shed.
    pub queue_delay: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            per_ip: None,
            per_buyer: None,
            global: None,
            connections_per_ip: usize::MAX,
            unlimited: Vec::new(),
            proxies: TrustedProxies::default(),
            queue_delay: Duration::from_millis(500),
        }
    }
}
