//! Commands and queries, executed synchronously by the engine.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::view::ProductView;
use engine::{
    Answer, Fingerprint, LogTime, Outcome, ProductFilter, ProductId, Proposal, Query, Refusal, ShardId,
};
use gateway::port::{Changed, Events, NoEvents, Place, Sale, Settled, Submission, Unsettled};

use super::{Fault, House, SECRET, SHARDS};

impl Sale for House {
    fn shards(&self) -> u16 {
        SHARDS
    }

    async fn submit(&self, submission: Submission) -> Result<Settled, Unsettled> {
        match self.next_fault() {
            None => {}
            Some(Fault::Unsettled(unsettled)) => return Err(unsettled),
            Some(Fault::Refused(refusal)) => return Ok(Settled::Refused(refusal)),
            Some(Fault::Answered(answer)) => return Ok(Settled::Done { answer, replayed: false }),
            Some(Fault::Panic) => panic!("injected panic"),
            Some(Fault::Hang) => pending().await,
            Some(Fault::Held(gate)) => gate.pass().await,
        }
        Ok(self.settle(submission))
    }

    async fn ask(
        &self,
        shard: ShardId,
        query: Query,
        _deadline: Instant,
    ) -> Result<Result<Answer, Refusal>, Unsettled> {
        match self.next_fault() {
            None => {}
            Some(Fault::Unsettled(unsettled)) => return Err(unsettled),
            Some(Fault::Refused(refusal)) => return Ok(Err(refusal)),
            Some(Fault::Answered(answer)) => return Ok(Ok(answer)),
            Some(Fault::Panic) => panic!("injected panic"),
            Some(Fault::Hang) => pending().await,
            Some(Fault::Held(gate)) => gate.pass().await,
        }
        Ok(self.shards.lock().expect("lock is not poisoned")[usize::from(shard.0)].query(&query))
    }

    async fn secret(&self) -> Option<String> {
        Some("secret".to_owned())
    }

    fn queue_delay(&self, _: ShardId) -> Duration {
        *self.queue_delay.lock().expect("lock is not poisoned")
    }

    fn product(&self, product: &ProductId) -> Option<Arc<ProductView>> {
        let shard = ShardId::of_product(product, SHARDS);
        let shards = self.shards.lock().expect("lock is not poisoned");
        shards[usize::from(shard.0)].product(product).map(Arc::new)
    }

    async fn catch_up(&self, _: ShardId, _: u64) -> Option<()> {
        Some(())
    }

    fn products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>> {
        let shards = self.shards.lock().expect("lock is not poisoned");
        let mut all: Vec<ProductView> = shards.iter().flat_map(engine::Shard::products).collect();
        all.retain(|product| filter.matches(&product.id, &product.details));
        all.sort_by(|a, b| a.id.cmp(&b.id));
        let behind = all.into_iter().filter(|product| after.is_none_or(|after| product.id > *after));
        behind.take(limit).map(Arc::new).collect()
    }

    async fn changed(&self) -> Changed {
        self.news.notified().await;
        let reservations = std::mem::take(&mut *self.changed.lock().expect("lock is not poisoned"));
        Changed::These { products: true, reservations }
    }

    async fn events(&self, shard: ShardId, place: Place, most: usize) -> Result<Events, NoEvents> {
        Events::of(&self.shards.lock().expect("lock is not poisoned")[usize::from(shard.0)], place, most)
    }

    async fn ticket_key(&self, shard: ShardId) -> Option<[u8; 32]> {
        Some([u8::try_from(shard.0).expect("shard id fits in u8"); 32])
    }
}

impl House {
    /// Returns the current view of a product.
    pub(crate) fn product_view(&self, id: &str) -> ProductView {
        let id = id.parse().expect("valid product id");
        self.product(&id).map(|product| (*product).clone()).expect("the product exists")
    }

    fn settle(&self, submission: Submission) -> Settled {
        let Submission { shard, command, scope, .. } = submission;
        let key = scope.map(|scope| Fingerprint::of(&SECRET, &scope, &command));
        let proposal = Proposal { command, key, not_after: LogTime::NEVER };
        let outcome = self.apply(shard, vec![proposal]).pop().expect("one outcome per proposal");
        let (done, replayed) = match outcome {
            Outcome::Done(done) => (done, false),
            Outcome::Replayed(done) => (done, true),
            Outcome::Refused(refusal) => return Settled::Refused(refusal),
        };
        let shards = self.shards.lock().expect("lock is not poisoned");
        Settled::Done { answer: shards[usize::from(shard.0)].answer(&done), replayed }
    }
}
