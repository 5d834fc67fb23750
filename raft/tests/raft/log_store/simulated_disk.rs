//! Tests that the real and the simulated disk behave alike, and tests the simulated disk's fault injection.

use std::io::ErrorKind;
use std::path::Path;

use raft::disk::{Disk, RealDisk, SimDisk};

fn read_file(disk: &dyn Disk, path: &Path) -> Vec<u8> {
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
    file.read_at(0, &mut bytes).unwrap();
    bytes
}

fn check_disk_behavior(disk: &dyn Disk, dir: &Path) {
    let (path_one, path_two) = (dir.join("one"), dir.join("two"));
    assert_eq!(disk.list(dir).unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(disk.create(&path_one).err().unwrap().kind(), ErrorKind::NotFound);
    disk.create_dir(dir).unwrap();
    disk.create_dir(dir).unwrap();
    assert_eq!(disk.open(&path_one).err().unwrap().kind(), ErrorKind::NotFound);

    let file = disk.create(&path_one).unwrap();
    assert!(file.is_empty().unwrap());
    file.zero_fill(0, 100_000).unwrap();
    file.write_at(99_998, b"tail").unwrap();
    file.sync().unwrap();
    file.drop_cache().unwrap();
    assert_eq!(file.len().unwrap(), 100_002);
    let mut bytes = [9; 6];
    file.read_at(99_996, &mut bytes).unwrap();
    assert_eq!(&bytes, b"\0\0tail");
    assert_eq!(file.read_at(99_997, &mut bytes).unwrap_err().kind(), ErrorKind::UnexpectedEof);

    // Writes of whole blocks may use direct I/O, so test aligned and unaligned offsets, lengths and buffers.
    let bytes: Vec<u8> = (0..=250).cycle().take(600_000).collect();
    for (offset, buffer_offset, length) in
        [(0, 1, 300_000), (8_192, 7, 8_192), (100, 0, 20_000), (4_096, 3, 599_990), (0, 5, 4_096)]
    {
        let written = &bytes[buffer_offset..buffer_offset + length];
        file.write_at(offset, written).unwrap();
        let mut actual = vec![0; length];
        file.read_at(offset, &mut actual).unwrap();
        assert!(actual == written, "{length} bytes at {offset}");
    }

    disk.create(&path_two).unwrap().write_at(0, b"two").unwrap();
    assert_eq!(disk.list(dir).unwrap(), ["one", "two"]);
    disk.rename(&path_two, &path_one).unwrap();
    disk.sync_dir(dir).unwrap();
    assert_eq!(
        (disk.list(dir).unwrap(), read_file(disk, &path_one)),
        (vec!["one".to_owned()], b"two".to_vec())
    );
    assert_eq!(file.len().unwrap(), 604_086, "an open handle keeps the replaced file readable");
    assert!(disk.create(&path_one).unwrap().is_empty().unwrap());
    disk.remove(&path_one).unwrap();
    assert_eq!(disk.remove(&path_one).unwrap_err().kind(), ErrorKind::NotFound);

    let lock_guard = disk.lock(&dir.join("lock")).unwrap();
    assert_eq!(disk.lock(&dir.join("lock")).err().unwrap().kind(), ErrorKind::WouldBlock);
    drop(lock_guard);
    disk.lock(&dir.join("lock")).unwrap();
}

#[test]
fn real_and_simulated_disks_behave_alike() {
    let dir = tempfile::tempdir().unwrap();
    check_disk_behavior(&RealDisk, &dir.path().join("a/b"));
    check_disk_behavior(&SimDisk::new(), Path::new("/a/b"));
}

#[test]
fn crash_keeps_synced_data_and_randomizes_the_rest() {
    let (mut lost_count, mut torn_count, mut kept_count, mut lost_file_count) = (0, 0, 0, 0);
    for seed in 0..200 {
        let disk = SimDisk::new();
        let (dir, path, new_path) = (Path::new("/a"), Path::new("/a/file"), Path::new("/a/new"));
        disk.create_dir(dir).unwrap();
        let file = disk.create(path).unwrap();
        file.write_at(0, &[1; 4096]).unwrap();
        file.sync().unwrap();
        disk.sync_dir(dir).unwrap();
        file.write_at(1024, &[2; 2048]).unwrap();
        disk.create(new_path).unwrap();
        disk.crash(seed);

        assert!(file.len().is_err(), "a crash must invalidate open files");
        let bytes = read_file(&disk, path);
        assert_eq!((&bytes[..1024], &bytes[3072..]), (&[1; 1024][..], &[1; 1024][..]), "seed {seed}");
        match &bytes[1024..3072] {
            unsynced if unsynced == [1; 2048] => lost_count += 1,
            unsynced if unsynced == [2; 2048] => kept_count += 1,
            _ => torn_count += 1,
        }
        lost_file_count += usize::from(disk.open(new_path).is_err());
    }
    assert!(
        lost_count > 20 && kept_count > 20 && torn_count > 50 && (50..150).contains(&lost_file_count),
        "{lost_count} {kept_count} {torn_count} {lost_file_count}"
    );
}

#[test]
fn write_whose_sync_failed_is_readable_until_cache_is_dropped() {
    let disk = SimDisk::new();
    disk.create_dir(Path::new("/a")).unwrap();
    let file = disk.create(Path::new("/a/file")).unwrap();
    file.write_at(0, b"synced").unwrap();
    file.sync().unwrap();
    file.write_at(0, b"failed").unwrap();
    disk.fail_sync_after(0);
    assert!(file.sync().is_err());
    file.sync().unwrap();
    assert_eq!(read_file(&disk, Path::new("/a/file")), b"failed");
    file.drop_cache().unwrap();
    assert_eq!(read_file(&disk, Path::new("/a/file")), b"synced");
}

#[test]
fn killed_process_cannot_use_disk() {
    let disk = SimDisk::new();
    let process_disk = disk.process_handle();
    process_disk.create_dir(Path::new("/a")).unwrap();
    disk.kill();
    assert!(process_disk.create(Path::new("/a/file")).is_err());
    disk.process_handle().create(Path::new("/a/file")).unwrap();
}
