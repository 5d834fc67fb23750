//! A node's sockets. They are bound before storage is opened, so that a port conflict fails fast.
//!
//! Loading the state can take many seconds. A node of a cluster refuses clients meanwhile, so that they try another node at
//! once. A single node lets them wait, because they have no other.

use std::io;
use std::net::SocketAddr;

use config::NodeSection;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use crate::Error;

/// The gateway raises it when it begins to accept.
const BACKLOG: u32 = 1_024;

pub(crate) struct Listeners {
    pub(crate) clients: ClientPorts,
    pub(crate) peer: Option<TcpListener>,
}

pub(crate) struct ClientPorts {
    http: Port,
    admin: Option<Port>,
    /// When a single node began to listen.
    listening_since_us: Option<u64>,
}

pub(crate) struct ClientListeners {
    pub(crate) http: TcpListener,
    pub(crate) admin: Option<TcpListener>,
    /// No request has arrived before this [`platform::micros_since_boot`].
    pub(crate) listening_since_us: u64,
}

struct Port {
    name: &'static str,
    node: u64,
    address: SocketAddr,
    socket: TcpSocket,
}

impl Listeners {
    pub(crate) fn bind(node: &NodeSection, is_single_node: bool) -> Result<Listeners, Error> {
        let listening_since_us = is_single_node.then(platform::micros_since_boot);
        let bind = |name, address| Port::bind(name, node.id, address, is_single_node);
        let admin = node.admin.as_ref().map(|admin| bind("admin", admin.listen)).transpose()?;
        let http = bind("http", node.http.listen)?;

        let peer = match node.peer.as_ref().map(|peer| listen_for_peers(node.id, peer.listen)).transpose() {
            Err(error) if is_single_node => {
                tracing::warn!(%error, "running without a peer port, so no node can be added");
                None
            }
            result => result?,
        };
        Ok(Listeners { clients: ClientPorts { http, admin, listening_since_us }, peer })
    }
}

pub(crate) fn listen_for_peers(node: u64, address: SocketAddr) -> Result<TcpListener, Error> {
    Port::bind("peer", node, address, true)?.listen()
}

impl ClientPorts {
    pub(crate) fn listen(self) -> Result<ClientListeners, Error> {
        Ok(ClientListeners {
            listening_since_us: self.listening_since_us.unwrap_or_else(platform::micros_since_boot),
            http: self.http.listen()?,
            admin: self.admin.map(Port::listen).transpose()?,
        })
    }
}

impl Port {
    fn bind(
        name: &'static str,
        node: u64,
        address: SocketAddr,
        listens_at_once: bool,
    ) -> Result<Port, Error> {
        let open = || -> io::Result<TcpSocket> {
            let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            if listens_at_once {
                SockRef::from(&socket).listen(BACKLOG.cast_signed())?;
            }
            Ok(socket)
        };
        let socket = open().map_err(|cause| Error::Listen { listener: name, node, address, cause })?;
        Ok(Port { name, node, address, socket })
    }

    fn listen(self) -> Result<TcpListener, Error> {
        let Port { name, node, address, socket } = self;
        socket.listen(BACKLOG).map_err(|cause| Error::Listen { listener: name, node, address, cause })
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use config::ListenerConfig;

    use super::*;

    fn node_at(listen: SocketAddr) -> NodeSection {
        NodeSection {
            id: 1,
            attributes: Default::default(),
            http: ListenerConfig { listen, advertise: listen.to_string() },
            peer: None,
            admin: None,
            data_dir: "data".into(),
            mark_path: "mark".into(),
        }
    }

    #[tokio::test]
    async fn only_a_single_node_lets_clients_wait_while_it_starts() {
        for is_single_node in [false, true] {
            let node = node_at(SocketAddr::from(([127, 0, 0, 1], 0)));
            let ports = Listeners::bind(&node, is_single_node).expect("a port is free").clients;
            let address = ports.http.socket.local_addr().expect("it is bound");
            assert_eq!(TcpStream::connect(address).is_ok(), is_single_node);

            let _listeners = ports.listen().expect("the port is ours");
            assert!(TcpStream::connect(address).is_ok());
            assert!(
                Listeners::bind(&node_at(address), is_single_node).is_err(),
                "a second process fails at once"
            );
        }
    }
}
