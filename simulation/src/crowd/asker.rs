//! A client that sends requests to random nodes and retries until it gets a definite result.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use engine::{Query, Settled, ShardId};
use raft::shard::request::Ask;
use tokio::time::sleep;

use super::Town;
use crate::chance::Chance;
use crate::clock::EPOCH;
use crate::machine::Said;

/// Timeout of one request.
const PATIENCE: Duration = Duration::from_secs(5);
/// Maximum number of times that an operation is sent.
const SENDS_MAX: u32 = 60;

/// The request and retry logic of one simulated client.
pub(crate) struct Asker {
    pub(crate) town: Rc<Town>,
    pub(crate) chance: Chance,
    open: Rc<Cell<bool>>,
}

impl Asker {
    pub(super) fn new(town: Rc<Town>, chance: Chance, open: Rc<Cell<bool>>) -> Asker {
        Asker { town, chance, open }
    }

    /// Returns whether the client may start new work.
    pub(super) fn is_open(&self) -> bool {
        self.open.get()
    }

    /// Sends `op` once to a random node and records it in the history.
    pub(super) async fn send(&self, shard: ShardId, ask: &Ask) -> Said {
        let node = *self.chance.pick(&self.town.nodes);
        let number = self.town.history.asked(shard, ask);
        let history = Rc::clone(&self.town.history);
        let reached = move || history.reached(number);
        let said = self.town.door.ask(node, shard, ask.clone(), PATIENCE, reached).await;
        self.town.history.heard(number, node, &said);
        said
    }

    /// Sends the operation from `make_op` until the result is definite. Returns `None` after [`SENDS_MAX`]
    /// tries.
    pub(super) async fn settle(&self, shard: ShardId, ask: impl Fn() -> Ask) -> Option<Settled> {
        for _ in 0..SENDS_MAX {
            match self.send(shard, &ask()).await {
                Said::Settled(settled) => return Some(settled),
                Said::Unsettled(_) | Said::Lost | Said::Refused => self.pause(20, 400).await,
            }
        }
        None
    }

    /// Sleeps for a random number of milliseconds from `min` to `max`.
    pub(super) async fn pause(&self, least: u64, most: u64) {
        sleep(Duration::from_millis(self.chance.within(least..=most))).await;
    }

    /// Sleeps until the next whole second of virtual time.
    pub(super) async fn next_second(&self) {
        let millis = 1_000 - self.town.clock.now() % 1_000;
        sleep(Duration::from_millis(millis)).await;
    }

    /// Returns the current Unix time in milliseconds, for generating ids.
    pub(super) fn millis(&self) -> u64 {
        EPOCH + self.town.clock.now()
    }
}

/// Queries `shard` through `node` until the result is definite.
pub(super) async fn probe(town: &Town, node: u64, shard: ShardId) {
    let look = Ask::Query(Query::Product("nothing.here".parse().expect("valid product id")));
    while !matches!(town.door.ask(node, shard, look.clone(), PATIENCE, || ()).await, Said::Settled(_)) {
        sleep(Duration::from_millis(20)).await;
    }
}
