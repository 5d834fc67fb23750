//! Simulated clients: buyers, an operator, and the sender of the provider's webhooks.

mod asker;
mod buyer;
mod operator;
mod payer;
mod post;
mod shelf;

pub(crate) use shelf::Shelf;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use engine::{OrderId, ShardId};

use crate::bank::Bank;
use crate::chance::Chance;
use crate::check::History;
use crate::clock::Clock;
use crate::clockwork::Clockwork;
use crate::machine::Door;
use asker::Asker;
use post::Post;

/// Runs all clients in a runtime of their own.
pub(crate) struct Crowd {
    runtime: Clockwork,
    town: Rc<Town>,
    open: Rc<Cell<bool>>,
    busy: Rc<Cell<usize>>,
    post: Option<Rc<Post>>,
}

/// State shared by all clients.
pub(crate) struct Town {
    pub(crate) clock: Clock,
    pub(crate) door: Door,
    pub(crate) history: Rc<History>,
    pub(crate) shelf: Rc<Shelf>,
    pub(crate) nodes: Vec<u64>,
    pub(crate) bank: Option<Rc<Bank>>,
    /// Orders paid through the provider, which the operator may refund.
    pub(crate) orders: RefCell<Vec<OrderId>>,
}

impl Crowd {
    /// Spawns an operator and `buyers` buyers. The buyers start after the operator has created the products.
    pub(crate) fn gather(town: Town, buyers: u64, chance: &Chance) -> Crowd {
        let (runtime, town) = (Clockwork::new(), Rc::new(town));
        let (open, busy) = (Rc::new(Cell::new(true)), Rc::new(Cell::new(0)));
        let asker = |name: &str| Asker::new(Rc::clone(&town), chance.fork(name), Rc::clone(&open));
        let spawn = |work: std::pin::Pin<Box<dyn Future<Output = ()>>>| {
            let busy = Rc::clone(&busy);
            busy.set(busy.get() + 1);
            runtime.spawn(async move {
                work.await;
                busy.set(busy.get() - 1);
            });
        };
        spawn(Box::pin(operator::work(asker("operator"))));
        for number in 0..buyers {
            spawn(Box::pin(buyer::shop(asker(&format!("buyer {number}")), number)));
        }
        let post = town.bank.clone().map(|bank| Post::new(asker("post"), bank));
        if let Some(post) = post.clone() {
            runtime.spawn(post.carry());
        }
        Crowd { runtime, town, open, busy, post }
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        self.runtime.step();
    }

    /// Queries every shard through every node until it responds. Returns a counter of the probes still
    /// pending.
    pub(crate) fn probe(&self, shards: u16) -> Rc<Cell<usize>> {
        let left = Rc::new(Cell::new(0));
        for node in self.town.nodes.clone() {
            for shard in (0..shards).map(ShardId) {
                left.set(left.get() + 1);
                let (left, town) = (Rc::clone(&left), Rc::clone(&self.town));
                self.runtime.spawn(async move {
                    asker::probe(&town, node, shard).await;
                    left.set(left.get() - 1);
                });
            }
        }
        left
    }

    /// Stops clients from starting new work.
    pub(crate) fn close(&self) {
        self.open.set(false);
    }

    /// Returns whether the webhook sender has no provider events left to deliver.
    pub(crate) fn post_is_done(&self) -> bool {
        self.post.as_ref().is_none_or(|post| post.is_done())
    }

    /// Returns the number of buyers and operators that are still running.
    pub(crate) fn busy(&self) -> usize {
        self.busy.get()
    }
}
