//! Port allocation for a local cluster.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::RangeInclusive;

use super::Error;

/// Offset of the peer ports from the HTTP ports.
const PEER_PORT_OFFSET: u16 = 1_000;
/// Offset of the payment provider simulator's port from the first HTTP port.
const PAYMENT_SIMULATOR_PORT_OFFSET: u16 = 2_000;

/// The loopback ports of a local cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterPorts {
    first_http_port: u16,
    pub(super) node_count: u64,
}

impl ClusterPorts {
    /// The highest first HTTP port for which the peer and provider ports are still valid.
    pub const FIRST_HTTP_PORT_MAX: u16 = u16::MAX - PAYMENT_SIMULATOR_PORT_OFFSET;

    /// Returns the ports starting at `first_http_port`, after checking that all are free. Picks free ports if
    /// `first_http_port` is 0.
    pub fn starting_at(first_http_port: u16, node_count: u64) -> Result<ClusterPorts, Error> {
        if first_http_port == 0 {
            return ClusterPorts::pick_free(node_count);
        }
        if first_http_port > ClusterPorts::FIRST_HTTP_PORT_MAX {
            return Err(Error::HttpPortTooHigh { port: first_http_port });
        }
        let ports = ClusterPorts { first_http_port, node_count };
        ports.check_free()?;
        Ok(ports)
    }

    /// Picks free ports below the ephemeral range. Otherwise an outgoing connection could take a node's port
    /// while that node is restarting.
    pub fn pick_free(node_count: u64) -> Result<ClusterPorts, Error> {
        let mut candidates = (0..100).map(|_| {
            let random = RandomState::new().hash_one(0) % 20_000;
            ClusterPorts { first_http_port: 10_000 + u16::try_from(random).unwrap_or(0), node_count }
        });
        candidates.find(|ports| ports.check_free().is_ok()).ok_or(Error::NoFreePorts)
    }

    pub(super) fn node_ids(self) -> RangeInclusive<u64> {
        1..=self.node_count
    }

    /// Returns a node's HTTP address. Ids start at 1.
    pub fn http_address(self, node: u64) -> SocketAddr {
        self.address(self.first_http_port, node)
    }

    /// Returns a node's peer address. Ids start at 1.
    pub fn peer_address(self, node: u64) -> SocketAddr {
        self.address(self.first_http_port + PEER_PORT_OFFSET, node)
    }

    pub fn payment_simulator_address(self) -> SocketAddr {
        self.address(self.first_http_port + PAYMENT_SIMULATOR_PORT_OFFSET, 1)
    }

    fn address(self, first_port: u16, node: u64) -> SocketAddr {
        let index = u16::try_from(node.saturating_sub(1)).unwrap_or(u16::MAX);
        (Ipv4Addr::LOCALHOST, first_port.saturating_add(index)).into()
    }

    fn check_free(self) -> Result<(), Error> {
        let peers = self.node_ids().filter(|_| self.node_count > 1).map(|node| self.peer_address(node));
        let addresses = self.node_ids().map(|node| self.http_address(node)).chain(peers);
        addresses.chain([self.payment_simulator_address()]).try_for_each(|address| {
            let bound = TcpListener::bind(address);
            bound.map(drop).map_err(|source| Error::PortInUse { port: address.port(), source })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_reports_which_port_is_in_use() {
        let ports = ClusterPorts::pick_free(7).expect("free ports");
        let _listener = TcpListener::bind(ports.peer_address(7)).expect("bound");
        let error = ClusterPorts::starting_at(ports.http_address(1).port(), 7).expect_err("a port is in use");
        assert!(error.to_string().contains(&ports.peer_address(7).port().to_string()), "{error}");
    }

    #[test]
    fn out_of_range_ports_are_rejected() {
        for port in [63_536, u16::MAX] {
            assert!(
                matches!(ClusterPorts::starting_at(port, 3), Err(Error::HttpPortTooHigh { .. })),
                "{port}"
            );
        }
    }
}
