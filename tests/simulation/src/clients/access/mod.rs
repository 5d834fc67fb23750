//! Simulated clients for sales that use an access list. There are three such sales: one with a queue, one
//! with a waitlist and one with a draw.

pub(super) mod buyer;
pub(super) mod operator;

use std::cell::Cell;
use std::sync::Arc;

use engine::access::AccessCommand;
use engine::{Command, CommandResult, DurationMillis, GroupId, Query, ShardId, ShardResponse};
use node::replica::shard::request::ShardOp;

use super::catalog::{SimProduct, random_product};
use super::client::SimClient;
use crate::machine::ClientResult;
use crate::randomness_beacon::SimRandomnessBeacon;
use crate::rng::SimRng;

pub(super) const BUYERS_PER_SALE: u64 = 7;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SaleKind {
    Queue,
    Waitlist,
    Draw,
}

/// A group of products with little stock, sold through a queue, a waitlist or a draw.
pub(crate) struct AccessSale {
    pub(super) kind: SaleKind,
    pub(super) group: GroupId,
    pub(super) products: Vec<SimProduct>,
    shard: ShardId,
    randomness_beacon: Arc<SimRandomnessBeacon>,
    /// Whether the simulated operator has created the products and configured how they are sold.
    is_configured: Cell<bool>,
}

impl AccessSale {
    /// Generates one sale of each kind.
    pub(crate) fn random_of_each_kind(
        rng: &SimRng,
        shard_count: u16,
        has_payment_provider: bool,
        randomness_beacon: &Arc<SimRandomnessBeacon>,
    ) -> [AccessSale; 3] {
        let kinds = [(SaleKind::Queue, "queued"), (SaleKind::Waitlist, "awaited"), (SaleKind::Draw, "drawn")];
        kinds.map(|(kind, group)| {
            let product = |number| {
                let mut product =
                    random_product(&format!("{group}.{number}"), rng, shard_count, has_payment_provider);
                let terms = &mut product.put_command.terms;
                (terms.stock, terms.hold_duration) =
                    (rng.in_range(2..=6), DurationMillis(rng.in_range(1_500..=4_000)));
                product
            };
            let products: Vec<SimProduct> = (0..rng.in_range(1..=2)).map(product).collect();
            AccessSale {
                kind,
                group: group.parse().expect("valid group"),
                shard: products[0].shard,
                products,
                randomness_beacon: Arc::clone(randomness_beacon),
                is_configured: Cell::new(false),
            }
        })
    }

    /// Sends `command` until the shard accepts or refuses it. Returns the response if the command succeeded.
    async fn submit(&self, client: &SimClient, command: AccessCommand) -> Option<ShardResponse> {
        into_response(client.submit(self.shard, Command::Access(Box::new(command)), None).await?)
    }

    /// Sends `query` once. Returns `None` if the request failed or timed out.
    async fn query(&self, client: &SimClient, query: Query) -> Option<CommandResult> {
        match client.send(self.shard, &ShardOp::Query(query)).await {
            ClientResult::Answered(result) => Some(result),
            _ => None,
        }
    }
}

fn into_response(result: CommandResult) -> Option<ShardResponse> {
    match result {
        CommandResult::Done { response, .. } => Some(response),
        CommandResult::Refused(_) => None,
    }
}

fn buyer_id(sale: &AccessSale, number: u64) -> engine::BuyerId {
    format!("{}{number}", sale.group).parse().expect("valid buyer id")
}
