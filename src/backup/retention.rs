//! Deletes a series' expired backups, and the files that no backup lists.

use std::time::{Duration, SystemTime};

pub use config::backup::Retention;

use crate::Error;
use crate::series::{BackupId, Series, Writer, parts_of};

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

/// Returns the backups in `ids`, which are in order, that later ones replace. Beyond `keep_all`, the last backup of each hour
/// stays for a day, and the last of each day until `keep`.
///
/// A backup ages only once it has a successor. Otherwise, a mistake after a quiet week would replace the only
/// backup from before it.
fn superseded(ids: &[BackupId], retention: Retention, now: SystemTime) -> Vec<&BackupId> {
    let is_expired = |pair: &&[BackupId]| {
        let age = now.duration_since(pair[1].started_at).unwrap_or_default();
        let period = |id: &BackupId| {
            let time = id.started_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            time.as_secs() / if age < DAY { HOUR } else { DAY }.as_secs()
        };
        age >= retention.keep || (age >= retention.keep_all && period(&pair[0]) == period(&pair[1]))
    };
    ids.windows(2).filter(is_expired).map(|pair| &pair[0]).collect()
}

/// Returns the backups to delete. Unlike in [`superseded`], a damaged backup does not stand in for the complete ones of its hour or day.
pub fn expired<'a>(
    ids: &'a [BackupId],
    retention: Retention,
    now: SystemTime,
    is_complete: impl Fn(&'a BackupId) -> Result<bool, Error>,
) -> Result<Vec<&'a BackupId>, Error> {
    let mut candidates = superseded(ids, retention, now);
    let mut complete = Vec::new();
    if !candidates.is_empty() {
        for id in ids {
            complete.extend(is_complete(id)?.then(|| id.clone()));
        }
    }
    let replaced = superseded(&complete, retention, now);
    candidates.retain(|id| complete.binary_search(id).is_err() || replaced.binary_search(id).is_ok());
    Ok(candidates)
}

/// Must not run during a backup by the same `writer`.
pub fn prune(series: &Series<'_>, writer: &dyn Writer, retention: Retention) -> Result<(), Error> {
    let mut parts = series.parts()?;
    let ids = series.ids()?;
    // This proves that a later leader wrote nothing in these lists, and that it builds on the newest backup in
    // them, which stays. So the deletions are safe however long they are delayed.
    writer.confirm_leadership()?;

    let is_complete =
        |id| Ok(series.manifest(id)?.is_ok_and(|manifest| series.check_complete(&manifest, &parts).is_ok()));
    let mut expired = expired(&ids, retention, SystemTime::now(), is_complete)?;
    if let [.., fallback, newest] = &ids[..] {
        let is_newest_good = match series.manifest(newest)? {
            // Sizes are not proof enough to give up the backup just before the newest.
            Ok(manifest) if series.check_complete(&manifest, &parts).is_ok() => {
                expired.last() != Some(&fallback) || series.scrub(newest, &manifest)?
            }
            _ => false,
        };
        if !is_newest_good {
            expired.clear();
        }
    }

    // An invalid manifest may be of a newer format, and could list any earlier file.
    let mut last_invalid_number = 0;
    for id in &ids {
        if expired.binary_search(&id).is_ok() {
            series.store.delete(&series.manifest_key(&id.text))?;
        } else if let Ok(manifest) = series.manifest(id)? {
            for (name, _) in manifest.entries().flat_map(|entry| parts_of(&entry)) {
                parts.remove(&name);
            }
        } else {
            last_invalid_number = id.number;
        }
    }

    let is_unused = |name: &&String| BackupId::parse(name).is_some_and(|id| id.number > last_invalid_number);
    parts.keys().filter(is_unused).try_for_each(|name| series.store.delete(&series.part_key(name)))
}
