//! The settings of a product group's sale, and the shipping and tax that follow from them.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::access::{AccessMode, BeaconRound};
use super::feature::Feature;
use super::limits::{COUNTRIES_MAX, UNIT_PRICE_MAX};
use super::metadata::Metadata;
use super::money::{Currency, Money};
use super::product::{InheritedTerms, ProductDetails, SaleTerms};
use super::reservation_edit::{ExtraChargeKind, ExtraChargeLine};
use super::text::{Country, GroupId, ImageUrl, Language, LongText, MessageToBuyers, ProductId, ProductName};
use super::time::UnixMillis;
use crate::codec::OmittedIfDefault;

/// A tax rate of 100%. Rates are in millionths, which holds 8.875% exactly.
pub const TAX_RATE_MAX: u32 = 1_000_000;
/// The metadata key of the country to ship to and to tax by.
pub const COUNTRY_KEY: &str = "country";
/// The metadata key that is [`PICKUP`] if the buyer collects the order.
pub const DELIVERY_KEY: &str = "delivery";
pub const PICKUP: &str = "pickup";
/// The metadata keys that record which terms the buyer accepted, and when.
pub const CONSENT_KEYS: [&str; 2] = ["terms_url", "terms_accepted_at"];
/// The decline code of a payment whose card has reached [`SaleSettings::max_orders_per_card`].
pub const CARD_LIMIT_CODE: &str = "card_limit_reached";

/// Identifies a card without revealing its fingerprint.
pub type CardHash = [u8; 16];

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SaleSettings {
    pub title: Option<ProductName>,
    pub description: Option<LongText>,
    pub image_url: Option<ImageUrl>,
    /// Whether the shop's front page shows the sale.
    pub is_listed: bool,
    /// Whether nothing is shipped or collected, so that buyers give no address.
    pub has_no_delivery: OmittedIfDefault<bool>,
    pub language: Option<Language>,
    pub rates: Option<Rates>,
    pub max_orders_per_card: Option<u32>,
    /// Whether a product's limit per buyer counts all variants of its article.
    pub limits_per_article: OmittedIfDefault<bool>,
    pub allows_carts: bool,
    pub extension: SaleSettingsExtension,
    pub buyers_cancel_free_orders: bool,
}

crate::extension! {
    #[derive(Copy)]
    pub struct SaleSettingsExtension {
        /// The most units that a buyer can have of all the group's products, present and future.
        1 => pub max_per_buyer: Option<u32>,
    }
}

crate::extension! {
    /// When a sale's products can be on sale. Their own times and pauses apply too.
    #[derive(Copy)]
    pub struct SaleSchedule {
        /// The Unix epoch if the sale has no opening.
        1 => pub opens_at: UnixMillis,
        2 => pub closes_at: Option<UnixMillis>,
        3 => pub is_paused: bool,
    }
}

/// Shipping and tax. In both maps, [`Country::ANY`] stands for the countries without an entry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rates {
    /// The currency of the amounts, which all products of the group must have.
    pub currency: Currency,
    /// The provider charges only multiples of this, so added tax is rounded to one.
    pub amount_step: u64,
    /// The countries served, and the price of shipping an order there.
    pub shipping: BTreeMap<Country, u64>,
    /// The price of the units from which shipping is free.
    pub free_shipping_from: Option<u64>,
    pub pickup: Option<Pickup>,
    pub tax: BTreeMap<Country, u32>,
    /// In a sale without delivery, the country whose rate every buyer pays.
    pub tax_country: OmittedIfDefault<Option<Country>>,
    pub is_tax_included: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Pickup {
    /// Selects the tax rate.
    pub country: Country,
    pub instructions: MessageToBuyers,
}

/// How a reservation is taxed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Tax {
    /// 0 if the shop stated the tax.
    pub rate: u32,
    pub source: OmittedIfDefault<TaxSource>,
    pub extension: TaxExtension,
    /// The tax within the prices of the units and of shipping. It adds nothing to the total.
    pub included_amount: u64,
}

// The country fits in the padding, so it costs a hold no memory.
const _: () = assert!(size_of::<Option<Tax>>() == 16);

crate::extension! {
    #[derive(Copy)]
    pub struct TaxExtension {
        1 => pub country: TaxCountry,
    }
}

/// The country whose rate applied. It is recorded from rules 8, unless the shop stated the tax.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct TaxCountry([u8; 2]);

impl TaxCountry {
    fn of(country: &Country) -> TaxCountry {
        TaxCountry(country.as_bytes().try_into().unwrap_or(*b"**"))
    }

    pub(crate) fn is_recorded(self) -> bool {
        self != TaxCountry::default()
    }

    /// Returns `None` also if one rate applied to every country, so that the buyer was not asked for theirs.
    pub fn code(&self) -> Option<&str> {
        str::from_utf8(&self.0).ok().filter(|_| self.0.iter().all(u8::is_ascii_uppercase))
    }
}

/// Returns the tax within a total, whether it was added or included.
pub(crate) fn whole_tax(charges: Option<&[ExtraChargeLine]>, tax: Option<Tax>) -> u64 {
    let added = charges.into_iter().flatten().filter(|charge| charge.kind == ExtraChargeKind::Tax);
    let included = tax.map_or(0, |tax| tax.included_amount);
    added.fold(included, |sum, charge| sum.saturating_add(charge.amount.unsigned_abs()))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum TaxSource {
    /// The group's rates determined the tax and all charges.
    #[default]
    Rates,
    /// The shop set the charges, and the total includes the group's rate.
    ShopCharges,
    /// The shop set the charges and stated the included tax.
    Stated,
}

impl Tax {
    /// Returns the tax at the same rate within a total that has the shop's charges.
    pub(crate) fn included_in(self, total: u64) -> Tax {
        let included_amount = tax_share(total.into(), self.rate, TAX_RATE_MAX + self.rate, 1);
        Tax { source: OmittedIfDefault(TaxSource::ShopCharges), included_amount, ..self }
    }

    pub(crate) fn stated(included_amount: u64) -> Tax {
        Tax {
            rate: 0,
            source: OmittedIfDefault(TaxSource::Stated),
            extension: TaxExtension::default(),
            included_amount,
        }
    }

    pub fn is_from_rates(&self) -> bool {
        *self.source == TaxSource::Rates
    }

    /// Returns the rate in percent, if one was applied.
    pub fn percent(&self) -> Option<f64> {
        (self.rate > 0).then(|| percent(self.rate))
    }

    pub fn included(&self) -> Option<u64> {
        (self.included_amount > 0 || !self.is_from_rates()).then_some(self.included_amount)
    }
}

/// The charges of one reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quote {
    pub charges: Vec<ExtraChargeLine>,
    pub tax: Tax,
}

/// Why a reservation's metadata gives no [`Quote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AddressProblem {
    Missing,
    CountryNotServed,
    NoPickup,
}

/// Replaces a group's settings, if they are at `if_revision`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetSale {
    pub group: GroupId,
    pub settings: SaleSettings,
    pub if_revision: u64,
}

/// Creates a group with its products, settings and access mode, or changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateSale {
    /// It must have no products yet.
    pub group: GroupId,
    pub products: Vec<NewProduct>,
    pub settings: SaleSettings,
    pub schedule: SaleSchedule,
    pub mode: AccessMode,
}

/// A product of a new sale. It has one lane, because one shard must create the whole sale.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewProduct {
    pub id: ProductId,
    pub terms: SaleTerms,
    pub details: ProductDetails,
    pub inherited: InheritedTerms,
    pub is_paused: bool,
}

/// Gives several products of a sale one price.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PriceChange {
    pub price: Money,
    /// The new [`ProductDetails::total_min`], if the price needs one.
    pub total_min: Option<Money>,
    /// If it is empty, all products change.
    pub products: Vec<ProductId>,
}

/// The new end of a draw that moves with its products.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DrawClosing {
    pub closes_at: UnixMillis,
    pub beacon_round: BeaconRound,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SaleView {
    pub group: GroupId,
    pub schedule: SaleSchedule,
    /// The number of changes to the settings so far.
    pub revision: u64,
    pub settings: SaleSettings,
}

impl SaleView {
    /// Returns the settings of a group before their first change.
    pub fn unset(group: &GroupId) -> SaleView {
        SaleView {
            group: group.clone(),
            schedule: SaleSchedule::default(),
            revision: 0,
            settings: SaleSettings::default(),
        }
    }
}

impl SaleSettings {
    /// Returns whether a setting needs all units of the group on one shard.
    pub(crate) fn excludes_lanes(&self) -> bool {
        self.rates.is_some()
            || self.max_orders_per_card.is_some()
            || self.buyers_cancel_free_orders
            || *self.limits_per_article
    }

    pub(super) fn required_state_machine_version(&self) -> u16 {
        let has_tax_country = self.rates.as_ref().is_some_and(|rates| rates.tax_country.is_some());
        Feature::SaleSettings
            .version()
            .max(Feature::ArticleLimits.version_if(*self.limits_per_article))
            .max(Feature::NoDelivery.version_if(*self.has_no_delivery || has_tax_country))
            .max(Feature::WholeSales.version_if(self.extension.max_per_buyer.is_some()))
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.max_orders_per_card != Some(0)
            && self.extension.max_per_buyer != Some(0)
            && self.rates.as_ref().is_none_or(Rates::is_valid)
    }
}

impl Rates {
    fn is_valid(&self) -> bool {
        (1..=UNIT_PRICE_MAX).contains(&self.amount_step)
            && self.shipping.len().max(self.tax.len()) <= COUNTRIES_MAX
            && self.shipping.values().all(|&amount| amount <= UNIT_PRICE_MAX)
            && self.tax.values().all(|&rate| rate <= TAX_RATE_MAX)
    }

    /// Computes the charges for units that cost `subtotal`. Shipping is taxed like the units, and the tax is
    /// rounded once, half up.
    ///
    /// # Errors
    /// Fails unless `metadata` names a country that is served, or a pickup that is offered.
    pub fn quote(&self, subtotal: u64, metadata: &Metadata) -> Result<Quote, AddressProblem> {
        let (country, shipping) = self.destination(metadata)?;
        let is_free = self.free_shipping_from.is_some_and(|threshold| subtotal >= threshold);
        let shipping = shipping.map(|amount| if is_free { 0 } else { amount });
        let rate = by_country(&self.tax, &country).unwrap_or(0);
        let taxed = u128::from(subtotal) + u128::from(shipping.unwrap_or(0));
        let (added, included_amount) = match self.is_tax_included {
            true => (0, tax_share(taxed, rate, TAX_RATE_MAX + rate, 1)),
            false => (tax_share(taxed, rate, TAX_RATE_MAX, self.amount_step), 0),
        };
        let lines =
            [(ExtraChargeKind::Shipping, shipping), (ExtraChargeKind::Tax, (rate > 0).then_some(added))];
        let charges = lines.into_iter().filter_map(|(kind, amount)| {
            Some(ExtraChargeLine { kind, amount: i64::try_from(amount?).unwrap_or(i64::MAX) })
        });
        Ok(Quote {
            charges: charges.collect(),
            tax: Tax {
                rate,
                source: OmittedIfDefault(TaxSource::Rates),
                extension: TaxExtension { country: TaxCountry::of(&country) },
                included_amount,
            },
        })
    }

    /// Returns the country that taxes the order and, if it is shipped, the price of that.
    fn destination(&self, metadata: &Metadata) -> Result<(Country, Option<u64>), AddressProblem> {
        if let Some(country) = &*self.tax_country {
            return Ok((country.clone(), None));
        }
        let value = |key| metadata.get(key).map(str::trim).filter(|value| !value.is_empty());
        let wants_pickup = value(DELIVERY_KEY).is_some_and(|delivery| delivery.eq_ignore_ascii_case(PICKUP));
        match &self.pickup {
            Some(pickup) if wants_pickup || self.shipping.is_empty() => {
                return Ok((pickup.country.clone(), None));
            }
            None if wants_pickup && !self.shipping.is_empty() => return Err(AddressProblem::NoPickup),
            _ => {}
        }
        if self.shipping.is_empty() && self.tax.keys().all(|country| *country == Country::ANY) {
            return Ok((Country::ANY, None));
        }
        let country = Country::from_code(value(COUNTRY_KEY).ok_or(AddressProblem::Missing)?);
        let country = country.ok_or(AddressProblem::CountryNotServed)?;
        match by_country(&self.shipping, &country) {
            None if !self.shipping.is_empty() => Err(AddressProblem::CountryNotServed),
            shipping => Ok((country, shipping)),
        }
    }
}

/// Returns `amount × rate ÷ whole`, rounded half up to a multiple of `step`.
fn tax_share(amount: u128, rate: u32, whole: u32, step: u64) -> u64 {
    let divisor = u128::from(whole) * u128::from(step);
    let steps = (2 * amount * u128::from(rate) + divisor) / (2 * divisor);
    u64::try_from(steps * u128::from(step)).unwrap_or(u64::MAX)
}

/// Converts a tax rate to percent.
pub fn percent(rate: u32) -> f64 {
    f64::from(rate) / f64::from(TAX_RATE_MAX / 100)
}

fn by_country<T: Copy>(values: &BTreeMap<Country, T>, country: &Country) -> Option<T> {
    values.get(country).or_else(|| values.get(&Country::ANY)).copied()
}
