//! A shard's part of the activity log.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::containers::StorageSlot;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::limits::ACTIVITIES_PER_SHARD;
use crate::types::operator::{Activity, ActivityQuery};
use crate::types::text_folding::fold_text;
use crate::types::{ActivityId, ActivityText};

#[derive(Default)]
pub(crate) struct ActivityLog {
    records: PagedSlab<Activity>,
    by_id: BTreeMap<ActivityId, StorageSlot>,
}

impl ActivityLog {
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Adds an entry, and drops the oldest of a full log. Returns `false` if the log already has its id.
    pub(crate) fn add(&mut self, activity: Activity, state_hash: &mut DigestSum) -> bool {
        if self.by_id.contains_key(&activity.id) {
            return false;
        }
        if self.by_id.len() >= ACTIVITIES_PER_SHARD
            && let Some(oldest) = self.by_id.pop_first().and_then(|(_, slot)| self.records.remove(slot))
        {
            state_hash.subtract(digest(&oldest));
        }
        state_hash.add(digest(&activity));
        self.by_id.insert(activity.id, self.records.insert(activity));
        true
    }

    /// A filter costs a scan of the log, which takes about a millisecond when it is full.
    pub(crate) fn page(&self, query: &ActivityQuery) -> Vec<Activity> {
        let [operator, object] =
            [&query.operator, &query.object].map(|it| it.as_ref().map(|it| fold_text(it)));
        let matches = |wanted: &Option<String>, text: Option<&ActivityText>| match (wanted, text) {
            (None, _) => true,
            (Some(wanted), Some(text)) if text.is_ascii() => text.eq_ignore_ascii_case(wanted),
            (Some(wanted), text) => text.is_some_and(|text| fold_text(text) == *wanted),
        };
        let older =
            self.by_id.range((Bound::Unbounded, query.after.map_or(Bound::Unbounded, Bound::Excluded)));
        let matching = older.rev().map(|(_, &slot)| self.records.at(slot)).filter(|activity| {
            matches(&operator, Some(&activity.operator)) && matches(&object, activity.object.as_ref())
        });
        matching.take(query.limit.into()).cloned().collect()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Activity> {
        self.records.snapshot()
    }
}

pub(crate) fn digest(activity: &Activity) -> u64 {
    DigestMixer::new(DigestKind::Activity).mix_encoded(activity).finish()
}
