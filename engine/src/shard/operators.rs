//! Records operators' changes, and creates and revokes their credentials.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::types::limits::{
    RECORD_RETENTION, STAFF_TOKENS_MAX, STAFF_TOKENS_PER_PAGE, VALID_STAFF_TOKENS_MAX,
};
use crate::types::operator::{Activity, CredentialHash, RecordedCommand, Revocation, StaffToken};
use crate::types::{Command, ConflictingStatus, Money, Refusal, UnixMillis};

/// Runs the command, and records its activity in the same step, so that neither exists without the other.
pub(super) fn run_recorded(
    ctx: &mut ApplyContext<'_>,
    recorded: &RecordedCommand,
    run: fn(&mut ApplyContext<'_>, &Command) -> HandlerResult,
) -> HandlerResult {
    let (success, target) = run(ctx, &recorded.command)?;
    let shard = &mut *ctx.shard;
    let mut activity = recorded.activity.clone();
    if let IdempotencyTarget::Refund(slot) = target {
        let refund = shard.refunds.at(slot);
        activity.amount =
            Some(Money { amount: refund.amount, currency: shard.orders.at(refund.order).currency });
    }
    if let Command::CancelSale(group) = &recorded.command {
        shard.attribute_cancellation(group, &activity);
    }
    if shard.activity.add(activity.clone(), &mut shard.digest)
        && let Some(order) = recorded.command.order().and_then(|id| shard.orders.find(id))
    {
        shard.change_order(order, |order| order.optional.change_history(|history| history.record(activity)));
    }
    Ok((success, target))
}

pub(super) fn record_activity(ctx: &mut ApplyContext<'_>, activity: &Activity) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.activity.add(activity.clone(), &mut ctx.shard.digest);
    OK_NO_RESPONSE
}

pub(super) fn revoke(
    ctx: &mut ApplyContext<'_>,
    credential: CredentialHash,
    expires_at: Option<UnixMillis>,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    // Nodes judge a session's expiry by their own clocks, which can be behind log time.
    let cutoff = UnixMillis(ctx.now().0.saturating_sub(RECORD_RETENTION.0));
    let list =
        ctx.shard.revocations.with(Revocation { credential, revoked_at: ctx.now(), expires_at }, cutoff);
    let list = list.ok_or(Refusal::Conflict(ConflictingStatus::TooManyRevocations))?;
    ctx.shard.revocations.set(list, &mut ctx.shard.digest);
    OK_NO_RESPONSE
}

pub(super) fn create_token(ctx: &mut ApplyContext<'_>, token: &StaffToken) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let all = ctx.shard.staff_tokens.all();
    if all.iter().any(|old| old.credential == token.credential) {
        return OK_NO_RESPONSE;
    }
    let valid = Vec::from_iter(ctx.shard.valid_staff_tokens());
    // Unicode's case tables change between releases, so the gateway compares the other letters.
    if valid.iter().any(|old| old.name.eq_ignore_ascii_case(&token.name)) {
        return Err(Refusal::Conflict(ConflictingStatus::TokenNameTaken));
    }
    if valid.len() >= VALID_STAFF_TOKENS_MAX || all.len() >= STAFF_TOKENS_MAX {
        return Err(Refusal::Conflict(ConflictingStatus::TooManyTokens));
    }
    ctx.shard.staff_tokens.push(token.clone(), &mut ctx.shard.digest);
    OK_NO_RESPONSE
}

impl Shard {
    pub fn valid_staff_tokens(&self) -> impl Iterator<Item = &StaffToken> {
        self.staff_tokens
            .all()
            .iter()
            .filter(|token| self.revocations.revoked_at(&token.credential).is_none())
    }

    /// Leaves out the revoked sessions.
    pub fn revoked_tokens(&self) -> impl Iterator<Item = CredentialHash> {
        self.revocations.to_vec().into_iter().filter(|it| it.expires_at.is_none()).map(|it| it.credential)
    }

    pub(super) fn staff_token_page(&self, skipped: usize) -> Vec<(StaffToken, Option<UnixMillis>)> {
        // A node reads its own replica, and must not accept a token until the first leader after a restore revokes it.
        let restored_at = self.recovery.backup_time.filter(|_| self.recovery.awaits_init);
        let page = self.staff_tokens.all().iter().skip(skipped).take(STAFF_TOKENS_PER_PAGE);
        page.map(|token| (token.clone(), self.revocations.revoked_at(&token.credential).or(restored_at)))
            .collect()
    }
}
