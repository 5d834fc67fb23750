//! Measures the reservation performance of six nodes in three zones. The simulated round-trip time is the
//! same between any two zones, and zero within a zone.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use clap::{Args, value_parser};

use super::LoadOptions;
use super::fixture::ClusterFixture;
use super::load_measurement::{self, ReservationLoad, ReserveEndpoint};
use crate::load::{RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS};
use crate::nodes::{AMPLE_STOCK, CONCURRENT_CLUSTERS_MAX, Topology, ZONE_COUNT};
use crate::report::ScenarioReport;

const NODE_COUNT: u16 = 6;

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("3")), mut_arg("seconds", |arg| arg.default_value("2")))]
#[command(mut_arg("connections", |arg| arg.default_value("16")))]
#[command(mut_arg("batch_connections", |arg| arg.default_value("48")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) load: LoadOptions,
    /// Round-trip times between zones, in milliseconds. The results for each later value are compared with
    /// those for the first value.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "0,30,80",
        default_value_if("quick", "true", "30,80")
    )]
    #[arg(value_parser = value_parser!(u64).range(..=1_000))]
    round_trips: Vec<u64>,
}

pub(super) fn run(Options { load: options, round_trips }: &Options, binary: &Path) -> ScenarioReport {
    assert!(
        round_trips.len() <= CONCURRENT_CLUSTERS_MAX,
        "pass at most {CONCURRENT_CLUSTERS_MAX} round trips"
    );
    let mut fixtures =
        Vec::from_iter(round_trips.iter().map(|&round_trip| start_cluster(options, binary, round_trip)));
    let mut loads = Vec::new();
    for (outcome, expected_status) in
        [("holds", RESERVATION_GRANTED_STATUS), ("refusals", RESERVATION_REFUSED_STATUS)]
    {
        let create_products = |fixture: &ClusterFixture| match expected_status {
            RESERVATION_GRANTED_STATUS => fixture.create_products("plenty", 1, AMPLE_STOCK, 1),
            _ => fixture.create_sold_out_product(1),
        };
        let products = Vec::from_iter(fixtures.iter().map(create_products));
        // Each range selects the nodes that clients connect to, as offsets from the leader's node number. The
        // node at offset 1 is in a different zone than the leader.
        let client_locations = [
            (ReserveEndpoint::Single, "at the leader", 0..1),
            (ReserveEndpoint::Single, "in another zone", 1..2),
            (ReserveEndpoint::Batch, "in all zones", 0..NODE_COUNT),
        ];
        for (endpoint, location, offsets) in client_locations {
            for (fixture, products) in fixtures.iter().zip(&products) {
                let nodes = offsets
                    .clone()
                    .map(|offset| (fixture.initial_shards[0].leader() + offset) % NODE_COUNT)
                    .collect();
                let load = ReservationLoad { products: products.clone(), expected_status, endpoint, nodes };
                loads.push((
                    format!("{} {outcome} {location}, {}", endpoint.name(), fixture.name),
                    fixture,
                    load,
                ));
            }
        }
    }
    let measured_cases = load_measurement::measure_in_alternating_rounds(&loads, options);
    let cases_and_loads_by_scenario = measured_cases.chunks(fixtures.len()).zip(loads.chunks(fixtures.len()));
    let batch_endpoint_scenarios =
        cases_and_loads_by_scenario.filter(|(_, loads)| loads[0].2.endpoint == ReserveEndpoint::Batch);
    let ratio_rows = batch_endpoint_scenarios
        .flat_map(|(cases, _)| cases[1..].iter().map(|case| case.throughput_ratio_row(&cases[0])))
        .collect();
    let report = load_measurement::audit_and_report(&mut fixtures, &measured_cases, ratio_rows);
    for fixture in &mut fixtures {
        assert_eq!(
            fixture.count_elections(),
            0,
            "{}: elections without a failure\n{}",
            fixture.name,
            report.text
        );
    }
    report
}

fn start_cluster(options: &LoadOptions, binary: &Path, round_trip_ms: u64) -> ClusterFixture {
    let topology = options.topology(NODE_COUNT, NODE_COUNT);
    // A Raft leader needs each follower's response within three quarters of the heartbeat interval, so make
    // the interval at least twice the round-trip time.
    let heartbeat_ms = options.heartbeat_ms.unwrap_or(topology.heartbeat_ms.max(2 * round_trip_ms));
    let topology = Topology { has_zones: true, heartbeat_ms, ..topology };
    let name = format!("{round_trip_ms} ms (heartbeat {heartbeat_ms} ms)");
    let fixture = ClusterFixture::start(name, binary, topology, Some(Duration::from_millis(round_trip_ms)));
    for shard in &fixture.initial_shards {
        let zones = BTreeSet::from_iter(shard.members().map(|node| topology.zone(node)));
        assert_eq!(zones.len(), usize::from(ZONE_COUNT), "a shard lacks a replica in some zone");
    }
    fixture
}
