//! Finds orders by what a buyer can tell a shop: an email address, a name, or the id of the order or payment.
//!
//! An order and a search both reduce to terms. They match if they share one, or if the order has every word of the
//! search. The archive's index stores hashes of terms, so a change to the terms needs a new version of that index.

use std::fmt;

use bincode::{Decode, Encode};

use crate::types::text_folding::fold_text;
use crate::types::view::OrderView;
use crate::types::{BuyerId, Metadata, OrderId};

const NUMBER_DIGITS: usize = 8;
/// Bounds the index entries of an order, whose name the buyer chooses.
const NAME_WORDS_MAX: usize = 16;

impl OrderId {
    /// Returns the short number that buyers see: the id's last eight hexadecimal digits. Orders can share it.
    pub fn number(&self) -> String {
        format!("{:0NUMBER_DIGITS$X}", self.random_bits() & u64::from(u32::MAX))
    }
}

impl Metadata {
    /// Returns `name`, or else `first_name` and `last_name`.
    pub fn buyer_name(&self) -> Option<String> {
        self.buyer_names().next()
    }

    fn buyer_names(&self) -> impl Iterator<Item = String> {
        [&["name"][..], &["first_name", "last_name"]].into_iter().filter_map(|keys| {
            let parts = keys.iter().filter_map(|key| self.get(key)).map(str::trim);
            let name = Vec::from_iter(parts.filter(|part| !part.is_empty())).join(" ");
            (!name.is_empty()).then_some(name)
        })
    }
}

/// The parts of an order that a search looks at.
#[derive(PartialEq)]
pub(super) struct SearchedFields<'a> {
    pub(super) id: OrderId,
    pub(super) payment: Option<&'a str>,
    pub(super) buyer: &'a BuyerId,
    pub(super) metadata: Metadata,
}

impl SearchedFields<'_> {
    /// Returns the terms that few orders share.
    pub(super) fn id_terms(&self) -> impl Iterator<Item = String> {
        [fold_text(&self.id.number())].into_iter().chain(self.payment.map(fold_text))
    }

    pub(super) fn contact_terms(&self) -> impl Iterator<Item = String> {
        let buyer = self.buyer.strip_prefix(BuyerId::EMAIL_PREFIX).unwrap_or(self.buyer);
        let addresses = [self.metadata.get("email"), buyer.contains('@').then_some(buyer)];
        let names = Vec::from_iter(self.metadata.buyer_names().map(|name| fold_text(&name)));
        let words = Vec::from_iter(names.iter().flat_map(|name| words_of(name)).map(str::to_owned));
        let texts = addresses.into_iter().chain([self.metadata.get("last_name")]);
        texts.flatten().map(fold_text).chain(names).chain(words)
    }
}

fn is_joiner(c: char) -> bool {
    matches!(c, '-' | '\'' | '.' | '\u{2010}'..='\u{2015}')
}

/// Splits a name into words. A word such as `meyer-landrut` or `d'arc` is followed by its parts.
fn words_of(name: &str) -> impl Iterator<Item = &str> {
    let words = name.split([' ', ',', ';', '/', '&', '(', ')', '"', '·', '・']);
    let with_parts = words.flat_map(move |word| {
        [word].into_iter().chain(word.split(is_joiner).filter(move |&part| part != word))
    });
    with_parts.filter(|word| !word.is_empty()).take(NAME_WORDS_MAX)
}

impl OrderView {
    /// Returns the terms under which an index must list this order.
    pub fn search_terms(&self) -> Vec<String> {
        let id = self.id;
        let payment = self.payment.as_deref();
        let metadata = self.metadata.0.clone();
        let fields = SearchedFields { id, payment, buyer: &self.buyer, metadata };
        fields.id_terms().chain(fields.contact_terms()).collect()
    }
}

/// What an operator searches for.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct OrderSearch {
    terms: Vec<String>,
    id: Option<OrderId>,
}

impl OrderSearch {
    /// Reads text as people type or paste it. If the text has an email address, `sign_in_address` is its
    /// form in a buyer id. Returns `None` for blank text.
    pub fn parse(text: &str, sign_in_address: Option<String>) -> Option<OrderSearch> {
        let text = Some(fold_text(text)).filter(|text| !text.is_empty())?;
        // Mail programs copy an address as `Ann Lee <ann@example.org>`.
        let in_brackets = text.strip_suffix('>').and_then(|text| text.rsplit_once('<'));
        let bare = in_brackets.map_or(&*text, |(_, address)| address);
        let bare =
            ["#", "mailto:", "email:"].iter().find_map(|it| bare.strip_prefix(it)).unwrap_or(bare).trim();
        let digits = bare.replace([' ', '-'], "");
        let is_number = digits.len() == NUMBER_DIGITS && digits.bytes().all(|c| c.is_ascii_hexdigit());
        let mut terms = vec![text.clone(), bare.to_owned()];
        terms.extend(sign_in_address.into_iter().chain(is_number.then_some(digits)));
        terms.retain(|term| !term.is_empty());
        terms.sort_unstable();
        terms.dedup();
        Some(OrderSearch { terms, id: bare.parse().ok() })
    }

    /// Returns the words of a name that has several, without those that join others.
    fn words(&self) -> Vec<&str> {
        let name = self.terms.iter().max_by_key(|term| term.len()).filter(|term| !term.contains('@'));
        let mut words = Vec::from_iter(name.into_iter().flat_map(|name| words_of(name)));
        words.retain(|word| !word.contains(is_joiner));
        if words.len() > 1 && self.id.is_none() { words } else { Vec::new() }
    }

    /// Returns the terms to look up. Every matching order has one of them.
    pub fn index_terms(&self) -> impl Iterator<Item = String> {
        // A longer word is likely to be rarer.
        let word = self.words().into_iter().max_by_key(|word| word.len()).map(str::to_owned);
        self.terms.iter().cloned().chain(word).chain(self.id.map(|id| fold_text(&id.number())))
    }

    pub fn matches(&self, order: &OrderView) -> bool {
        let terms = order.search_terms();
        let words = self.words();
        self.id == Some(order.id)
            || terms.iter().any(|term| self.terms.contains(term))
            || (!words.is_empty() && words.iter().all(|word| terms.iter().any(|term| term == word)))
    }
}

/// Shows nothing, because the terms are a buyer's contact details.
impl fmt::Debug for OrderSearch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OrderSearch").finish_non_exhaustive()
    }
}
