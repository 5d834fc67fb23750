//! The rules for whole numbers.

use std::fmt;
use std::marker::PhantomData;

use engine::DurationMillis;
use engine::limits::{QUANTITY_MAX, STOCK_MAX};
use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserializer, Serialize};
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, SchemaFormat};
use utoipa::openapi::{KnownFormat, Schema, Type};

use super::rule::{Description, Fault, Rule, derived_rule, plain_rules};

/// The units of a reservation, a return or a line.
pub type Quantity = Integer<u32, 1, { QUANTITY_MAX as u64 }>;
pub(super) type Units = Integer<u64, 0, STOCK_MAX>;
pub(super) type Positive = Integer<u32, 1, { u32::MAX as u64 }>;
pub(super) type NonNegative = Integer<u64, 0, { u64::MAX }>;

/// An integer from `MIN` to `MAX`. It may be written like `2.0`, because some clients write every number as a float.
pub struct Integer<T, const MIN: u64, const MAX: u64>(PhantomData<T>);

impl<T, const MIN: u64, const MAX: u64> Rule for Integer<T, MIN, MAX>
where
    T: Copy + Serialize + TryFrom<i128> + Into<u64>,
{
    type Json = T;
    type Valid = T;

    fn describe() -> Description {
        // Generators choose a signed type by the format.
        let is_wide = size_of::<T>() == 8 || i32::try_from(MAX).is_err();
        let schema = integer_schema(if is_wide { KnownFormat::Int64 } else { KnownFormat::Int32 });
        let schema = schema.minimum(Some(MIN));

        match (MIN, MAX) {
            (0, u64::MAX) => Description::new(schema.build(), "a non-negative integer"),
            _ => {
                Description::new(schema.maximum(Some(MAX)).build(), format!("an integer from {MIN} to {MAX}"))
            }
        }
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_i64(IntegerVisitor(PhantomData))
    }

    fn check(number: T) -> Result<T, Fault> {
        if (MIN..=MAX).contains(&number.into()) { Ok(number) } else { Err(Fault::default()) }
    }
}

impl Rule for i64 {
    type Json = i64;
    type Valid = i64;

    fn describe() -> Description {
        Description::new(integer_schema(KnownFormat::Int64).build(), "an integer")
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
        deserializer.deserialize_i64(IntegerVisitor(PhantomData))
    }

    fn check(number: i64) -> Result<i64, Fault> {
        Ok(number)
    }
}

// Unlike `NonNegative`, this refuses `2.0`. It is for numbers that are copied from another program's answer.
plain_rules! {
    u64 => NonNegative::describe();
}

derived_rule! {
    /// A change of stock.
    Delta like i64 => i64 {
        fn describe() -> Description {
            let max = STOCK_MAX.cast_signed();
            let range = |min: i64, max: i64| {
                ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(min)).maximum(Some(max))
            };
            let schema = OneOfBuilder::new().item(range(-max, -1)).item(range(1, max)).build();

            Description::new(Schema::OneOf(schema), format!("an integer other than 0, from -{max} to {max}"))
        }

        fn check(delta: i64) -> Result<i64, Fault> {
            if (1..=STOCK_MAX).contains(&delta.unsigned_abs()) { Ok(delta) } else { Err(Fault::default()) }
        }
    }
}

/// A duration of `MIN` to `MAX` seconds.
pub struct Seconds<const MIN: u64, const MAX: u64>;

impl<const MIN: u64, const MAX: u64> Rule for Seconds<MIN, MAX> {
    type Json = u64;
    type Valid = DurationMillis;

    fn describe() -> Description {
        Integer::<u64, MIN, MAX>::describe()
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        NonNegative::read(deserializer)
    }

    fn check(seconds: u64) -> Result<DurationMillis, Fault> {
        Integer::<u64, MIN, MAX>::check(seconds).map(DurationMillis::from_secs)
    }
}

/// A number that is `DEFAULT` if it is null or omitted. The schema has no `default`, because generated clients would
/// send it in a patch.
pub struct OrDefault<R, const DEFAULT: u64>(PhantomData<R>);

impl<R: Rule<Json: TryFrom<u64>>, const DEFAULT: u64> Rule for OrDefault<R, DEFAULT> {
    type Json = Option<R::Json>;
    type Valid = R::Valid;

    const IS_REQUIRED: bool = false;

    fn describe() -> Description {
        R::describe().or_null(format!(", or null for the default of {DEFAULT}"))
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
        Option::<R>::read(deserializer)
    }

    fn check(json: Self::Json) -> Result<R::Valid, Fault> {
        R::check(json.or_else(|| DEFAULT.try_into().ok()).ok_or_else(Fault::default)?)
    }

    fn is_omitted(json: &Self::Json) -> bool {
        json.is_none()
    }
}

fn integer_schema(format: KnownFormat) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Integer).format(Some(SchemaFormat::KnownFormat(format)))
}

/// 2^53. Above it, `f64` cannot represent every integer.
const F64_EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

struct IntegerVisitor<T>(PhantomData<T>);

impl<T: TryFrom<i128>> Visitor<'_> for IntegerVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        let invalid = || E::invalid_value(Unexpected::Unsigned(number), &self);
        T::try_from(number.into()).map_err(|_| invalid())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        let invalid = || E::invalid_value(Unexpected::Signed(number), &self);
        T::try_from(number.into()).map_err(|_| invalid())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        if number.fract() != 0.0 || number.abs() > F64_EXACT_INTEGER_MAX {
            return Err(E::invalid_value(Unexpected::Float(number), &self));
        }
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the value is an integer within the range of i64"
        )]
        self.visit_i64(number as i64)
    }
}
