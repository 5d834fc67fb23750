//! Pages of the entries of a queue, waitlist or draw.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_store::EntryByDeadline;
use crate::types::access::{AccessListName, EntryCursor, EntryView, ListedEntry, ListedEntryExtension};
use crate::types::{Refusal, UnixMillis};

impl Shard {
    /// Returns waiting entries by position, then admitted ones, then the rest. Entries normally move in that
    /// direction, so a reader of all pages may see one twice but does not miss it. The cost is linear in
    /// `limit`.
    pub(in crate::shard) fn entry_page(
        &self,
        name: &AccessListName,
        after: Option<EntryCursor>,
        limit: usize,
    ) -> Result<Vec<ListedEntry>, Refusal> {
        let Some(list) = self.find_named_list(name)? else { return Ok(Vec::new()) };
        let index = self.access.index(list);

        let first_waiting_key = match after {
            None => Some(0),
            Some(after) => after.sort_key.checked_add(1).filter(|_| after.section == 0),
        };
        let waiting =
            first_waiting_key.into_iter().flat_map(|key| index.waiting.iter_from(key)).map(|waiter| {
                (
                    EntryCursor { section: 0, deadline: UnixMillis(0), sort_key: waiter.sort_key },
                    waiter.entry_slot,
                )
            });
        let entries = waiting.chain(section_after(1, &index.admitted, after)).chain(section_after(
            2,
            &index.other_entries,
            after,
        ));

        let listed = entries.take(limit).map(|(cursor, slot)| {
            let entry = self.access.entry(slot);
            let view = EntryView { queue: None, ..self.entry_view(entry) };
            let extension = ListedEntryExtension { outcome: entry.details().extension.outcome };
            ListedEntry { cursor, buyer: entry.buyer.clone(), extension, entry: view }
        });
        Ok(listed.collect())
    }
}

fn section_after(
    section: u8,
    entries: &BTreeSet<EntryByDeadline>,
    after: Option<EntryCursor>,
) -> impl Iterator<Item = (EntryCursor, StorageSlot)> {
    let start = match after {
        Some(after) if after.section > section => None,
        Some(after) if after.section == section => {
            let EntryCursor { deadline, sort_key, .. } = after;
            Some(Bound::Excluded(EntryByDeadline { deadline, sort_key, slot: StorageSlot::MAX }))
        }
        _ => Some(Bound::Unbounded),
    };
    let entries = start.into_iter().flat_map(|start| entries.range((start, Bound::Unbounded)));
    entries.map(move |&EntryByDeadline { deadline, sort_key, slot }| {
        (EntryCursor { section, deadline, sort_key }, slot)
    })
}
