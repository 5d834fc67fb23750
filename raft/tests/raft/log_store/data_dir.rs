//! Tests that a data directory belongs to one node of one cluster, is used by one process at a time, and
//! cannot be opened if it is damaged.

use std::path::Path;
use std::sync::Arc;

use raft::data_dir::{DataDir, DataDirOwner, Error};
use raft::disk::{Disk, RealDisk, SimDisk};
use raft::log::{Log, Options};

use crate::log_store::support::*;

fn data_dir_path() -> &'static Path {
    Path::new("/node")
}

fn owner(cluster: &str, node: u64) -> DataDirOwner {
    DataDirOwner { cluster: cluster.to_owned(), node, shard_count: 3 }
}

#[test]
fn shard_count_mismatch_is_rejected() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new());
    DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).unwrap();
    let other_owner = DataDirOwner { shard_count: 4, ..owner("shop", 3) };
    let message = DataDir::open(&disk, data_dir_path(), &other_owner).err().unwrap().to_string();
    assert!(message.contains("with 3 shards") && message.contains("with 4 shards"), "{message}");
}

#[test]
fn reopening_keeps_instance_id_and_rejects_other_owners() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new());
    let instance_id = DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).unwrap().instance_id();
    assert_eq!(DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).unwrap().instance_id(), instance_id);
    for (cluster, node) in [("shop", 4), ("other", 3)] {
        let error = DataDir::open(&disk, data_dir_path(), &owner(cluster, node)).err().unwrap();
        let message = error.to_string();
        assert!(matches!(error, Error::WrongOwner { .. }), "{message}");
        assert!(message.contains("\"shop\"") && message.contains(cluster), "{message}");
        assert!(message.contains("node 3") && message.contains(&format!("node {node}")), "{message}");
    }
}

#[test]
fn creation_is_crash_atomic() {
    for seed in 0..200 {
        let sim_disk = SimDisk::new();
        let disk: Arc<dyn Disk> = Arc::new(sim_disk.clone());
        sim_disk.cut_power_after(SeededRng(seed).next_below(8));
        let created_id =
            DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).ok().map(|dir| dir.instance_id());
        sim_disk.crash(seed);
        let reopened = DataDir::open(&disk, data_dir_path(), &owner("shop", 3))
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        if let Some(created) = created_id {
            assert_eq!(reopened.instance_id(), created, "seed {seed}");
        }
    }
}

#[test]
fn directory_lock_is_exclusive() {
    let dir = tempfile::tempdir().unwrap();
    for disk in [Arc::new(RealDisk) as Arc<dyn Disk>, Arc::new(SimDisk::new())] {
        let open_dir = DataDir::open(&disk, dir.path(), &owner("shop", 1)).unwrap();
        let error = DataDir::open(&disk, dir.path(), &owner("shop", 1)).err().unwrap();
        assert!(matches!(error, Error::InUse { .. }), "{error}");
        assert_eq!(error.to_string().lines().count(), 1);
        drop(open_dir);
        DataDir::open(&disk, dir.path(), &owner("shop", 1)).unwrap();
    }
}

#[test]
fn open_fails_if_identity_file_is_corrupt_or_missing() {
    let sim_disk = SimDisk::new();
    let disk: Arc<dyn Disk> = Arc::new(sim_disk.clone());
    let dir = DataDir::open(&disk, data_dir_path(), &owner("shop", 1)).unwrap();
    assert!(dir.log_dir().starts_with(data_dir_path()) && dir.snapshot_dir().starts_with(data_dir_path()));
    disk.create_dir(&dir.log_dir()).unwrap();
    disk.create(&dir.log_dir().join("00000000000000000001.log")).unwrap();
    drop(dir);
    let identity_path = data_dir_path().join("identity");
    for bit in 0..sim_disk.contents(&identity_path).len() * 8 {
        sim_disk.flip_bit(&identity_path, bit / 8, u8::try_from(bit % 8).unwrap());
        let error = DataDir::open(&disk, data_dir_path(), &owner("shop", 1)).err().unwrap();
        assert!(matches!(error, Error::Corrupt { .. }), "bit {bit}: {error}");
        sim_disk.flip_bit(&identity_path, bit / 8, u8::try_from(bit % 8).unwrap());
    }
    disk.remove(&identity_path).unwrap();
    let error = DataDir::open(&disk, data_dir_path(), &owner("shop", 1)).err().unwrap();
    assert!(matches!(error, Error::MissingIdentity { found: "a log", .. }), "{error}");
}

#[test]
fn open_fails_if_log_was_deleted() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new());
    let data_dir = DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).unwrap();
    drop(data_dir);
    let data_dir =
        DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).expect("no log has been created yet");
    drop(Log::open(Arc::clone(&disk), &data_dir.log_dir(), Options::default()).unwrap());
    data_dir.mark_log_created(&*disk).unwrap();
    drop(data_dir);
    drop(DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).expect("an empty log is accepted"));
    for name in disk.list(&data_dir_path().join("log")).unwrap() {
        disk.remove(&data_dir_path().join("log").join(name)).unwrap();
    }
    let error = DataDir::open(&disk, data_dir_path(), &owner("shop", 3)).err().unwrap();
    assert!(matches!(error, Error::MissingLog { .. }), "{error}");
    assert!(error.to_string().contains("/node/log has no segments"), "{error}");
}

#[test]
fn pinned_disk_leaves_a_directory_that_appears_at_its_path_alone() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("node");
    let hidden = root.path().join("hidden");
    let disk = raft::data_dir::pin(&path).unwrap();
    disk.create(&path.join("removed")).unwrap();
    assert!(!disk.is_displaced());

    std::fs::rename(&path, &hidden).unwrap();
    assert!(disk.is_displaced());
    std::fs::create_dir(&path).unwrap();
    for name in ["removed", "written"] {
        std::fs::write(path.join(name), "the volume's").unwrap();
    }
    assert!(disk.is_displaced());

    // A whole block is written with direct I/O, through a second descriptor.
    disk.create(&path.join("written")).unwrap().write_at(0, &[7; 4096]).unwrap();
    disk.create_dir(&path.join("retired/1")).unwrap();
    disk.rename(&path.join("written"), &path.join("retired/1/moved")).unwrap();
    disk.remove(&path.join("removed")).unwrap();
    disk.lock(&path.join("lock")).unwrap();

    assert_eq!(disk.list(&path).unwrap(), ["lock"]);
    assert_eq!(disk.list_dirs(&path).unwrap(), ["retired"]);
    assert_eq!(std::fs::read(hidden.join("retired/1/moved")).unwrap(), [7; 4096]);
    assert_eq!(std::fs::read_dir(&path).unwrap().count(), 2);
    for name in ["removed", "written"] {
        assert_eq!(std::fs::read(path.join(name)).unwrap(), b"the volume's");
    }
}
