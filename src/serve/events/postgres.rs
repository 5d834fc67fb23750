//! Delivers shard events to PostgreSQL through a [`Sink`]. Also lets the sink read this node's replicas, from
//! which it fills the database when events are missing.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use engine::archive::{ArchiveFile, ArchivedOrder};
use engine::{ErasedBuyers, ShardId, StateSnapshot};
use node::Node;
use node::jobs::delivery::{ConsumerPosition, DeliveryError, EventBatch, EventDestination};
use sinks::postgres::{self, ConnectionOptions, Error, ReplicaReader, Sink, WriterIdentity};
use tokio::sync::OnceCell;

pub(super) struct PostgresDestination {
    sink_name: String,
    sink: Sink,
    node: Weak<Node>,
    /// Identifies this cluster and sink to the database. It is derived from a secret in shard 0, so it is
    /// unset until this node knows that secret.
    writer_identity: OnceCell<WriterIdentity>,
}

impl PostgresDestination {
    /// Does not connect, so that a node starts while the database is down.
    pub(super) fn new(name: &str, options: &ConnectionOptions, node: Weak<Node>) -> Result<Self, String> {
        let sink = Sink::new(options).map_err(|error| error.to_string())?;
        Ok(PostgresDestination { sink_name: name.to_owned(), sink, node, writer_identity: OnceCell::new() })
    }

    /// Returns the identity under which this cluster writes rows.
    ///
    /// The identity depends on the cluster's name and on a secret that is stored in shard 0. This lets the
    /// database tell clusters apart: a re-created cluster has a different secret, and a cluster that was
    /// restored from a backup adds the id of that restore to its name.
    async fn writer_identity(&self) -> Result<&WriterIdentity, DeliveryError> {
        let derive_identity = async {
            let node = strong_node_ref(&self.node)?;
            let key = node
                .product_cache
                .derive_key(ShardId(0), "origin of PostgreSQL rows")
                .ok_or_else(not_ready_error)?;
            let cluster_creation_id = key[..16].iter().map(|byte| format!("{byte:02x}")).collect();
            Ok(WriterIdentity {
                cluster_creation_id,
                cluster_name: node
                    .product_cache
                    .with_restore_id(ShardId(0), &node.config.cluster_name)
                    .ok_or_else(not_ready_error)?,
                sink_name: self.sink_name.clone(),
            })
        };

        self.writer_identity
            .get_or_try_init(|| derive_identity)
            .await
            .map_err(|error| self.delivery_error(error))
    }

    fn delivery_error(&self, error: Error) -> DeliveryError {
        match error {
            Error::CursorMoved => DeliveryError::CursorMoved,
            Error::Unreachable(message) => DeliveryError::Unreachable(message),
            Error::MissingTable(_) => {
                DeliveryError::Refused(error.to_string().replace("NAME", &self.sink_name))
            }
            Error::Refused(_) | Error::Locked => DeliveryError::Refused(error.to_string()),
        }
    }
}

#[async_trait]
impl EventDestination for PostgresDestination {
    fn batch_events_max(&self) -> usize {
        postgres::BATCH_EVENTS_MAX
    }

    async fn resume_cursor(&self, shard: ShardId, position: ConsumerPosition) -> Result<u64, DeliveryError> {
        let writer = self.writer_identity().await?;
        let replica = LocalReplica { node: &self.node, shard };
        Box::pin(self.sink.resume(writer, sink_position(shard, position), &replica))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn verify_cursor(&self, shard: ShardId, position: ConsumerPosition) -> Result<(), DeliveryError> {
        Box::pin(self.sink.verify_position(self.writer_identity().await?, sink_position(shard, position)))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let writer = self.writer_identity().await?;
        let start_position = sink_position(batch.shard, batch.start_position);
        Box::pin(self.sink.write(writer, start_position, &batch.events))
            .await
            .map_err(|error| self.delivery_error(error))
    }

    async fn report_missed(
        &self,
        shard: ShardId,
        position: ConsumerPosition,
        _missed_count: u64,
    ) -> Result<bool, DeliveryError> {
        // Some events were discarded before delivery. Writing an empty batch records that gap in the
        // database. The next `resume` then refills the tables from the shard's current state.
        let write = self.sink.write(self.writer_identity().await?, sink_position(shard, position), &[]);
        Box::pin(write).await.map(|()| false).map_err(|error| self.delivery_error(error))
    }
}

struct LocalReplica<'a> {
    node: &'a Weak<Node>,
    shard: ShardId,
}

impl ReplicaReader for LocalReplica<'_> {
    async fn snapshot(&self) -> Result<StateSnapshot, Error> {
        strong_node_ref(self.node)?.replicas.state_snapshot(self.shard).await.ok_or_else(not_ready_error)
    }

    async fn read_archive_file(
        &self,
        file: &ArchiveFile,
        erasures: &ErasedBuyers,
    ) -> Result<Vec<ArchivedOrder>, Error> {
        let orders = strong_node_ref(self.node)?.archive.read_archive_file(self.shard, file, erasures).await;
        orders.map_err(|error| Error::Unreachable(format!("the backfill cannot read the archive: {error}")))
    }
}

fn sink_position(shard: ShardId, position: ConsumerPosition) -> postgres::EventPosition {
    postgres::EventPosition { shard, sequence: position.cursor, replay_count: position.replay_count }
}

fn strong_node_ref(node: &Weak<Node>) -> Result<Arc<Node>, Error> {
    node.upgrade().ok_or_else(not_ready_error)
}

fn not_ready_error() -> Error {
    Error::Unreachable("this node is starting or stopping".to_owned())
}
