//! Activates a state machine version.

use super::sale_terms;
use crate::shard::Shard;
use crate::types::Feature;

/// Raises the version to at least `version`, and migrates the state.
pub(in crate::shard) fn activate(shard: &mut Shard, version: u16) {
    let old_version = shard.state_machine_version;
    let activates = |feature: Feature| feature.is_in(version) && !feature.is_in(old_version);

    if activates(Feature::Journal) || activates(Feature::Archive) {
        migrate_to_journal_and_archive(shard);
    }
    shard.state_machine_version = old_version.max(version);

    if activates(Feature::SaleSchedules) {
        sale_terms::migrate(shard);
    }
    if activates(Feature::PurchaseFacts) {
        shard.count_earlier_refunds();
    }
    if activates(Feature::GateTurns) {
        // A visitor whom only the stock kept waiting can be admitted now.
        shard.reschedule_all_access_lists();
    }
    if activates(Feature::UnpaidCancellations) || activates(Feature::QuotaSellOut) {
        // More steps are due now, and a replica that loads a snapshot would find them.
        shard.index_cancellations(|_| true);
        shard.reschedule_all_access_lists();
    }
}

/// Removes the stored events from the replicated state, because version 2 keeps events in files. Also records
/// the current time as the archiving time of products that are already archived.
fn migrate_to_journal_and_archive(shard: &mut Shard) {
    if shard.outbox.has_consumers() {
        let journal_start_cursor = shard.journal_start_cursor();
        shard
            .outbox
            .change_journal_state(&mut shard.digest, |journal| journal.start_sequence = journal_start_cursor);
        shard.outbox.drop_pages(&mut shard.digest);
    }
    for slot in shard.products.snapshot().slots_where(|product| product.archived) {
        shard.products.record_archive_time(slot, shard.now);
    }
}
