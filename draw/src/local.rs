//! A stand-in for drand, the public service that publishes a signed random value in each numbered round. The
//! stand-in has its own key, and is meant for tests and local clusters.
//!
//! Anyone who has the key can compute every round in advance, so this beacon cannot prove that a draw is
//! fair.

use std::future::IntoFuture;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use blst::min_sig::SecretKey;
use tokio::sync::oneshot;

use crate::chain::{ChainInfo, ChainMetadata, DOMAIN_SEPARATION_TAG, SCHEME, round_message};
use crate::encoding::Hex;
use crate::{BeaconChain, Signature, SignedRound, sha256};

/// Signs rounds as drand's "quicknet" chain does. Beacons created with the same arguments are identical.
#[derive(Clone)]
pub struct LocalRandomnessBeacon {
    key: SecretKey,
    chain: BeaconChain,
    info_json: String,
}

impl LocalRandomnessBeacon {
    /// # Panics
    ///
    /// If `period_seconds` is 0.
    pub fn new(key_seed: [u8; 32], genesis_unix_seconds: u64, period_seconds: u32) -> LocalRandomnessBeacon {
        let key = SecretKey::key_gen(&key_seed, &[]).expect("32 bytes are enough key material");
        let public_key = key.sk_to_pk().compress();
        let mut info = ChainInfo {
            public_key: Hex(public_key),
            period: period_seconds,
            genesis_time: genesis_unix_seconds,
            hash: Hex([0; 32]),
            // In drand, this is the hash of the group of signers. This beacon has only one signer, so it
            // hashes that signer's key.
            group_hash: Hex(sha256(&[&public_key])),
            scheme: SCHEME.to_owned(),
            metadata: ChainMetadata { beacon_id: "flashsale-local".to_owned() },
            beacon_id: None,
        };
        info.hash = Hex(info.computed_hash());
        let chain = BeaconChain::new(info.hash.0, public_key, genesis_unix_seconds, period_seconds);
        let info_json = serde_json::to_string(&info).expect("a chain description serializes");
        LocalRandomnessBeacon { key, chain: chain.expect("the period is not 0"), info_json }
    }

    pub fn chain(&self) -> BeaconChain {
        self.chain.clone()
    }

    /// Returns the JSON that a drand HTTP server serves at `/info`. [`BeaconChain::from_info_json`] parses
    /// it.
    pub fn to_info_json(&self) -> String {
        self.info_json.clone()
    }

    /// Signs `round`, even if its publication time has not come yet.
    pub fn sign(&self, round: u64) -> Signature {
        self.key.sign(&round_message(round), DOMAIN_SEPARATION_TAG, &[]).compress()
    }

    /// Starts a relay (an HTTP server for the rounds) on `port` of the loopback interface. Port 0 selects a
    /// free port.
    ///
    /// The relay has its own thread, so the caller needs no runtime and may block.
    pub fn serve(&self, port: u16) -> io::Result<LocalRelay> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = {
            let _context = runtime.enter();
            tokio::net::TcpListener::from_std(listener)?
        };
        let state = Arc::new(RelayState { beacon: self.clone(), is_available: AtomicBool::new(true) });
        let routes = Router::new()
            .route(&self.chain.info_path(), get(serve_info))
            .route(&format!("/{}/public/{{round}}", hex::encode(self.chain.hash)), get(serve_round))
            .with_state(Arc::clone(&state));
        let (stop_sender, stop_receiver) = oneshot::channel();
        let thread = std::thread::Builder::new().name("local-beacon".to_owned()).spawn(move || {
            runtime.spawn(axum::serve(listener, routes).into_future());
            // Dropping the runtime afterwards closes the listener and all connections.
            let _ = runtime.block_on(stop_receiver);
        })?;
        Ok(LocalRelay { address, state, server_thread: Some((stop_sender, thread)) })
    }
}

/// Omits the secret key.
impl std::fmt::Debug for LocalRandomnessBeacon {
    fn fmt(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        formatter.debug_struct("LocalRandomnessBeacon").field("chain", &self.chain).finish_non_exhaustive()
    }
}

/// An HTTP server with the routes of a drand relay. It stops when dropped.
#[derive(Debug)]
pub struct LocalRelay {
    address: SocketAddr,
    state: Arc<RelayState>,
    server_thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl LocalRelay {
    /// Returns the base URL, without a trailing slash.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Switches the relay on or off. While it is off, its routes answer 503.
    pub fn set_available(&self, is_available: bool) {
        self.state.is_available.store(is_available, Ordering::SeqCst);
    }
}

impl Drop for LocalRelay {
    fn drop(&mut self) {
        if let Some((stop_sender, thread)) = self.server_thread.take() {
            drop(stop_sender);
            let _ = thread.join();
        }
    }
}

#[derive(Debug)]
struct RelayState {
    beacon: LocalRandomnessBeacon,
    is_available: AtomicBool,
}

impl RelayState {
    fn respond(&self, json: Option<String>) -> Response {
        match json {
            _ if !self.is_available.load(Ordering::SeqCst) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            Some(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
            None => StatusCode::NOT_FOUND.into_response(),
        }
    }
}

async fn serve_info(State(state): State<Arc<RelayState>>) -> Response {
    state.respond(Some(state.beacon.to_info_json()))
}

/// Answers 404 for a round that is not due yet, as drand's relay does.
async fn serve_round(State(state): State<Arc<RelayState>>, Path(round): Path<u64>) -> Response {
    let due_at = Duration::from_millis(state.beacon.chain.due_at_ms(round));
    let is_due = round > 0 && UNIX_EPOCH.elapsed().is_ok_and(|now| now >= due_at);
    state.respond(is_due.then(|| SignedRound { round, signature: state.beacon.sign(round) }.to_json()))
}
