//! The gateway's sale backend.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::view::ProductView;
use engine::{Answer, ProductFilter, ProductId, Query, Refusal, Settled, ShardId, Unsettled};
use gateway::port::{Changed, Events, NoEvents, Place, Sale, Submission};
use raft::changes;
use raft::node::Node;
use raft::shard::request::Ask;

use super::lists::NodeLists;

/// Routes the gateway's commands and queries through this node.
pub(super) struct NodeSale {
    pub(super) node: Arc<Node>,
    pub(super) lists: NodeLists,
}

impl Sale for NodeSale {
    fn shards(&self) -> u16 {
        self.node.config().shards
    }

    fn submit(&self, submission: Submission) -> impl Future<Output = Result<Settled, Unsettled>> {
        let Submission { shard, command, scope, arrived, deadline } = submission;
        self.node.entered(shard, arrived.elapsed());
        self.node.router().ask_without_timer(shard, Ask::Command(command, scope), deadline.into())
    }

    async fn ask(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<Result<Answer, Refusal>, Unsettled> {
        let settled = self.node.ask(shard, Ask::Query(query), deadline.into()).await?;
        Ok(match settled {
            Settled::Done { answer, .. } => Ok(answer),
            Settled::Refused(refusal) => Err(refusal),
        })
    }

    async fn secret(&self) -> Option<String> {
        let key = self.node.key(ShardId(0), "challenges").await?;
        Some(key.iter().map(|byte| format!("{byte:02x}")).collect())
    }

    fn queue_delay(&self, shard: ShardId) -> Duration {
        let stats = self.node.shard_stats().nth(usize::from(shard.0));
        stats.map_or(Duration::ZERO, |(_, stats)| stats.queue_delay())
    }

    fn product(&self, product: &ProductId) -> Option<Arc<ProductView>> {
        self.node.board().product(product)
    }

    fn products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>> {
        self.node.board().search(filter, after, limit)
    }

    async fn catch_up(&self, shard: ShardId, sequence: u64) -> Option<()> {
        self.node.newest_event(shard)?.wait_for(|&newest| newest >= sequence).await.ok()?;
        self.lists.outdate();
        Some(())
    }

    async fn changed(&self) -> Changed {
        match self.node.board().changes().next().await {
            None => Changed::Anything,
            Some(changes::Changed { products, reservations }) => Changed::These { products, reservations },
        }
    }

    async fn events(&self, shard: ShardId, place: Place, most: usize) -> Result<Events, NoEvents> {
        let read = self.node.look(shard, move |engine| Events::of(engine, place, most)).await;
        if place == Place::Newest {
            // A consumer that starts here reads earlier state from the lists, so they must include it.
            self.lists.outdate();
        }
        read.unwrap_or(Err(NoEvents::Unavailable))
    }

    async fn ticket_key(&self, shard: ShardId) -> Option<[u8; 32]> {
        self.node.key(shard, "tickets to streams").await
    }
}
