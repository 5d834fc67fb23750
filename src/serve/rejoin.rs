//! Lets a node that cannot use its data directory apply for a new one, between two starts.

use std::sync::Arc;

use config::tls_files::NodeCertificates;
use config::{Config, node_config};
use node::cluster::healing::applicant::{self, Outcome};
use node::{DataLoss, NodeEnvironment};
use raft::disk::Disk;
use tracing::warn;

use crate::listeners::listen_for_peers;
use crate::{Error, volume};

/// Returns once the node may start again, because it is admitted or its volume has appeared. Fails with `error` if the
/// cluster does not take it back.
///
/// Only the peer port is open meanwhile, so that load balancers turn to the other nodes at once.
pub(super) async fn apply(
    config: &Config,
    id: u64,
    pinned: Option<Arc<dyn Disk>>,
    error: Error,
) -> Result<(), Error> {
    let loss = match &error {
        Error::NodeStart { cause, .. } => DataLoss::behind(cause),
        Error::RejectedByPeer { loss, .. } => *loss,
        _ => None,
    };
    let settings = config.node(id)?;
    let peer = settings.peer.as_ref().filter(|_| config.nodes.len() > 1);
    let (Some(loss), Some(peer), Some(disk)) = (loss, peer, pinned) else {
        return Err(error);
    };
    if config.cluster.auto_heal {
        warn!(
            "applying to rejoin the cluster, because `cluster.auto_heal` is on; without it, this would end the process: {error}"
        );
    }

    let certificates = NodeCertificates::open(config, id).map_err(config::Error::from)?;
    let tls = certificates.as_ref().and_then(NodeCertificates::peer_tls);
    let env = NodeEnvironment { disk: Arc::clone(&disk), tls, ..NodeEnvironment::real() };
    let listener = Box::new(listen_for_peers(id, peer.listen)?);

    let outcome = tokio::select! {
        outcome = applicant::apply(env, node_config::build_node_config(config, settings), listener, loss) => outcome,
        () = volume::wait_for_other_directory(&disk, &settings.data_dir) => return Ok(()),
    };
    match outcome {
        Ok(Outcome::Admitted) => Ok(()),
        Ok(Outcome::Refused) => Err(error),
        Err(cause) => Err(Error::NodeStart { node: id, cause }),
    }
}
