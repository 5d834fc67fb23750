//! Starts and verifies sign-ins by email.
//!
//! Anyone can start a sign-in for any address and guess its code. Neither may lock the address's owner out, so
//! a sign-in ends no other, and wrong guesses disable only codes. The links in the mails keep working.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::state::buyers::sign_ins::SignIn;
use crate::types::idempotency::keyed_hash;
use crate::types::limits::{
    DUE_TIMERS_MAX, GUESSES_PER_ADDRESS, GUESSES_PER_SIGN_IN, SIGN_IN_LIFETIME, SIGN_INS_MAX,
    SIGN_INS_PER_ADDRESS,
};
use crate::types::sign_in::{SignInCommand, SignInConflict, SignInMail, SignInOutcome, SignInRequest};
use crate::types::{
    BuyerId, CommandSuccess, ConflictingStatus, DurationMillis, Refusal, SignInId, SignInSecret, UnixMillis,
};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &SignInCommand) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let outcome = match command {
        SignInCommand::Start { request, pending_max, unmailed_max } => {
            shard.start_sign_in(request, *pending_max, *unmailed_max)?
        }
        SignInCommand::Verify { id, secret, request } => shard.verify_sign_in(*id, secret, *request)?,
        SignInCommand::Mailed(ids) => {
            for &id in ids {
                if let Some(sign_in) = shard.sign_ins.get(id).cloned() {
                    shard.sign_ins.put(SignIn { is_mailed: true, ..sign_in }, &mut shard.digest);
                }
            }
            return OK_NO_RESPONSE;
        }
        SignInCommand::RevokeAll => {
            shard.sign_ins.revoke_until(shard.now, &mut shard.digest);
            SignInOutcome::Revoked { until: shard.now }
        }
    };
    Ok((CommandSuccess::SignIn(Box::new(outcome)), IdempotencyTarget::Admin))
}

fn conflict(conflict: SignInConflict) -> Refusal {
    Refusal::Conflict(ConflictingStatus::SignIn(conflict))
}

impl Shard {
    /// Returns the oldest sign-ins that wait for their mail and still work at `now`.
    pub fn unmailed_sign_ins(&self, now: UnixMillis, limit: usize) -> Vec<SignInMail> {
        let unmailed = self.sign_ins.unmailed(now.max(self.sign_ins_ended_until())).take(limit);
        let mail = |SignIn { request, expires_at, .. }: &SignIn| {
            let (code, link_secret) = self.sign_in_secrets(request.id);
            SignInMail { request: request.clone(), code, link_secret, expires_at: *expires_at }
        };
        unmailed.map(mail).collect()
    }

    pub(super) fn pending_sign_in(&self, id: SignInId) -> Option<&SignIn> {
        self.sign_ins.get(id).filter(|sign_in| sign_in.expires_at > self.sign_ins_ended_until())
    }

    /// Returns the latest `expires_at` of a sign-in that has expired or was revoked. Such sign-ins are removed
    /// gradually, so some may still be stored.
    fn sign_ins_ended_until(&self) -> UnixMillis {
        match self.sign_ins.revoked_until() {
            UnixMillis(0) => self.now,
            revoked_until => self.now.max(revoked_until.after(SIGN_IN_LIFETIME)),
        }
    }

    fn pending_sign_ins_of(&self, buyer: &BuyerId) -> impl Iterator<Item = &SignIn> {
        self.sign_ins.of_buyer(buyer).filter(|sign_in| sign_in.expires_at > self.sign_ins_ended_until())
    }

    fn start_sign_in(
        &mut self,
        request: &SignInRequest,
        pending_max: u32,
        unmailed_max: u32,
    ) -> Result<SignInOutcome, Refusal> {
        if let Some(&SignIn { expires_at, .. }) = self.sign_ins.get(request.id) {
            return Ok(SignInOutcome::Started { expires_at });
        }

        let expiries: Vec<_> =
            self.pending_sign_ins_of(&request.buyer).map(|other| other.expires_at).collect();
        if let Some(&first) = expiries.iter().min().filter(|_| expiries.len() >= SIGN_INS_PER_ADDRESS) {
            return Err(conflict(SignInConflict::AddressLimit(first)));
        }
        let (pending, unmailed) = self.sign_ins.counts();
        if pending >= pending_max.min(SIGN_INS_MAX) as usize || unmailed >= unmailed_max as usize {
            return Err(conflict(SignInConflict::TotalLimit));
        }

        // A sign-in in the millisecond of a revocation follows it, so it must not look revoked.
        let expires_at =
            self.now.after(SIGN_IN_LIFETIME).max(self.sign_ins_ended_until().after(DurationMillis(1)));
        let sign_in = SignIn {
            request: request.clone(),
            expires_at,
            wrong_guesses: 0,
            is_mailed: false,
            used_by: None,
        };
        self.sign_ins.put(sign_in, &mut self.digest);
        Ok(SignInOutcome::Started { expires_at })
    }

    fn verify_sign_in(
        &mut self,
        id: SignInId,
        secret: &SignInSecret,
        request: u64,
    ) -> Result<SignInOutcome, Refusal> {
        let mut sign_in = self.pending_sign_in(id).ok_or(Refusal::NotFound)?.clone();
        let buyer = sign_in.request.buyer.clone();
        let (code, link_secret) = self.sign_in_secrets(id);

        if let Some((used_by, at)) = sign_in.used_by {
            let is_retry = used_by == request && (*secret == code || *secret == link_secret);
            return if is_retry { Ok(SignInOutcome::Verified { buyer, at }) } else { Err(Refusal::NotFound) };
        }

        let address_guesses: u8 =
            self.pending_sign_ins_of(&buyer).map(|other| other.wrong_guesses).fold(0, u8::saturating_add);
        let guesses_left = GUESSES_PER_SIGN_IN
            .saturating_sub(sign_in.wrong_guesses)
            .min(GUESSES_PER_ADDRESS.saturating_sub(address_guesses));

        let outcome = if *secret == link_secret || (*secret == code && guesses_left > 0) {
            let at = self.now.max(self.sign_ins.revoked_until().after(DurationMillis(1)));
            sign_in.used_by = Some((request, at));
            sign_in.is_mailed = true;
            SignInOutcome::Verified { buyer, at }
        } else {
            let guesses_left = guesses_left.checked_sub(1).ok_or(conflict(SignInConflict::TooManyGuesses))?;
            sign_in.wrong_guesses += 1;
            SignInOutcome::WrongCode { guesses_left }
        };

        self.sign_ins.put(sign_in, &mut self.digest);
        Ok(outcome)
    }

    /// Returns a sign-in's code of eight digits, and the 128 bits in its link.
    fn sign_in_secrets(&self, id: SignInId) -> (SignInSecret, SignInSecret) {
        let hash_key = self.hash_key.unwrap_or_default();
        let derive = |purpose: &[u8]| u128::from_le_bytes(keyed_hash(&hash_key, &[purpose, &id.0].concat()));
        let secret = |text: String| SignInSecret::new(&text).expect("digits are a valid secret");
        (
            secret(format!("{:08}", derive(b"sign-in code ") % 100_000_000)),
            secret(format!("{:032x}", derive(b"sign-in link "))),
        )
    }

    /// Removes a batch's share of the sign-ins that have ended.
    pub(super) fn purge_sign_ins(&mut self) {
        for _ in 0..DUE_TIMERS_MAX {
            let first = self.sign_ins.first_to_expire();
            let Some((_, id)) = first.filter(|&(expires_at, _)| expires_at <= self.now) else { return };
            self.sign_ins.remove(id, &mut self.digest);
        }
    }

    pub(super) fn erase_sign_ins(&mut self, buyer: &BuyerId) {
        for id in self.sign_ins.of_buyer(buyer).map(|sign_in| sign_in.request.id).collect::<Vec<_>>() {
            self.sign_ins.remove(id, &mut self.digest);
        }
    }
}
