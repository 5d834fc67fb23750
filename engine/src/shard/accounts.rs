//! Keeps a person under one buyer id for a whole sale, although their token can stand for two (ADR 42).

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::containers::StorageSlot;
use crate::types::account::{Account, AccountLink};
use crate::types::limits::{ACCOUNT_LINK_RETENTION, ACCOUNT_LINKS_PER_SHARD, DUE_TIMERS_MAX};
use crate::types::{BuyerId, CommandSuccess, ConflictingStatus, InvalidField, Refusal, UnixMillis};

pub(super) fn link(ctx: &mut ApplyContext<'_>, account: &Account) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;
    let mut link = shard.resolve_account(account)?;
    if link.kept_until == UnixMillis(0) && shard.accounts.len() >= ACCOUNT_LINKS_PER_SHARD as usize {
        return Err(Refusal::ListFull { limit: ACCOUNT_LINKS_PER_SHARD });
    }

    // Mail follows a changed address, but a buyer id must stay.
    if !link.account.uses_email {
        link.account.email = account.email.clone();
    }
    link.kept_until = shard.now.after(ACCOUNT_LINK_RETENTION);
    shard.accounts.put(&hash_key, link.clone(), &mut shard.digest);
    Ok((CommandSuccess::Account(Box::new(link)), IdempotencyTarget::Admin))
}

impl Shard {
    /// Returns the account's link, or the one that it would get now. An id that takes part wins over the preferred one.
    pub(super) fn resolve_account(&self, account: &Account) -> Result<AccountLink, Refusal> {
        let Account { group, subject, email, uses_email } = account;
        let hash_key = self.hash_key.as_ref().ok_or(Refusal::NotReady)?;
        if subject.is_erased() || subject.email_address().is_some() || email.email_address().is_none() {
            return Err(Refusal::Invalid(InvalidField::Buyer));
        }
        let sale = self.sales.find(group).ok_or(Refusal::NotFound)?.number;

        let stored = self.accounts.find(hash_key, group, subject).map(|slot| self.accounts.at(slot));
        let uses_email = match stored {
            Some(link) if link.account.uses_email || !self.only_email_takes_part(sale, account) => {
                return Ok(link.clone());
            }
            // The person has left under `sub`, and has come back with a sign-in by email.
            Some(_) => true,
            None => {
                self.only_email_takes_part(sale, account) || (*uses_email && !self.takes_part(sale, subject))
            }
        };
        Ok(AccountLink { account: Account { uses_email, ..account.clone() }, kept_until: UnixMillis(0) })
    }

    fn only_email_takes_part(&self, sale: u32, account: &Account) -> bool {
        self.takes_part(sale, &account.email) && !self.takes_part(sale, &account.subject)
    }

    /// Returns whether the buyer has held or bought units of the sale, or has an entry in one of its lists.
    fn takes_part(&self, sale: u32, buyer: &BuyerId) -> bool {
        self.find_buyer(buyer).is_some_and(|slot| self.buyers.units_of_group(slot, sale) > 0)
            || self.has_entry_in_sale(sale, buyer)
    }

    /// Returns whether [`Shard::check_own_id`] can refuse anyone.
    #[inline(always)]
    pub(super) fn has_linked_accounts(&self, product: StorageSlot) -> bool {
        self.accounts.len() > 0
            && self
                .hash_key
                .is_some_and(|key| self.accounts.has_group(&key, self.products.at(product).id.group()))
    }

    /// Refuses new units or a new entry for the unused id of a person who takes part under their other one.
    #[inline(never)]
    pub(super) fn check_own_id(&self, product: StorageSlot, buyer: &BuyerId) -> Result<(), Refusal> {
        let hash_key = self.hash_key.as_ref().ok_or(Refusal::NotReady)?;
        let product = self.products.at(product);
        let (group, sale) = (product.id.group(), product.group_number);

        let is_unused_id = if buyer.email_address().is_some() {
            let mut accounts = self.accounts.with_email(hash_key, group, buyer);
            accounts.any(|account| !account.uses_email && self.takes_part(sale, &account.subject))
                && !self.takes_part(sale, buyer)
        } else {
            let slot = self.accounts.find(hash_key, group, buyer);
            let account = slot.map(|slot| &self.accounts.at(slot).account);
            account.is_some_and(|account| account.uses_email || self.only_email_takes_part(sale, account))
        };
        if is_unused_id { Err(Refusal::Conflict(ConflictingStatus::OtherBuyerId)) } else { Ok(()) }
    }

    /// Returns the id of the verified address of a buyer who takes part under their `sub`.
    pub fn linked_email(&self, group: &str, subject: &BuyerId) -> Option<BuyerId> {
        let slot = self.accounts.find(self.hash_key.as_ref()?, group, subject)?;
        Some(self.accounts.at(slot).account.email.clone())
    }

    /// Removes or renews a batch's share of the links that are due.
    pub(super) fn purge_account_links(&mut self) {
        for _ in 0..DUE_TIMERS_MAX {
            let due = self.accounts.first_to_end().filter(|&(time, _)| time <= self.now);
            let (Some((_, slot)), Some(hash_key)) = (due, self.hash_key) else { return };

            let AccountLink { account, .. } = self.accounts.remove(&hash_key, slot, &mut self.digest);
            if self.needs_link(&account) {
                let link = AccountLink { account, kept_until: self.now.after(ACCOUNT_LINK_RETENTION) };
                self.accounts.put(&hash_key, link, &mut self.digest);
            }
        }
    }

    fn needs_link(&self, account: &Account) -> bool {
        self.sales.find(&account.group).is_some_and(|sale| {
            // The address can have its units in another lane, which this shard does not see.
            let has_running_lanes = || {
                self.products.iter_same_group(sale.first_product).any(|product| {
                    let is_closed = product.terms.closes_at.is_some_and(|time| time <= self.now);
                    product.lane.is_some() && !product.archived && !is_closed
                })
            };
            self.takes_part(sale.number, account.buyer())
                || (account.uses_email && self.has_lanes() && has_running_lanes())
        })
    }

    /// Scans the links.
    pub(super) fn erase_account_links(&mut self, hash_key: &[u8; 16], buyer: &BuyerId) {
        let has_buyer = |link: &AccountLink| link.account.subject == *buyer || link.account.email == *buyer;
        for slot in self.accounts.snapshot().slots_where(has_buyer) {
            self.accounts.remove(hash_key, slot, &mut self.digest);
        }
    }
}
