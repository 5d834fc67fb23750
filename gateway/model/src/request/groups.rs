//! The bodies that create a group and change its settings and quotas, and the shop's brand.

use std::fmt;
use std::marker::PhantomData;

use engine::limits::{LISTED_PRODUCTS_PER_GROUP, NEW_SALE_PRODUCTS_MAX};
use engine::sale::TAX_RATE_MAX;
use engine::storefront::ImageId;
use engine::{Country, GroupId, ImageUrl, LongText, MessageToBuyers, ProductId, ProductName};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use utoipa::openapi::schema::{ObjectBuilder, SchemaType};
use utoipa::openapi::{RefOr, Schema, Type};

use super::access::AccessModeBody;
use super::body::{Body, Nested, Valid, bodies};
use super::numbers::{Positive, Units};
use super::products::{ProductBody, UnitPrice};
use super::rule::{
    Content, Description, Fault, Flag, Ignored, List, Omittable, ReadOnly, Rule, derived_rule,
};
use super::texts::{Clearable, Color, EndTime, StartTime, Trimmed};
use crate::schemas;

/// How much of a client's key an error quotes.
const QUOTED_KEY_CHARS_MAX: usize = 40;

bodies! {
    /// A new sale: a group with its products, settings and access mode.
    pub struct NewSaleBody as "GroupDescription" {
        group: GroupId,
        products: List<ProductWithId, 1, NEW_SALE_PRODUCTS_MAX> => "{} products of the group, each with its `id`",
        /// The settings. Their `max_per_buyer` is also the limit of each product without its own.
        settings: Omittable<Nested<SalePatch>> => "an object with settings of the group",
        /// The access mode. The default is `open`.
        access: Omittable<Nested<AccessModeBody>>,
        opens_at: Option<StartTime> => "{}, or null to open immediately",
        closes_at: Option<EndTime> => "{}, after `opens_at`, or null to never close",
        /// Whether the sale starts paused.
        paused: Omittable<bool>,
    }

    /// The settings to change. An omitted field keeps its value, and null clears it. `shipping` and `tax_rates` are
    /// merged by country.
    pub struct SalePatch as "GroupPatch" {
        title: Omittable<Clearable<ProductName>>,
        description: Omittable<Clearable<LongText>>,
        image_url: Omittable<Clearable<ImageUrl>>,
        listed: Omittable<Flag> => "true to show the sale at /shop, or false",
        language: Omittable<Clearable<Trimmed<String>>>
            => "a language that has a message file, like \"de\", or null for `shop.language`",
        shipping: Omittable<Option<ByCountry<ShippingRate>>>
            => "an object of amounts by country, like {\"DE\": 490, \"EU\": 990, \"*\": 1990}",
        free_shipping_from: Omittable<Option<ShippingRate>>,
        pickup: Omittable<Option<Nested<PickupBody>>>,
        tax_rates: Omittable<Option<ByCountry<TaxRate>>>
            => "an object of percentages by country, like {\"DE\": 19, \"AT\": 20}",
        tax_included: Option<bool>
            => "true if prices and shipping include the tax, or false if it is added; null keeps the setting, so it \
                is refused with the first tax rate",
        no_delivery: Omittable<Flag> => "true if nothing is shipped or collected, or false",
        tax_country: Omittable<Clearable<Trimmed<Country>>> => "{}, whose rate every buyer pays with `no_delivery`",
        max_per_buyer: Omittable<Option<Positive>>
            => "{}, the most units that one buyer can have of all the group's products, or null for no limit",
        max_orders_per_card: Omittable<Option<Positive>> => "{}, or null for no limit",
        carts: Omittable<Flag>
            => "true to allow several products in one order, once everything that ships orders reads `lines`; or false",
        limit_per_article: Omittable<Flag>
            => "true to count all variants of an article against `max_per_buyer`, or false",
        buyers_cancel_free_orders: Omittable<Flag> => "true to let buyers cancel their own free orders, or false",
    }

    /// Where buyers can collect an order.
    pub struct PickupBody as "PickupDescription" {
        /// The country of the place, which selects the tax rate.
        country: Trimmed<Country>,
        /// The address and opening hours.
        instructions: Trimmed<MessageToBuyers>,
    }

    /// Parameters for creating or replacing a quota.
    pub struct QuotaBody as "QuotaDescription" {
        capacity: Units,
        products: ProductIds<List<ProductId, 1, LISTED_PRODUCTS_PER_GROUP>> => "{} ids of the group's products",
        name: ReadOnly<Ignored>,
        usage: ReadOnly<Ignored>,
    }

    /// The values to change. An omitted field keeps its value.
    pub struct BrandPatch as "BrandPatch" {
        logo: Omittable<Option<ImageId>> => "{}, or null for `shop.logo_url`",
        color: Omittable<Option<Color>> => "{}, or null for `shop.color`",
    }
}

derived_rule! {
    /// A list of different products. The handler finds a repeated one, together with one of another group.
    ProductIds<L: Rule> like L => L::Valid {
        fn describe() -> Description {
            let mut description = L::describe();
            if let RefOr::T(Schema::Array(schema)) = &mut description.schema {
                schema.unique_items = true;
            }
            description
        }

        fn check(ids: L::Json) -> Result<L::Valid, Fault> {
            L::check(ids)
        }
    }
}

derived_rule! {
    /// A product whose id is not in the path. The handler checks the id against the group.
    ProductWithId like Nested<ProductBody> => Valid<ProductBody> {
        fn describe() -> Description {
            let mut schema = ProductBody::declaration().schema();
            schema.description = Some("A product of a new sale. Its `id` is the group, a dot and a name.".to_owned());
            schema.properties.insert("id".to_owned(), schemas::product_id().into());
            schema.properties.retain(|name, _| name != "lanes");
            schema.required.push("id".to_owned());
            Description { schema: schema.into(), ..Nested::<ProductBody>::describe() }
        }

        fn check(body: ProductBody) -> Result<Valid<ProductBody>, Fault> {
            body.check_fields()
        }
    }
}

derived_rule! {
    ShippingRate like UnitPrice => u64 {
        fn describe() -> Description {
            UnitPrice::describe().worded("{} in the smallest currency unit")
        }

        fn check(amount: u64) -> Result<u64, Fault> {
            UnitPrice::check(amount)
        }
    }
}

/// A percentage, as a number or a string. Its valid form is in millionths.
pub struct TaxRate;

impl Rule for TaxRate {
    type Json = Value;
    type Valid = u32;

    fn describe() -> Description {
        Description::new(
            ObjectBuilder::new().schema_type(SchemaType::from_iter([Type::Number, Type::String])).build(),
            "a percentage from 0 to 100 with up to four decimals, like 19 or \"8.875%\" (a rate below 1 needs the \
             percent sign)",
        )
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        Value::deserialize(deserializer)
    }

    fn check(value: Value) -> Result<u32, Fault> {
        parse_tax_rate(&value).ok_or_else(Fault::default)
    }
}

/// A bare 0.19 is refused, because it probably means 19%.
fn parse_tax_rate(value: &Value) -> Option<u32> {
    let text = value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned());
    let number = text.strip_suffix('%').map_or(&*text, str::trim_end);
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    let digits = format!("{whole}{:0<4}", fraction.trim_end_matches('0'));
    let is_decimal =
        !whole.is_empty() && digits.len() == whole.len() + 4 && digits.bytes().all(|c| c.is_ascii_digit());
    let rate = digits.parse().ok().filter(|&rate| is_decimal && rate <= TAX_RATE_MAX)?;
    (text.ends_with('%') || !(1..TAX_RATE_MAX / 100).contains(&rate)).then_some(rate)
}

/// An object with an `R` or null for each country. The handler checks the keys.
pub struct ByCountry<R>(PhantomData<R>);

impl<R: Rule> Rule for ByCountry<R> {
    type Json = Entries;
    /// The keys are cut to a length that an error can quote.
    type Valid = Vec<(String, Option<R::Valid>)>;

    fn describe() -> Description {
        let schema = ObjectBuilder::new().additional_properties(Some(Option::<R>::describe().schema));
        Description {
            content: Content::Items(Option::<R>::describe),
            ..Description::new(schema.build(), "an object")
        }
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Entries, D::Error> {
        deserializer.deserialize_map(Entries::default())
    }

    fn check(Entries(entries): Entries) -> Result<Self::Valid, Fault> {
        let check_entry = |(key, value): (String, Value)| {
            let key: String = key.trim().chars().take(QUOTED_KEY_CHARS_MAX).collect();
            let value = Option::<R>::read(value).map_err(|_| Fault::default()).and_then(Option::<R>::check);
            match value {
                Ok(value) => Ok((key, value)),
                Err(fault) => Err(fault.in_field(&key)),
            }
        };
        entries.into_iter().map(check_entry).collect()
    }
}

/// An object's entries. Unlike a map, it keeps a repeated key, so that the key can be refused.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Entries(pub Vec<(String, Value)>);

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl<'de> Visitor<'de> for Entries {
    type Value = Entries;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Entries, A::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}
