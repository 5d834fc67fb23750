//! Starts a run from a paused restore. `node::backup::restore` needs real files, so this module writes the
//! same data directories to the simulated disks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use engine::command::{InitShard, Reserve, UpgradeStateMachine};
use engine::{
    Batch, Command, DurationMillis, INITIAL_STATE_MACHINE_VERSION, OmittedIfDefault, OrderId, Proposal,
    ReservationId, Shard, ShardId, UnixMillis,
};
use node::Config;
use node::base::log_entry::BatchWithNonce;
use node::replica::shard::message::CommittedEntry;
use raft::data_dir::{DataDir, DataDirOwner};
use raft::disk::SimDisk;
use raft::members::Members;
use raft::snapshot::SnapshotStore;
use raft::types::{LeaderId, LogId, SnapshotMeta, StoredMembership};

use super::simulation::Simulation;
use crate::clients::SimCatalog;
use crate::clock::START_UNIX_MS;

/// Returns the only batch that the old cluster applied to each shard. It reserves a unit of each product, and
/// leaves the shard at the state machine version `version`.
pub(super) fn backup_batches(catalog: &SimCatalog, shard_count: u16, version: u16) -> Vec<Batch> {
    let batch = |shard| {
        let mut commands = vec![Command::InitShard(InitShard { secret: [1; 16] })];
        for (number, product) in (0..).zip(&catalog.products).filter(|(_, product)| product.shard == shard) {
            // Short holds, so that some are overdue at the resume and others are not.
            let mut put = product.put_command.clone();
            put.terms.hold_duration = DurationMillis::from_secs(1 + number);
            commands.push(Command::PutProduct(Box::new(put)));
            commands.push(Command::Reserve(Reserve {
                reservation: ReservationId::new(shard, START_UNIX_MS, number),
                order: OrderId::new(shard, START_UNIX_MS, number),
                product: product.id.clone(),
                buyer: "early".parse().expect("valid buyer id"),
                quantity: 1,
                metadata: OmittedIfDefault::default(),
                reference: None,
                order_immediately: false,
                extras: Default::default(),
            }));
        }
        commands.push(Command::UpgradeStateMachine(UpgradeStateMachine { version }));
        let proposals = commands.into_iter().map(Proposal::new).collect();
        Batch {
            now: UnixMillis(START_UNIX_MS),
            state_machine_version: INITIAL_STATE_MACHINE_VERSION,
            proposals,
        }
    };
    (0..shard_count).map(ShardId).map(batch).collect()
}

/// Restores the state after each shard's batch on the shard's voters, before any node has started.
pub(super) fn restore(sim: &Simulation, batches: Vec<Batch>) {
    let log_id = LogId::new(LeaderId { term: 0, node_id: 0 }, 1);
    let (layout, mut checker) = (sim.layout.borrow(), sim.checker.borrow_mut());
    let any_config = sim.plan.node_config(layout.nodes[0], &layout);
    for (shard, batch) in (0..).map(ShardId).zip(batches) {
        let voters = any_config.initial_voters(shard);
        let nodes = voters.iter().map(|&id| {
            // This crate does not depend on openraft, so it cannot name the type of a member.
            let mut node = StoredMembership::default().get_node(&id).cloned().unwrap_or_default();
            node.addr.clone_from(&any_config.peer_addresses[&id]);
            (id, node)
        });
        let last_membership = StoredMembership::new(Some(log_id), nodes.collect::<BTreeMap<_, _>>().into());
        checker.on_membership(shard, &Members::from_log(&last_membership).expect("it has a log id"));
        let entry = CommittedEntry { log_id, batch: Some(Arc::new(BatchWithNonce { nonce: 0, batch })) };
        checker.on_paused_restore(shard, &entry);
        let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership };
        for machine in
            sim.slots.iter().map(|slot| &slot.machine).filter(|machine| voters.contains(&machine.node_id))
        {
            let config = sim.plan.node_config(machine.node_id, &layout);
            write_snapshot(&machine.disk, &config, checker.reference_shard(shard).state(), meta.clone())
                .expect("the disk has no faults yet");
        }
    }
}

fn write_snapshot(
    disk: &SimDisk,
    config: &Config,
    state: &Shard,
    meta: SnapshotMeta,
) -> Result<(), Box<dyn std::error::Error>> {
    let disk = disk.process_handle();
    disk.create_dir(Path::new("/"))?;
    let owner = DataDirOwner {
        cluster: config.cluster_name.clone(),
        node: config.node,
        shard_count: config.shard_count,
    };
    let data_dir = DataDir::open(&disk, &config.data_dir, &owner)?;
    let store = SnapshotStore::open(disk, &data_dir.snapshot_dir())?;
    let mut writer = store.create(state.id(), meta)?;
    for chunk in state.snapshot().chunks() {
        writer.write(&u32::try_from(chunk.len())?.to_le_bytes())?;
        writer.write(&chunk)?;
    }
    writer.finish()?;
    Ok(())
}
