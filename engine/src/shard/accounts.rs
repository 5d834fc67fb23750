//! Keeps a person under one buyer id for a whole sale, although their token can stand for two (ADR 42).

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::containers::StorageSlot;
use crate::types::account::{Account, AccountLink};
use crate::types::limits::{
    ACCOUNT_ADDRESSES_MAX, ACCOUNT_LINK_RETENTION, ACCOUNT_LINKS_PER_SHARD, DUE_TIMERS_MAX,
};
use crate::types::{BuyerId, CommandSuccess, ConflictingStatus, InvalidField, Refusal, UnixMillis};

pub(super) fn link(ctx: &mut ApplyContext<'_>, account: &Account) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;
    let mut link = shard.resolve_account(account)?;
    let is_new = shard.accounts.find(&hash_key, &account.group, &account.subject).is_none();
    if is_new && shard.accounts.len() >= ACCOUNT_LINKS_PER_SHARD as usize {
        return Err(Refusal::ListFull { limit: ACCOUNT_LINKS_PER_SHARD });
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
        let sale = self.sales.find(group).ok_or(Refusal::NotFound)?;
        let stored = self.accounts.find(hash_key, group, subject).map(|slot| self.accounts.at(slot));

        // With lanes, the address can have its units on another shard.
        let has_lanes = self.products.has_lanes_in_group_of(sale.first_product);
        let takes_part = |buyer| self.takes_part(sale.number, buyer);
        let account = match stored.map(|link| &link.account) {
            Some(old) if old.uses_email && (has_lanes || takes_part(&old.email)) => old.clone(),
            _ if takes_part(subject) => Account { uses_email: false, ..account.clone() },
            old => {
                let uses_email = takes_part(email) || old.map_or(*uses_email, |old| old.uses_email);
                Account { uses_email, ..account.clone() }
            }
        };

        let mut addresses = stored.map(|link| link.addresses.clone()).unwrap_or_default();
        addresses.retain(|it| it != email);
        addresses.push(email.clone());
        if addresses.len() > ACCOUNT_ADDRESSES_MAX {
            addresses.remove(usize::from(addresses[0] == account.email));
        }
        debug_assert!(addresses.contains(&account.email), "erasure and the index rely on the list");

        let unchanged = stored.filter(|link| link.account == account && link.addresses == addresses);
        let kept_until = unchanged.map_or(UnixMillis(0), |link| link.kept_until);
        Ok(AccountLink { account, addresses, kept_until })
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
        let group = product.id.group();
        let sale = product.group_number;

        let has_other_id = |link: &AccountLink| link.ids().any(|id| id != buyer && self.takes_part(sale, id));
        let is_unused_id = if buyer.email_address().is_some() {
            self.accounts.with_email(hash_key, group, buyer).any(has_other_id)
        } else {
            let link = self.accounts.find(hash_key, group, buyer).map(|slot| self.accounts.at(slot));
            link.is_some_and(|link| link.account.uses_email || has_other_id(link))
        };
        if is_unused_id && !self.takes_part(sale, buyer) {
            return Err(Refusal::Conflict(ConflictingStatus::OtherBuyerId));
        }
        Ok(())
    }

    /// Returns the id of the verified address of a buyer who takes part under their `sub`.
    pub fn linked_email(&self, group: &str, subject: &BuyerId) -> Option<BuyerId> {
        let slot = self.accounts.find(self.hash_key.as_ref()?, group, subject)?;
        self.accounts.at(slot).addresses.last().cloned()
    }

    /// Removes or renews a batch's share of the links that are due.
    pub(super) fn purge_account_links(&mut self) {
        for _ in 0..DUE_TIMERS_MAX {
            let due = self.accounts.first_to_end().filter(|&(time, _)| time <= self.now);
            let (Some((_, slot)), Some(hash_key)) = (due, self.hash_key) else { return };

            let link = self.accounts.remove(&hash_key, slot, &mut self.digest);
            if self.needs_link(&link.account) {
                let link = AccountLink { kept_until: self.now.after(ACCOUNT_LINK_RETENTION), ..link };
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
        let has_buyer = |link: &AccountLink| link.ids().any(|id| id == buyer);
        for slot in self.accounts.snapshot().slots_where(has_buyer) {
            self.accounts.remove(hash_key, slot, &mut self.digest);
        }
    }
}
