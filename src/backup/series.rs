//! A series: the scheduled backups of one founding or restore of a cluster. A cluster changes only its own.
//!
//! | Key | Content |
//! |---|---|
//! | `SERIES/manifests/ID.json` | A backup's manifest |
//! | `SERIES/files/ID-FILE.N` | Part `N` of a file that the backup `ID` uploaded. Later backups may list it too. |
//!
//! Every key contains its writer's backup id, so no backup overwrites what another one lists.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::path::Path;
use std::time::SystemTime;

use engine::{Shard, ShardId, UnixMillis};
use node::backup::restore::{self, BackupFiles};

use crate::download::{self, Source};
use crate::manifest::{ManifestEntry, ManifestNode, ManifestShard, Origin};
use crate::store::{Listing, Store};
use crate::{Error, Manifest, private_files};

/// The size of a file's parts, which bounds the memory and the time of a request. It is part of the format.
const PART_BYTES: u64 = 8 << 20;

/// Names a backup, as in `00000042-20261123T210000.123Z`. The number orders a series even if clocks jump.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupId {
    pub number: u64,
    pub started_at: SystemTime,
    pub text: String,
}

impl BackupId {
    /// Parses the id at the start of an object's name.
    pub fn parse(name: &str) -> Option<BackupId> {
        let text = &name[..=name.find('Z')?];
        let (number, time) = text.split_once('-').filter(|(_, time)| time.is_ascii() && time.len() == 20)?;
        let time =
            format!("{}-{}-{}:{}:{}", &time[..4], &time[4..6], &time[6..11], &time[11..13], &time[13..]);
        Some(BackupId {
            number: number.parse().ok()?,
            started_at: api_model::parse_system_time(&time)?,
            text: text.to_owned(),
        })
    }
}

/// The node that takes a cluster's scheduled backups.
pub trait Writer: Source {
    /// Confirms with a quorum that no other node has taken over.
    fn confirm_leadership(&self) -> Result<(), Error>;
    /// Returns an index for each shard that covers all of its acknowledged writes.
    fn log_indexes(&self) -> Result<Vec<u64>, Error>;
    /// Returns the log time of shard 0.
    fn log_time(&self) -> Result<UnixMillis, Error>;
    fn cluster_name_and_nodes(&self) -> Result<(String, Vec<ManifestNode>), Error>;
    /// Fails if `bytes` more in the store would take disk space that the node needs.
    fn check_room(&self, bytes: u64) -> Result<(), Error>;
}

pub struct Series<'a> {
    pub store: &'a dyn Store,
    pub name: String,
}

impl<'a> Series<'a> {
    /// Returns the series in `store` that have backups, with the backups' ids.
    pub fn all(store: &'a dyn Store) -> Result<Vec<(Series<'a>, Vec<BackupId>)>, Error> {
        let mut all = Vec::new();
        // The root of a file system may have unreadable directories, such as `lost+found`.
        for name in store.list("")?.into_keys().filter(|name| name.contains('-')) {
            let series = Series { store, name };
            let ids = series.ids()?;
            all.extend((!ids.is_empty()).then_some((series, ids)));
        }
        all.sort_by_key(|(_, ids)| ids[0].started_at);
        Ok(all)
    }

    /// Returns whether `store` has a backup of the cluster with exactly this name. It reads no other cluster's series,
    /// which may belong to another user.
    pub fn any_of_cluster(store: &dyn Store, cluster: &str) -> Result<bool, Error> {
        for name in store.list("")?.into_keys() {
            let series = Series { store, name };
            if series.cluster() == Some(cluster) && !series.ids()?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the cluster's name, which may itself contain hyphens.
    pub fn cluster(&self) -> Option<&str> {
        self.name.rsplit_once('-').map(|(cluster, _identity)| cluster)
    }

    /// Returns the backups' ids, oldest first.
    pub fn ids(&self) -> Result<Vec<BackupId>, Error> {
        let names = self.store.list(&format!("{}/manifests/", self.name))?.into_keys();
        let parse =
            |name: String| BackupId::parse(&name).filter(|id| name.strip_suffix(".json") == Some(&id.text));
        let mut ids: Vec<_> = names.filter_map(parse).collect();
        ids.sort();
        Ok(ids)
    }

    pub fn parts(&self) -> Result<Listing, Error> {
        self.store.list(&self.part_key(""))
    }

    pub(crate) fn part_key(&self, name: &str) -> String {
        format!("{}/files/{name}", self.name)
    }

    pub(crate) fn manifest_key(&self, id: &str) -> String {
        format!("{}/manifests/{id}.json", self.name)
    }

    /// Reads a manifest. The outer error is the store's, and the inner one says why the content is invalid.
    pub fn manifest(&self, id: &BackupId) -> Result<Result<Manifest, String>, Error> {
        let key = self.manifest_key(&id.text);
        let manifest = Manifest::decode(&self.store.get(&key)?);
        Ok(manifest.map_err(|reason| format!("{} is invalid ({reason})", self.store.describe(&key))))
    }

    /// Checks that `parts` has every part of a backup at its full size.
    pub fn check_complete(&self, manifest: &Manifest, parts: &Listing) -> Result<(), String> {
        manifest.entries().try_for_each(|entry| self.check_entry(&entry, parts))
    }

    /// Returns the newest backup that has all of its parts.
    pub fn newest_complete(&self) -> Result<Option<BackupId>, Error> {
        let ids = self.ids()?;
        let parts = self.parts()?;

        for id in ids.into_iter().rev() {
            if self.manifest(&id)?.is_ok_and(|manifest| self.check_complete(&manifest, &parts).is_ok()) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn check_entry(&self, entry: &ManifestEntry, parts: &Listing) -> Result<(), String> {
        parts_of(entry).try_for_each(|(name, expected)| {
            let problem = match parts.get(&name) {
                Some(&bytes) if bytes == expected => return Ok(()),
                Some(bytes) => format!("has {bytes} bytes instead of {expected}"),
                None => "is missing".to_owned(),
            };
            Err(format!("{} {problem}", self.store.describe(&self.part_key(&name))))
        })
    }

    /// Downloads a backup's files into `dir` and verifies them.
    pub fn fetch(&self, id: &BackupId, dir: &Path) -> Result<(Manifest, BackupFiles), Error> {
        let damaged = |reason| Error::Damaged { id: id.text.clone(), reason };
        let manifest = self.manifest(id)?.map_err(damaged)?;
        self.check_complete(&manifest, &self.parts()?).map_err(damaged)?;
        for entry in manifest.entries() {
            let path = dir.join(&entry.file);
            let file = private_files::create_dir(path.parent().unwrap_or(dir))
                .and_then(|()| private_files::create_file(&path));
            let mut file = file.map_err(Error::io("create", &path))?;
            if !self.copy_and_check(&entry, &mut file, &path)? {
                let parts = self.store.describe(&self.part_key(&part_stem(&entry)));
                return Err(damaged(format!(
                    "{parts}.* does not match its checksum (a running cluster replaces deleted objects)"
                )));
            }
        }
        manifest.verify(dir).map(|files| (manifest, files))
    }

    /// Returns the outline of each shard in its newest intact snapshot after the backup `id`, which has `manifest`.
    /// Damage is often why an earlier backup is restored, so it is skipped and the backup is named. The snapshots pass through `dir`.
    pub fn later_outlines(
        &self,
        id: &BackupId,
        manifest: &Manifest,
        dir: &Path,
    ) -> Result<(Vec<Shard>, Vec<BackupId>), Error> {
        let parts = self.parts()?;
        let path = dir.join("later.snapshot");
        let mut outlines = BTreeMap::new();
        let mut damaged = Vec::new();

        for later_id in self.ids()?.iter().rev().take_while(|later| *later > id) {
            // The backup stays listed unless every shard has an outline after it.
            damaged.push(later_id.clone());
            let Ok(later) = self.manifest(later_id)? else { continue };
            for (shard, (own, later)) in (0..).map(ShardId).zip(manifest.shards.iter().zip(&later.shards)) {
                let snapshot = later.snapshot_entry();
                if outlines.contains_key(&shard) || self.check_entry(&snapshot, &parts).is_err() {
                    continue;
                }
                if snapshot == own.snapshot_entry() {
                    outlines.insert(shard, None);
                    continue;
                }

                let mut file = private_files::create_file(&path).map_err(Error::io("create", &path))?;
                if self.copy_and_check(&snapshot, &mut file, &path)?
                    && let Ok(outline) = restore::read_outline(&path, shard)
                {
                    outlines.insert(shard, Some(outline));
                }
                std::fs::remove_file(&path).map_err(Error::io("remove", &path))?;
            }
            if outlines.len() == manifest.shards.len() {
                damaged.pop();
                break;
            }
        }
        Ok((outlines.into_values().flatten().collect(), damaged))
    }

    /// Copies a stored file to `target`, which errors call `path`. Returns whether its checksum matches.
    fn copy_and_check(
        &self,
        entry: &ManifestEntry,
        target: &mut dyn Write,
        path: &Path,
    ) -> Result<bool, Error> {
        let mut crc32c = 0;
        for (name, _) in parts_of(entry) {
            let part = self.store.get(&self.part_key(&name))?;
            crc32c = crc32c::crc32c_append(crc32c, &part);
            target.write_all(&part).map_err(Error::io("write", path))?;
        }
        Ok(crc32c == entry.crc32c)
    }

    /// Rereads the files that the backup `id` uploaded, and returns whether they are intact. A corrupt one is
    /// deleted, so that the next backup replaces it.
    pub(crate) fn scrub(&self, id: &BackupId, manifest: &Manifest) -> Result<bool, Error> {
        for entry in manifest.entries().filter(|entry| entry.stored_by.as_ref() == Some(&id.text)) {
            if !self.copy_and_check(&entry, &mut std::io::sink(), &entry.file)? {
                tracing::error!("deleting the corrupt {} of backup {}", entry.file.display(), id.text);
                return parts_of(&entry)
                    .try_for_each(|(name, _)| self.store.delete(&self.part_key(&name)))
                    .map(|()| false);
            }
        }
        Ok(true)
    }

    /// Takes a backup and returns its id, unless the newest backup is complete and has every write.
    pub fn back_up(&self, writer: &dyn Writer, work_dir: &Path) -> Result<Option<String>, Error> {
        // Read the store first, so that an unusable one costs the cluster no snapshot.
        let newest_id = self.ids()?.pop();
        let parts = self.parts()?;
        let newest = newest_id.as_ref().map(|id| self.manifest(id)).transpose()?;
        let log_indexes = writer.log_indexes()?;

        let (previous, problem) = match newest {
            Some(Ok(manifest)) => {
                let problem = self.check_complete(&manifest, &parts).err();
                (manifest.shards, problem)
            }
            other => (Vec::new(), other.and_then(Result::err)),
        };
        if problem.is_none() && previous.iter().map(|shard| &shard.log_index).eq(&log_indexes) {
            return Ok(None);
        }
        // A backup that cannot fit should cost the cluster no snapshot either.
        writer.check_room(0)?;

        let log_time = Some(writer.log_time()?);
        let time = api_model::system_time_text(crate::wall_time()).replace(['-', ':'], "");
        let id = format!("{:08}-{time}", newest_id.map_or(1, |id| id.number.saturating_add(1)));
        let upload = Upload { series: self, writer, id: &id, previous, parts };
        let shards = download::run(
            writer,
            work_dir,
            Some(&upload),
            u16::try_from(log_indexes.len()).unwrap_or(u16::MAX),
        )?;
        drop(upload);

        let (cluster, nodes) = writer.cluster_name_and_nodes()?;
        let manifest =
            Manifest { log_time, ..Manifest::new(cluster, nodes, shards).with_origin(Origin::Schedule) };
        self.check_complete(&manifest, &self.parts()?).map_err(Error::UploadLost)?;
        writer.confirm_leadership()?;
        self.store.put(&self.manifest_key(&id), manifest.encode())?;

        if let Some(problem) = problem {
            tracing::error!(
                "backup {id} replaces a damaged one: {problem}; check the storage and its lifecycle rules"
            );
        }
        Ok(Some(id))
    }
}

/// A scheduled backup in progress.
pub(crate) struct Upload<'a> {
    series: &'a Series<'a>,
    writer: &'a dyn Writer,
    id: &'a str,
    pub(crate) previous: Vec<ManifestShard>,
    /// The parts that the series had at the start.
    parts: Listing,
}

impl Upload<'_> {
    pub(crate) fn is_intact(&self, entry: &ManifestEntry) -> bool {
        self.series.check_entry(entry, &self.parts).is_ok()
    }

    pub(crate) fn store(
        &self,
        mut entry: ManifestEntry,
        content: &mut dyn Read,
    ) -> Result<ManifestEntry, Error> {
        entry.stored_by = Some(self.id.to_owned());
        let mut remaining_bytes = entry.bytes;
        for (name, bytes) in parts_of(&entry) {
            // The node writes too, so the room can shrink during an upload.
            self.writer.check_room(remaining_bytes)?;
            remaining_bytes -= bytes;

            let mut part = vec![0; usize::try_from(bytes).expect("a part is small")];
            content.read_exact(&mut part).map_err(Error::io("read", &entry.file))?;
            self.series.store.put(&self.series.part_key(&name), part)?;
        }
        Ok(entry)
    }
}

fn part_stem(entry: &ManifestEntry) -> String {
    format!("{}-{}", entry.stored_by.as_deref().unwrap_or_default(), entry.file.display()).replace('/', "-")
}

/// Returns the name and size of each part of a file.
pub(crate) fn parts_of(entry: &ManifestEntry) -> impl Iterator<Item = (String, u64)> + use<> {
    let stem = part_stem(entry);
    let bytes = entry.bytes;
    (0..bytes.div_ceil(PART_BYTES))
        .map(move |index| (format!("{stem}.{index}"), PART_BYTES.min(bytes - index * PART_BYTES)))
}
