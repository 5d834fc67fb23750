//! Measures how more nodes, more lanes and a gateway spread the CPU time of a reservation attempt over the
//! nodes. A lane is one shard's share of a product's stock. A gateway is a node without replicas.

use std::path::Path;

use harness::{GRANTED, REFUSED};

use super::LoadOptions;
use super::case::{self, Load, Round, Route};
use super::shop::{PLENTY, Shop};
use crate::cluster::{NODES, Topology};
use crate::report::Report;

const SHARDS: u16 = 12;
const BUSIEST: &str = "CPU time of the busiest node";

pub(super) fn nodes(options: &LoadOptions, binary: &Path) -> Report {
    let start = |nodes| Shop::start(format!("{nodes} nodes"), binary, options.topology(nodes, SHARDS), None);
    let mut shops = [6, 3].map(start);
    let loads = shops.each_ref().map(|shop| {
        let load = Load::batched_holds(shop, shop.create_products("plenty", SHARDS, PLENTY, 1));
        (format!("batched holds, {}", shop.name), shop, load)
    });
    let cases = case::alternate(&loads, options);
    let row = cases[0].cpu_row(&cases[1], BUSIEST, Round::busiest_cpu, "at most 0.65");
    case::finish(&mut shops, &cases, vec![row])
}

/// Compares a product with six lanes and a product with one lane. Each has its own cluster, so that the cost
/// of moving stock between the six lanes does not count for the single lane.
pub(super) fn lanes(options: &LoadOptions, binary: &Path) -> Report {
    const LANES: [(&str, u16); 2] = [("6 lanes", 6), ("1 lane", 1)];
    let mut shops =
        LANES.map(|(name, _)| Shop::start(name.to_owned(), binary, options.topology(6, SHARDS), None));
    let mut loads = Vec::new();
    for (shop, (name, lanes)) in shops.iter().zip(LANES) {
        let holds = Load::batched_holds(shop, shop.create_products("plenty", 1, PLENTY, lanes));
        let sold_out = shop.create_sold_out_product(lanes);
        for route in [Route::Batch, Route::Single] {
            let load =
                Load { products: sold_out.clone(), status: REFUSED, route, nodes: holds.nodes.clone() };
            loads.push((format!("{} refusals, {name}", route.name()), shop, load));
        }
        loads.push((format!("batched holds, {name}"), shop, holds));
    }
    // Loads that are compared run one after the other.
    loads.sort_by_key(|(_, _, load)| (load.status, load.route == Route::Single));
    let cases = case::alternate(&loads, options);
    let mut rows = vec![cases[0].cpu_row(&cases[1], BUSIEST, Round::busiest_cpu, "at most 0.7")];
    for pair in cases[2..].chunks(2) {
        rows.push(pair[0].cpu_row(&pair[1], "CPU time of all nodes", Round::total_cpu, "at most 1.3"));
    }
    case::finish(&mut shops, &cases, rows)
}

/// Compares attempts sent to a gateway with attempts sent to the leader. All are for shard 0, so each node
/// has exactly one role: leader, follower or gateway.
pub(super) fn gateway(options: &LoadOptions, binary: &Path) -> Report {
    const LEADER: u16 = 0;
    const GATEWAY: u16 = NODES;
    let topology = Topology { gateways: 1, ..options.topology(NODES, NODES) };
    let shop = Shop::start("leader, follower, follower, gateway".to_owned(), binary, topology, None);
    assert_eq!(shop.shards[0].leader(), LEADER, "shard 0 is not on its preferred leader");
    let outcomes = [
        ("refusals", REFUSED, shop.create_sold_out_product(1)),
        ("holds", GRANTED, shop.create_products("plenty", 1, PLENTY, 1)),
    ];
    let mut loads = Vec::new();
    for (outcome, status, products) in outcomes {
        for route in [Route::Single, Route::Batch] {
            for (place, node) in [("gateway", GATEWAY), ("leader", LEADER)] {
                let load = Load { products: products.clone(), status, route, nodes: vec![node] };
                loads.push((format!("{} {outcome} at the {place}", route.name()), &shop, load));
            }
        }
    }
    let cases = case::alternate(&loads, options);
    let rows = cases.chunks(2).zip(["at most 0.2", "at most 0.2", "", ""]).map(|(pair, target)| {
        pair[0].cpu_row(&pair[1], "CPU time of the leader", |round| round.node_cpu(LEADER), target)
    });
    case::finish(&mut [shop], &cases, rows.collect())
}
