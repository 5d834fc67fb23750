//! Restores from a backup in the reference model, and the pause that can follow. See
//! `docs/operate/recovery.md`.

use engine::access::AccessCommand::{Admit, AllocateDraw, CommitDraw, RevealDraw};
use engine::command::CasRegister;
use engine::{Command, UnixMillis};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, add_millis};

/// How long after the resume a payment from the backup is kept from timing out.
const RESTORED_PAYMENT_GRACE_MS: u64 = DAY_MS;

impl ModelShard {
    /// Restores the current state into a new cluster, whose first leader takes office at `now`.
    pub(crate) fn restore_backup(&mut self, now: UnixMillis, is_paused: bool) {
        let (kind, version) =
            (if is_paused { "paused" } else { "running" }, self.active_state_machine_version());
        self.edge_cases.push(format!("{kind} restore of rules {version}"));
        if self.is_paused {
            self.edge_cases.push(format!("{kind} restore of a paused shard"));
        }
        self.upgrade_state_machine(3);
        (self.is_initialized, self.is_paused) = (true, is_paused);
        self.compare_and_set_value = CasRegister::default();
        for payment in self.reservations.values_mut().flat_map(|record| &mut record.payment_attempts) {
            payment.restored_grace_ends_at = Some(add_millis(now, RESTORED_PAYMENT_GRACE_MS));
        }
        self.advance_time(now);
    }

    pub(super) fn resume_shard(&mut self) {
        if !std::mem::take(&mut self.is_paused) {
            return;
        }
        let now = self.now;
        for record in self.reservations.values_mut() {
            for ends_at in
                record.payment_attempts.iter_mut().flat_map(|payment| &mut payment.restored_grace_ends_at)
            {
                *ends_at = add_millis(now, RESTORED_PAYMENT_GRACE_MS);
            }
            if record.deadline().is_some_and(|deadline| deadline <= now) {
                self.edge_cases.push(format!("resume finds a timeout while {:?}", record.status));
            } else if record.status.is_live() && record.final_payment_deadline() <= now {
                self.edge_cases.push("resume finds an overdue payment from the backup".into());
            }
        }
        self.advance_time(now);
    }

    /// Returns whether the pause refuses `command` whatever its target. A request for units is refused only if
    /// no other refusal takes precedence, as for a paused product.
    pub(super) fn must_wait_for_resume(&self, command: &Command) -> bool {
        self.is_paused
            && match command {
                Command::Checkout(_) | Command::Pay(_) | Command::AbandonPayment(_) => true,
                Command::Access(command) => {
                    matches!(
                        **command,
                        Admit { .. } | CommitDraw { .. } | RevealDraw { .. } | AllocateDraw { .. }
                    )
                }
                _ => false,
            }
    }
}
