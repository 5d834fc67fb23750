//! What a field may contain, and the rules that say whether it may be null, omitted or repeated.

use std::marker::PhantomData;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::openapi::schema::{ArrayBuilder, OneOfBuilder, SchemaType};
use utoipa::openapi::{Object, RefOr, Schema, Type};

use super::body::Declaration;

/// The values that a field accepts.
///
/// Reading checks only the JSON type, and [`Rule::check`] does the rest, because some routes answer 401 or 404 between
/// the two.
pub trait Rule {
    /// The value as it is sent.
    type Json: Serialize;
    /// The value once it is checked.
    type Valid;

    /// If this is false, an omitted field is the default of [`Rule::Json`].
    const IS_REQUIRED: bool = true;

    fn describe() -> Description;

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error>;

    fn check(json: Self::Json) -> Result<Self::Valid, Fault>;

    /// Returns whether a client leaves the field out.
    fn is_omitted(_json: &Self::Json) -> bool {
        false
    }
}

/// Lets serde read a value with [`Rule::read`].
pub struct Parsed<R: Rule>(pub R::Json);

impl<'de, R: Rule> Deserialize<'de> for Parsed<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Parsed<R>, D::Error> {
        R::read(deserializer).map(Parsed)
    }
}

/// A value that breaks its rule.
#[derive(Default)]
pub struct Fault {
    /// The way from the rule to the value, such as `[2].amount`.
    pub(super) path: String,
    /// What is wrong, if the rule's description would not show it.
    pub(super) cause: Option<String>,
}

impl Fault {
    #[cold]
    pub(super) fn in_field(mut self, name: &str) -> Fault {
        self.path.insert_str(0, &format!(".{name}"));
        self
    }

    #[cold]
    fn in_item(mut self, index: usize) -> Fault {
        self.path.insert_str(0, &format!("[{index}]"));
        self
    }
}

/// A rule as the OpenAPI document and errors state it.
pub struct Description {
    pub(super) schema: RefOr<Schema>,
    /// Completes the sentence "`field` must be …", together with `null_clause`.
    pub(super) expected: String,
    pub(super) null_clause: String,
    pub(super) content: Content,
    /// Whether the document and errors keep silent about the field.
    pub(super) is_hidden: bool,
}

pub(super) enum Content {
    Scalar,
    /// The items of a list, or the values of a map.
    Items(fn() -> Description),
    Fields(&'static Declaration),
}

impl Description {
    pub(super) fn new(schema: impl Into<RefOr<Schema>>, expected: impl Into<String>) -> Description {
        Description {
            schema: schema.into(),
            expected: expected.into(),
            null_clause: String::new(),
            content: Content::Scalar,
            is_hidden: false,
        }
    }

    pub(super) fn or_null(mut self, clause: impl Into<String>) -> Description {
        let with_null = |types: &SchemaType| match types {
            SchemaType::Type(only) => SchemaType::from_iter([only.clone(), Type::Null]),
            SchemaType::Array(types) => types.iter().cloned().chain([Type::Null]).collect(),
            SchemaType::AnyValue => SchemaType::AnyValue,
        };
        let null = Object::with_type(Type::Null);

        match &mut self.schema {
            RefOr::T(Schema::Object(object)) => {
                object.schema_type = with_null(&object.schema_type);
                if let Some(names) = &mut object.enum_values {
                    names.push(serde_json::Value::Null);
                }
            }
            RefOr::T(Schema::Array(array)) => array.schema_type = with_null(&array.schema_type),
            RefOr::T(Schema::OneOf(union)) => union.items.push(null.into()),
            other => {
                *other = Schema::OneOf(OneOfBuilder::new().item(other.clone()).item(null).build()).into()
            }
        }

        Description { null_clause: clause.into(), ..self }
    }

    /// Replaces the text with `wording`, in which `{}` stands for the rule's own without its null clause.
    pub(super) fn worded(mut self, wording: &str) -> Description {
        self.expected = wording.replace("{}", &self.expected);
        self.null_clause.clear();
        self
    }

    pub(super) fn text(&self) -> String {
        format!("{}{}", self.expected, self.null_clause)
    }
}

/// Implements [`Rule`] for types of which every value that serde reads is valid.
macro_rules! plain_rules {
    ($($type:ty => $description:expr;)+) => {$(
        impl $crate::request::Rule for $type {
            type Json = $type;
            type Valid = $type;

            fn describe() -> $crate::request::rule::Description {
                $description
            }

            fn read<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                serde::Deserialize::deserialize(deserializer)
            }

            fn check(json: $type) -> Result<$type, $crate::request::rule::Fault> {
                Ok(json)
            }
        }
    )+};
}
pub(super) use plain_rules;

plain_rules! {
    bool => Description::new(Object::with_type(Type::Boolean), "true or false");
    Ignored => Description::new(Object::new(), "any value");
}

/// Null and an omitted field both mean `None`.
impl<R: Rule> Rule for Option<R> {
    type Json = Option<R::Json>;
    type Valid = Option<R::Valid>;

    const IS_REQUIRED: bool = false;

    fn describe() -> Description {
        R::describe().or_null(", or null")
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
        Ok(Option::<Parsed<R>>::deserialize(deserializer)?.map(|Parsed(json)| json))
    }

    fn check(json: Self::Json) -> Result<Self::Valid, Fault> {
        json.map(R::check).transpose()
    }

    fn is_omitted(json: &Self::Json) -> bool {
        json.is_none()
    }
}

/// Implements [`Rule`] for a type that is read like another rule, and has its own description and check.
macro_rules! derived_rule {
    (
        $(#[$doc:meta])* $name:ident $(<$($parameter:ident: $bound:path),+>)? like $base:ty => $valid:ty {
            $($function:item)+
        }
    ) => {
        $(#[$doc])*
        pub struct $name$(<$($parameter),+>(std::marker::PhantomData<($($parameter,)+)>))?;

        impl$(<$($parameter: $bound),+>)? Rule for $name$(<$($parameter),+>)? {
            type Json = <$base as Rule>::Json;
            type Valid = $valid;

            const IS_REQUIRED: bool = <$base as Rule>::IS_REQUIRED;

            fn read<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
                <$base as Rule>::read(deserializer)
            }

            fn is_omitted(json: &Self::Json) -> bool {
                <$base as Rule>::is_omitted(json)
            }

            $($function)+
        }
    };
}
pub(super) use derived_rule;

derived_rule! {
    /// A boolean that is false if it is null or omitted.
    Flag like Option<bool> => bool {
        fn describe() -> Description {
            bool::describe().or_null("")
        }

        fn check(json: Option<bool>) -> Result<bool, Fault> {
            Ok(json == Some(true))
        }
    }
}

derived_rule! {
    /// A value that `R` describes, but that is checked later: by a handler that first normalizes it, or by the shard.
    Unchecked<R: Rule> like R => R::Json {
        fn describe() -> Description {
            R::describe()
        }

        fn check(json: R::Json) -> Result<R::Json, Fault> {
            Ok(json)
        }
    }
}

derived_rule! {
    /// A field of the response, which is accepted so that a client can send back what it retrieved.
    ReadOnly<R: Rule> like Option<R> => Option<R::Valid> {
        fn describe() -> Description {
            Description { is_hidden: true, ..R::describe() }
        }

        fn check(json: Self::Json) -> Result<Self::Valid, Fault> {
            Option::<R>::check(json)
        }
    }
}

/// Any JSON value.
#[derive(Clone, Serialize)]
pub struct Ignored;

impl<'de> Deserialize<'de> for Ignored {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Ignored, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Ignored)
    }
}

/// A field whose absence differs from every value of `R`, even from null. The outer `None` is the absence.
pub struct Omittable<R>(PhantomData<R>);

impl<R: Rule> Rule for Omittable<R> {
    type Json = Option<R::Json>;
    type Valid = Option<R::Valid>;

    const IS_REQUIRED: bool = false;

    fn describe() -> Description {
        R::describe()
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
        R::read(deserializer).map(Some)
    }

    fn check(json: Self::Json) -> Result<Self::Valid, Fault> {
        json.map(R::check).transpose()
    }

    fn is_omitted(json: &Self::Json) -> bool {
        json.is_none()
    }
}

/// A field that the server requires even if `R` allows null, and that a client can leave out of a partial body.
pub struct Required<R>(PhantomData<R>);

impl<R: Rule> Rule for Required<R> {
    type Json = Option<R::Json>;
    type Valid = R::Valid;

    fn describe() -> Description {
        R::describe()
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
        R::read(deserializer).map(Some)
    }

    fn check(json: Self::Json) -> Result<R::Valid, Fault> {
        R::check(json.ok_or_else(Fault::default)?)
    }

    fn is_omitted(json: &Self::Json) -> bool {
        json.is_none()
    }
}

/// `MIN` to `MAX` items. Its text ends before the noun, which the field's wording adds.
pub struct List<R, const MIN: usize, const MAX: usize>(PhantomData<R>);

impl<R: Rule, const MIN: usize, const MAX: usize> Rule for List<R, MIN, MAX> {
    type Json = Vec<R::Json>;
    type Valid = Vec<R::Valid>;

    fn describe() -> Description {
        let schema = ArrayBuilder::new()
            .items(R::describe().schema)
            .min_items((MIN > 0).then_some(MIN))
            .max_items((MAX < usize::MAX).then_some(MAX));
        let expected = match (MIN, MAX) {
            (_, usize::MAX) => format!("a list of {MIN} or more"),
            (0, _) => format!("a list of up to {MAX}"),
            _ => format!("a list of {MIN} to {MAX}"),
        };

        Description { content: Content::Items(R::describe), ..Description::new(schema.build(), expected) }
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self::Json, D::Error> {
        Ok(Vec::<Parsed<R>>::deserialize(deserializer)?.into_iter().map(|Parsed(json)| json).collect())
    }

    fn check(json: Self::Json) -> Result<Self::Valid, Fault> {
        if !(MIN..=MAX).contains(&json.len()) {
            return Err(Fault::default());
        }

        let check_item = |(index, item)| R::check(item).map_err(|fault| fault.in_item(index));
        json.into_iter().enumerate().map(check_item).collect()
    }
}
