//! Connects the PostgreSQL sink to the delivery loop and to the node's state.

use std::sync::{Arc, Weak};

use engine::archive::{ArchiveFile, ArchivedOrder};
use engine::{Erasures, ShardId, StateSnapshot};
use node::Node;
use node::delivery::{DeliveryError, Destination, EventBatch, Position};
use sinks::postgres::{self, Error, Options, ShardState, Sink, Writer};
use tokio::sync::OnceCell;

pub(super) struct PostgresDestination {
    name: String,
    sink: Sink,
    node: Weak<Node>,
    /// Identifies this cluster and sink to the database. Set once the local replica of shard 0 is
    /// initialized.
    writer: OnceCell<Writer>,
}

impl PostgresDestination {
    /// Does not connect, so that a node starts while the database is down.
    pub(super) fn new(name: &str, options: &Options, node: Weak<Node>) -> Result<Self, String> {
        let sink = Sink::new(options).map_err(|error| error.to_string())?;
        Ok(PostgresDestination { name: name.to_owned(), sink, node, writer: OnceCell::new() })
    }

    /// Returns the identity under which this cluster writes rows.
    ///
    /// Like the history id in the gateway's event cursors, it depends on the secret of shard 0 and on the
    /// cluster's name. A re-created cluster has a different secret, and a restored cluster has a different
    /// name.
    async fn writer(&self) -> Result<&Writer, DeliveryError> {
        let identify = async {
            let node = upgrade(&self.node)?;
            let key = node.derive_key(ShardId(0), "origin of PostgreSQL rows").ok_or_else(not_ready)?;
            let origin = key[..16].iter().map(|byte| format!("{byte:02x}")).collect();
            Ok(Writer { origin, cluster: node.config().cluster.clone(), sink: self.name.clone() })
        };
        self.writer.get_or_try_init(|| identify).await.map_err(|error| self.delivery_error(error))
    }

    fn delivery_error(&self, error: Error) -> DeliveryError {
        match error {
            Error::CursorMoved => DeliveryError::CursorMoved,
            Error::Unreachable(message) => DeliveryError::Unreachable(message),
            Error::MissingTable(_) => DeliveryError::Refused(error.to_string().replace("NAME", &self.name)),
            Error::Refused(_) | Error::Locked => DeliveryError::Refused(error.to_string()),
        }
    }
}

impl Destination for PostgresDestination {
    fn batch_events_max(&self) -> usize {
        postgres::BATCH_EVENTS_MAX
    }

    async fn resume(&self, shard: ShardId, position: Position) -> Result<u64, DeliveryError> {
        let (writer, replica) = (self.writer().await?, LocalReplica { node: &self.node, shard });
        Box::pin(self.sink.resume(writer, sink_position(shard, position), &replica))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn verify(&self, shard: ShardId, position: Position) -> Result<(), DeliveryError> {
        Box::pin(self.sink.verify(self.writer().await?, sink_position(shard, position)))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let (writer, after) = (self.writer().await?, sink_position(batch.shard, batch.after));
        Box::pin(self.sink.write(writer, after, &batch.events))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn report_missed(
        &self,
        shard: ShardId,
        after: Position,
        _missed: u64,
    ) -> Result<bool, DeliveryError> {
        let write = self.sink.write(self.writer().await?, sink_position(shard, after), &[]);
        Box::pin(write).await.map(|()| false).map_err(|error| self.delivery_error(error))
    }
}

struct LocalReplica<'a> {
    node: &'a Weak<Node>,
    shard: ShardId,
}

impl ShardState for LocalReplica<'_> {
    async fn snapshot(&self) -> Result<StateSnapshot, Error> {
        upgrade(self.node)?.state_snapshot(self.shard).await.ok_or_else(not_ready)
    }

    async fn read_archive_file(
        &self,
        file: &ArchiveFile,
        erasures: &Erasures,
    ) -> Result<Vec<ArchivedOrder>, Error> {
        let orders = upgrade(self.node)?.read_archive_file(self.shard, file, erasures).await;
        orders.map_err(|error| Error::Unreachable(format!("the backfill cannot read the archive: {error}")))
    }
}

fn sink_position(shard: ShardId, position: Position) -> postgres::Position {
    postgres::Position { shard, sequence: position.cursor, replay_count: position.replay_count }
}

fn upgrade(node: &Weak<Node>) -> Result<Arc<Node>, Error> {
    node.upgrade().ok_or_else(not_ready)
}

fn not_ready() -> Error {
    Error::Unreachable("this node is starting or stopping".to_owned())
}
