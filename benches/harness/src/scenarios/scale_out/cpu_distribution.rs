//! Measures how the CPU time of a reservation request is spread over the nodes as the cluster scales out.

use std::path::Path;

use super::LoadOptions;
use super::fixture::ClusterFixture;
use super::load_measurement::{self, ReservationLoad, ReserveEndpoint, RoundResult};
use crate::load::{RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS};
use crate::nodes::{AMPLE_STOCK, DEFAULT_NODE_COUNT, Topology};
use crate::report::ScenarioReport;

const SHARD_COUNT: u16 = 12;
const BUSIEST_NODE_LABEL: &str = "CPU time of the busiest node";

pub(super) fn compare_node_counts(options: &LoadOptions, binary: &Path) -> ScenarioReport {
    let start_cluster = |node_count| {
        ClusterFixture::start(
            format!("{node_count} nodes"),
            binary,
            options.topology(node_count, SHARD_COUNT),
        )
    };
    let mut fixtures = [6, 3].map(start_cluster);
    let loads = fixtures.each_ref().map(|fixture| {
        let load = ReservationLoad::batched_reservations(
            fixture,
            fixture.create_products("plenty", SHARD_COUNT, AMPLE_STOCK, 1),
        );
        (format!("batched holds, {}", fixture.name), fixture, load)
    });
    let cases = load_measurement::measure_in_alternating_rounds(&loads, options);
    let row = cases[0].cpu_ratio_row(&cases[1], BUSIEST_NODE_LABEL, RoundResult::busiest_node_cpu_us);
    load_measurement::audit_and_report(&mut fixtures, &cases, vec![row])
}

/// Compares a product whose stock is split over six shards (six lanes) with a product on one shard. The six
/// lanes spend CPU time on stock transfers. Each product has its own cluster, so that this time is not
/// counted for the single lane.
pub(super) fn compare_lane_counts(options: &LoadOptions, binary: &Path) -> ScenarioReport {
    const LANE_CASES: [(&str, u16); 2] = [("6 lanes", 6), ("1 lane", 1)];
    let mut fixtures = LANE_CASES
        .map(|(name, _)| ClusterFixture::start(name.to_owned(), binary, options.topology(6, SHARD_COUNT)));
    let mut loads = Vec::new();
    for (fixture, (name, lane_count)) in fixtures.iter().zip(LANE_CASES) {
        let hold_load = ReservationLoad::batched_reservations(
            fixture,
            fixture.create_products("plenty", 1, AMPLE_STOCK, lane_count),
        );
        let sold_out_products = fixture.create_sold_out_product(lane_count);
        for endpoint in [ReserveEndpoint::Batch, ReserveEndpoint::Single] {
            let load = ReservationLoad {
                products: sold_out_products.clone(),
                expected_status: RESERVATION_REFUSED_STATUS,
                endpoint,
                nodes: hold_load.nodes.clone(),
            };
            loads.push((format!("{} refusals, {name}", endpoint.name()), fixture, load));
        }
        loads.push((format!("batched holds, {name}"), fixture, hold_load));
    }
    // Sort so that the two loads of each comparison are adjacent and run one after the other.
    loads.sort_by_key(|(_, _, load)| (load.expected_status, load.endpoint == ReserveEndpoint::Single));
    let cases = load_measurement::measure_in_alternating_rounds(&loads, options);
    let mut rows =
        vec![cases[0].cpu_ratio_row(&cases[1], BUSIEST_NODE_LABEL, RoundResult::busiest_node_cpu_us)];
    for pair in cases[2..].chunks(2) {
        rows.push(pair[0].cpu_ratio_row(&pair[1], "CPU time of all nodes", RoundResult::total_cpu_us));
    }
    load_measurement::audit_and_report(&mut fixtures, &cases, rows)
}

/// Compares requests sent to a gateway with requests sent to the leader. All requests are for shard 0, so
/// each node has exactly one role: leader, follower or gateway.
pub(super) fn compare_gateway_with_leader(options: &LoadOptions, binary: &Path) -> ScenarioReport {
    const LEADER_NODE: u16 = 0;
    const GATEWAY_NODE: u16 = DEFAULT_NODE_COUNT;
    let topology = Topology { gateway_count: 1, ..options.topology(DEFAULT_NODE_COUNT, DEFAULT_NODE_COUNT) };
    let fixture = ClusterFixture::start("leader, follower, follower, gateway".to_owned(), binary, topology);
    assert_eq!(fixture.initial_shards[0].leader(), LEADER_NODE, "shard 0 is not on its preferred leader");
    let outcomes = [
        ("refusals", RESERVATION_REFUSED_STATUS, fixture.create_sold_out_product(1)),
        ("holds", RESERVATION_GRANTED_STATUS, fixture.create_products("plenty", 1, AMPLE_STOCK, 1)),
    ];
    let mut loads = Vec::new();
    for (outcome, expected_status, products) in outcomes {
        for endpoint in [ReserveEndpoint::Single, ReserveEndpoint::Batch] {
            for (node_role, node) in [("gateway", GATEWAY_NODE), ("leader", LEADER_NODE)] {
                let load = ReservationLoad {
                    products: products.clone(),
                    expected_status,
                    endpoint,
                    nodes: vec![node],
                };
                loads.push((format!("{} {outcome} at the {node_role}", endpoint.name()), &fixture, load));
            }
        }
    }
    let cases = load_measurement::measure_in_alternating_rounds(&loads, options);
    let rows = cases.chunks(2).map(|pair| {
        pair[0].cpu_ratio_row(&pair[1], "CPU time of the leader", |round| round.node_cpu_us(LEADER_NODE))
    });
    load_measurement::audit_and_report(&mut [fixture], &cases, rows.collect())
}
