//! The links between accounts and buyer ids, and their indexes.

use std::collections::BTreeSet;

use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::UnixMillis;
use crate::types::account::{Account, AccountLink};

/// The keyed hashes of a group and of a buyer id.
type Key = (u64, u64);

fn key(hash_key: &[u8; 16], group: &str, id: &str) -> Key {
    (hashing::hash_text(hash_key, group), hashing::hash_text(hash_key, id))
}

pub(crate) fn link_digest(link: &AccountLink) -> u64 {
    DigestMixer::new(DigestKind::AccountLink).mix_encoded(link).finish()
}

#[derive(Default)]
pub(crate) struct Accounts {
    links: PagedSlab<AccountLink>,
    by_subject: BTreeSet<(Key, StorageSlot)>,
    by_email: BTreeSet<(Key, StorageSlot)>,
    /// The key orders links with equal times, because slots differ between replicas.
    by_time: BTreeSet<(UnixMillis, Key, StorageSlot)>,
}

impl Accounts {
    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        self.by_subject.len()
    }

    pub(crate) fn at(&self, slot: StorageSlot) -> &AccountLink {
        self.links.at(slot)
    }

    pub(crate) fn has_group(&self, hash_key: &[u8; 16], group: &str) -> bool {
        let group = hashing::hash_text(hash_key, group);
        self.by_subject.range(((group, 0), 0)..).next().is_some_and(|&((first, _), _)| first == group)
    }

    pub(crate) fn find(&self, hash_key: &[u8; 16], group: &str, subject: &str) -> Option<StorageSlot> {
        slots(&self.by_subject, key(hash_key, group, subject)).find(|&slot| {
            let account = &self.at(slot).account;
            *account.group == *group && *account.subject == *subject
        })
    }

    /// A provider can let several accounts have one address.
    pub(crate) fn with_email(
        &self,
        hash_key: &[u8; 16],
        group: &str,
        email: &str,
    ) -> impl Iterator<Item = &AccountLink> {
        let links = slots(&self.by_email, key(hash_key, group, email)).map(|slot| self.at(slot));
        links.filter(move |link| {
            *link.account.group == *group && link.addresses.iter().any(|it| **it == *email)
        })
    }

    pub(crate) fn first_to_end(&self) -> Option<(UnixMillis, StorageSlot)> {
        self.by_time.first().map(|&(time, _, slot)| (time, slot))
    }

    /// Adds or replaces a link, and returns whether it replaced one.
    pub(crate) fn put(&mut self, hash_key: &[u8; 16], link: AccountLink, state_hash: &mut DigestSum) -> bool {
        let Account { group, subject, .. } = &link.account;
        let replaced =
            self.find(hash_key, group, subject).map(|slot| self.remove(hash_key, slot, state_hash));

        state_hash.add(link_digest(&link));
        let slot = self.links.insert(link);
        let AccountLink { account: Account { group, subject, .. }, addresses, kept_until } =
            self.links.at(slot);
        let subject = key(hash_key, group, subject);
        self.by_subject.insert((subject, slot));
        self.by_email.extend(addresses.iter().map(|email| (key(hash_key, group, email), slot)));
        self.by_time.insert((*kept_until, subject, slot));
        replaced.is_some()
    }

    pub(crate) fn remove(
        &mut self,
        hash_key: &[u8; 16],
        slot: StorageSlot,
        state_hash: &mut DigestSum,
    ) -> AccountLink {
        let link = self.links.remove(slot).expect("an index has only slots of links");
        let Account { group, subject, .. } = &link.account;

        let subject = key(hash_key, group, subject);
        self.by_subject.remove(&(subject, slot));
        for email in &link.addresses {
            self.by_email.remove(&(key(hash_key, group, email), slot));
        }
        self.by_time.remove(&(link.kept_until, subject, slot));
        state_hash.subtract(link_digest(&link));
        link
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<AccountLink> {
        self.links.snapshot()
    }
}

fn slots(index: &BTreeSet<(Key, StorageSlot)>, key: Key) -> impl Iterator<Item = StorageSlot> {
    index.range((key, 0)..=(key, StorageSlot::MAX)).map(|&(_, slot)| slot)
}
