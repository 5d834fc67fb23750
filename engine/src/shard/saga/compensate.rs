//! Compensation: refunds a payment that should not have been captured, retrying without a deadline.

use super::{Heard, Unfit};
use crate::shard::step::Step;
use crate::state::Slot;
use crate::state::saga::Stage;
use crate::vocabulary::text::ProviderRefundId;
use crate::vocabulary::time::Span;

impl Step<'_> {
    pub(super) fn compensation_made(&mut self, slot: Slot, attempt: u8, refund: &ProviderRefundId) -> Heard {
        let one = self.one(slot, attempt)?;
        if one.stage != Stage::Compensating || one.compensation.as_ref().is_some_and(|made| made != refund) {
            return Err(Unfit);
        }
        self.change_try(slot, attempt, |one| one.compensation = Some(refund.clone()));
        Ok(())
    }

    /// Completes a compensation. The report has no refund id and may refer to an earlier refund that was
    /// since returned. It is therefore accepted only once the current refund is recorded, and that refund is
    /// rechecked.
    pub(super) fn compensated(&mut self, slot: Slot, attempt: u8) -> Heard {
        let one = self.one(slot, attempt)?;
        match one.stage {
            Stage::Compensating if one.compensation.is_some() => {
                let now = self.now();
                self.change_try(slot, attempt, |one| {
                    // The recheck period starts now, however long the refund took.
                    one.since = now;
                    one.go(Stage::Dead);
                });
                self.leave_payment(slot, attempt);
                Ok(())
            }
            Stage::Dead if one.compensation.is_some() => Ok(()),
            _ => Err(Unfit),
        }
    }

    /// Requests another refund. `since` increases so that it gets a new idempotency key. The report has no
    /// refund id and may be stale, so the worker first checks whether the provider has a refund that did not
    /// fail.
    pub(super) fn compensation_failed(&mut self, slot: Slot, attempt: u8) -> Heard {
        let one = self.one(slot, attempt)?;
        let is_back_no_more = one.stage == Stage::Dead && one.compensation.is_some();
        if one.stage != Stage::Compensating && !is_back_no_more {
            return Err(Unfit);
        }
        let now = self.now();
        self.change_try(slot, attempt, |one| {
            (one.compensation, one.since) = (None, now.max(one.since.after(Span(1))));
            one.go(Stage::Compensating);
        });
        Ok(())
    }
}
