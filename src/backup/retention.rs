//! Deletes a series' expired backups, and the files that no backup lists.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

pub use config::backup::Retention;

use crate::series::{BackupId, Series, Writer, parts_of};
use crate::store::Listing;
use crate::{Error, to_system_time, wall_time};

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

/// Returns the backups that have [`expired`] both by this node's wall clock and by log time. A wrong wall clock thus
/// deletes nothing, whether it is wrong now or was when it named a backup.
fn expired_by_both_clocks<'a>(
    series: &Series<'_>,
    ids: &'a [BackupId],
    parts: &Listing,
    retention: Retention,
    log_time: SystemTime,
) -> Result<Vec<&'a BackupId>, Error> {
    let mut complete = BTreeSet::new();
    let mut by_wall_clock = Vec::new();
    let mut by_log_time = Vec::new();
    let mut earliest_later_start = None;
    for id in ids.iter().rev() {
        let manifest = series.manifest(id)?.ok();
        if manifest.as_ref().is_some_and(|manifest| series.check_complete(manifest, parts).is_ok()) {
            complete.insert(&id.text);
        }

        // No backup began after its successors. A name from the future would keep its predecessor until then.
        let started_at = earliest_later_start.map_or(id.started_at, |later| id.started_at.min(later));
        earliest_later_start = Some(started_at);
        by_wall_clock.push(BackupId { started_at, ..id.clone() });

        let logged_at = manifest.and_then(|manifest| manifest.log_time);
        by_log_time
            .push(BackupId { started_at: logged_at.map_or(id.started_at, to_system_time), ..id.clone() });
    }

    let mut due = Vec::from_iter(ids);
    for (mut timed_ids, now) in [(by_wall_clock, wall_time()), (by_log_time, log_time)] {
        timed_ids.sort();
        let expired = expired(&timed_ids, retention, now, |id| Ok(complete.contains(&id.text)))?;
        let names = BTreeSet::from_iter(expired.iter().map(|id| &id.text));
        due.retain(|id| names.contains(&id.text));
    }
    Ok(due)
}

/// Must not run during a backup by the same `writer`.
pub fn prune(series: &Series<'_>, writer: &dyn Writer, retention: Retention) -> Result<(), Error> {
    let mut parts = series.parts()?;
    let ids = series.ids()?;
    // This proves that a later leader wrote nothing in these lists, and that it builds on the newest backup in
    // them, which stays. So the deletions are safe however long they are delayed.
    writer.confirm_leadership()?;

    let log_time = to_system_time(writer.log_time()?);
    let mut expired = expired_by_both_clocks(series, &ids, &parts, retention, log_time)?;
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
