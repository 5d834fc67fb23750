//! Measures six nodes in three zones, with the same round trip between any two zones and none within a zone.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use clap::{Args, value_parser};
use harness::{GRANTED, REFUSED};

use super::LoadOptions;
use super::case::{self, Load, Route};
use super::shop::{PLENTY, Shop};
use crate::cluster::Topology;
use crate::report::Report;

const NODES: u16 = 6;
const ZONES: u16 = 3;

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("3")), mut_arg("seconds", |arg| arg.default_value("2")))]
#[command(mut_arg("connections", |arg| arg.default_value("16")))]
#[command(mut_arg("batch_connections", |arg| arg.default_value("48")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) load: LoadOptions,
    /// Round trips between zones, in milliseconds. The others are compared with the first.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "0,30,80",
        default_value_if("quick", "true", "30,80")
    )]
    #[arg(value_parser = value_parser!(u64).range(..=1_000))]
    round_trips: Vec<u64>,
}

pub(super) fn run(Options { load: options, round_trips }: &Options, binary: &Path) -> Report {
    let mut shops = Vec::from_iter(round_trips.iter().map(|&round_trip| start(options, binary, round_trip)));
    let mut loads = Vec::new();
    for (outcome, status) in [("holds", GRANTED), ("refusals", REFUSED)] {
        let create = |shop: &Shop| match status {
            GRANTED => shop.create_products("plenty", 1, PLENTY, 1),
            _ => shop.create_sold_out_product(1),
        };
        let products = Vec::from_iter(shops.iter().map(create));
        // The clients' nodes are given as offsets from the leader's number. Offset 1 is in another zone.
        let places = [
            (Route::Single, "at the leader", 0..1),
            (Route::Single, "in another zone", 1..2),
            (Route::Batch, "in all zones", 0..NODES),
        ];
        for (route, place, offsets) in places {
            for (shop, products) in shops.iter().zip(&products) {
                let nodes =
                    offsets.clone().map(|offset| (shop.shards[0].leader() + offset) % NODES).collect();
                let load = Load { products: products.clone(), status, route, nodes };
                loads.push((format!("{} {outcome} {place}, {}", route.name(), shop.name), shop, load));
            }
        }
    }
    let cases = case::alternate(&loads, options);
    let groups = cases.chunks(shops.len()).zip(loads.chunks(shops.len()));
    let batched = groups.filter(|(_, loads)| loads[0].2.route == Route::Batch);
    let rows =
        batched.flat_map(|(cases, _)| cases[1..].iter().map(|case| case.rate_row(&cases[0], ""))).collect();
    let report = case::finish(&mut shops, &cases, rows);
    for shop in &mut shops {
        assert_eq!(shop.elections(), 0, "{}: elections without a failure\n{}", shop.name, report.text);
    }
    report
}

fn start(options: &LoadOptions, binary: &Path, round_trip_ms: u64) -> Shop {
    let topology = options.topology(NODES, NODES);
    // The round trip must be shorter than three quarters of the heartbeat interval.
    let heartbeat_ms = options.heartbeat_ms.unwrap_or(topology.heartbeat_ms.max(2 * round_trip_ms));
    let topology = Topology { zones: Some(ZONES), heartbeat_ms, ..topology };
    let name = format!("{round_trip_ms} ms (heartbeat {heartbeat_ms} ms)");
    let shop = Shop::start(name, binary, topology, Some(Duration::from_millis(round_trip_ms)));
    for shard in &shop.shards {
        let zones = BTreeSet::from_iter(shard.members().map(|node| topology.zone(node)));
        assert_eq!(zones.len(), usize::from(ZONES), "a shard lacks a replica in some zone");
    }
    shop
}
