//! The gateway's lists, read off the states of this node's shards (ADR 22).

mod keeper;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ReservationId};
use gateway::port::{Filter, Lists, ListsUnavailable, Page};
use raft::node::Node;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use keeper::{Ask, Keeper, Wanted};

/// How many pages may be waited for. A page takes some tens of microseconds, and behind a cursor the shard is asked first.
const WAITING_MAX: usize = 1_024;

/// Lists of all reservations and orders, by way of the thread that keeps them.
#[derive(Clone)]
pub(super) struct NodeLists {
    asks: SyncSender<Ask>,
    is_outdated: Arc<AtomicBool>,
}

impl NodeLists {
    /// Begins the thread, which ends once the last of these is dropped.
    pub(super) fn begin(node: &Arc<Node>) -> (NodeLists, JoinHandle<()>) {
        let (asks, asked) = sync_channel(WAITING_MAX);
        let is_outdated = Arc::new(AtomicBool::new(false));
        let keeper = Keeper::new(Arc::downgrade(node), Handle::current(), Arc::clone(&is_outdated));
        (NodeLists { asks, is_outdated }, spawn_blocking(move || keeper.run(&asked)))
    }

    /// From now on lists have what this node knows by now.
    pub(super) fn outdate(&self) {
        self.is_outdated.store(true, Ordering::Release);
    }

    async fn ask<S, I, T>(
        &self,
        filter: Filter<S>,
        after: Option<I>,
        limit: usize,
        ask: fn(Wanted<S, I, T>) -> Ask,
    ) -> Result<Page<T>, ListsUnavailable> {
        let (reply, page) = oneshot::channel();
        let unavailable = |reason: &str| ListsUnavailable { reason: reason.to_owned() };
        let wanted = Wanted { filter, after, limit, reply };
        self.asks.try_send(ask(wanted)).map_err(|_| unavailable("too many wait for them"))?;
        page.await.map_err(|_| unavailable("they could not be made"))
    }
}

impl Lists for NodeLists {
    async fn reservations(
        &self,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<Page<ReservationView>, ListsUnavailable> {
        self.ask(filter, after, limit, Ask::Reservations).await
    }

    async fn orders(
        &self,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<Page<OrderView>, ListsUnavailable> {
        self.ask(filter, after, limit, Ask::Orders).await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use engine::command::{PutProduct, Reserve};
    use engine::{Command, Description, LogTime, Money, PaymentMode, Settled, ShardId, Span};
    use raft::shard::request;
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::*;
    use crate::serve::stage::start;

    async fn command(node: &Node, command: Command) {
        let deadline = Instant::now() + Duration::from_secs(60);
        let settled = node.ask(ShardId(0), request::Ask::Command(command, None), deadline).await;
        assert!(matches!(settled, Ok(Settled::Done { .. })), "{settled:?}");
    }

    fn put() -> Command {
        let description = Description {
            name: "Shoe".parse().expect("well formed"),
            price: Money { amount: 100, currency: "usd".parse().expect("well formed") },
            stock: 10,
            max_per_buyer: 10,
            max_per_buyer_in_group: None,
            hold: Span::from_secs(600),
            opens_at: LogTime(0),
            closes_at: None,
            payment: PaymentMode::External,
            lanes: 1,
        };
        let product = "shoe".parse().expect("well formed");
        Command::PutProduct(Box::new(PutProduct { product, description, if_revision: None }))
    }

    fn reserve(reservation: ReservationId) -> Command {
        Command::Reserve(Reserve {
            reservation,
            order: OrderId::default(),
            product: "shoe".parse().expect("well formed"),
            buyer: "ann".parse().expect("well formed"),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            purchase: false,
        })
    }

    async fn listed(lists: &NodeLists, after: Option<ReservationId>) -> Vec<ReservationId> {
        let page = lists.reservations(Filter::default(), after, 10).await.expect("the node is there");
        page.items.iter().map(|reservation| reservation.id).collect()
    }

    #[tokio::test(flavor = "local")]
    async fn lists_have_what_the_node_knows_and_end_with_it() {
        let data = tempfile::tempdir().expect("a directory");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let members = BTreeMap::from([(1, listener.local_addr().expect("an address").to_string())]);
        let node = start(1, listener, &members, data.path()).await;
        let (lists, keeper) = NodeLists::begin(&node);
        command(&node, put()).await;
        assert_eq!(listed(&lists, None).await, []);

        let [first, second] = [1, 2].map(|random| ReservationId::new(ShardId(0), 1, random));
        command(&node, reserve(first)).await;
        lists.outdate();
        assert_eq!(listed(&lists, None).await, [first], "nothing is missing that was there before");
        assert_eq!(listed(&lists, Some(first)).await, []);

        command(&node, reserve(second)).await;
        let deadline = Instant::now() + Duration::from_secs(60);
        let both = loop {
            let known = listed(&lists, None).await;
            if known.len() > 1 {
                break known;
            }
            assert!(
                known == [first] && Instant::now() < deadline,
                "lists are half a second old at most: {known:?}"
            );
        };
        assert!(both.contains(&second));
        assert_eq!(listed(&lists, Some(both[0])).await, both[1..]);

        let node = loop {
            // The lists hold the node for as long as they ask it something.
            match Arc::strong_count(&node) {
                1 => break Arc::into_inner(node).expect("nobody else has it"),
                _ => tokio::task::yield_now().await,
            }
        };
        node.stop().await;
        lists.outdate();
        assert!(lists.orders(Filter::default(), None, 10).await.is_err(), "there is nobody to ask");
        drop(lists);
        keeper.await.expect("it ends once nobody can ask");
    }
}
