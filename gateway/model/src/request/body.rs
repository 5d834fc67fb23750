//! The macro that declares a request body, and what follows from a declaration: parsing, errors and schemas.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{DeserializeSeed, Error, MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserializer, Serializer};
use serde_json::Value;
use utoipa::openapi::schema::{AdditionalProperties, ObjectBuilder};
use utoipa::openapi::{Object, Ref, RefOr, Schema};

use super::rule::{Content, Description, Fault, Rule};

/// The checked form of the body `B`.
pub type Valid<B> = <B as Body>::Valid;

/// The `detail` of an `invalid_request` error.
#[derive(Debug)]
pub struct InvalidField(pub String);

/// A JSON object that a route accepts. It refuses unknown and repeated fields.
pub trait Body: Default + serde::Serialize {
    type Valid;

    fn declaration() -> &'static Declaration;

    /// Reads the next value of `map` into the field `name`.
    fn read_field<'de, M: MapAccess<'de>>(&mut self, name: &str, map: &mut M) -> Result<(), M::Error>;

    fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error>;

    fn check_fields(self) -> Result<Self::Valid, Fault>;

    /// Checks each field against its rule. The rules that involve several fields are the handler's.
    #[inline]
    fn check(self) -> Result<Self::Valid, InvalidField> {
        self.check_fields().map_err(|fault| Self::declaration().explain(fault))
    }

    /// Returns the error for the value at `path`, such as `lines[2].quantity`.
    fn invalid_field(path: &str) -> InvalidField {
        Self::declaration().explain(Fault::default().in_field(path))
    }

    /// Returns the error for the value at `path`, unless `is_valid` is true.
    fn check_field(path: &str, is_valid: bool) -> Result<(), InvalidField> {
        if is_valid { Ok(()) } else { Err(Self::invalid_field(path)) }
    }

    /// Returns the fields that are sent.
    fn to_json(&self) -> serde_json::Map<String, Value> {
        let Ok(Value::Object(fields)) = serde_json::to_value(self) else {
            unreachable!("a body is an object")
        };
        fields
    }
}

/// Declares request bodies. A field is written as `name: Rule`, or as `name: Rule => wording`.
///
/// The wording completes the sentence "`name` must be …", and `{}` in it stands for the rule's own text. The OpenAPI
/// document has that sentence too, unless the field has a doc comment.
macro_rules! bodies {
    ($(
        $(#[doc = $doc:literal])*
        pub struct $name:ident as $schema_name:literal {
            $($(#[doc = $field_doc:literal])* $field:ident: $rule:ty $(=> $wording:expr)?,)*
        }
    )+) => {$(
        $(#[doc = $doc])*
        #[derive(Clone, Default)]
        pub struct $name {
            $($(#[doc = $field_doc])* pub $field: <$rule as $crate::request::Rule>::Json,)*
        }

        const _: () = {
            use serde::de::{Error, MapAccess};
            use serde::ser::SerializeMap;
            use $crate::request::body::*;
            use $crate::request::rule;

            pub struct Checked {
                $(pub $field: <$rule as rule::Rule>::Valid,)*
            }

            #[allow(unused_variables, reason = "a body may have no fields")]
            impl Body for $name {
                type Valid = Checked;

                fn declaration() -> &'static Declaration {
                    const FIELDS: &[Field] = &[$(Field {
                        name: field_name(stringify!($field)),
                        doc: concat!($($field_doc),*),
                        is_required: <$rule as rule::Rule>::IS_REQUIRED,
                        describe: || <$rule as rule::Rule>::describe()$(.worded(&$wording))?,
                    }),*];
                    &Declaration { name: $schema_name, doc: concat!($($doc),*), fields: FIELDS }
                }

                fn read_field<'de, M: MapAccess<'de>>(&mut self, name: &str, map: &mut M) -> Result<(), M::Error> {
                    $(if name == const { field_name(stringify!($field)) } {
                        self.$field = map.next_value::<rule::Parsed<$rule>>()?.0;
                        return Ok(());
                    })*
                    Err(M::Error::unknown_field(name, &[]))
                }

                fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
                    $(if !<$rule as rule::Rule>::is_omitted(&self.$field) {
                        map.serialize_entry(field_name(stringify!($field)), &self.$field)?;
                    })*
                    Ok(())
                }

                #[inline]
                fn check_fields(self) -> Result<Checked, rule::Fault> {
                    Ok(Checked {
                        $($field: <$rule as rule::Rule>::check(self.$field)
                            .map_err(|fault| fault.in_field(field_name(stringify!($field))))?,)*
                    })
                }
            }

            /// Leaves out the values, because some are secrets.
            impl std::fmt::Debug for $name {
                fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str(stringify!($name))
                }
            }

            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    write_body(self, serializer)
                }
            }
        };
    )+};
}
pub(super) use bodies;

bodies! {
    /// An empty JSON object.
    pub struct EmptyBody as "Empty" {}
}

/// Removes the `r#` of a field whose name is a keyword.
pub(super) const fn field_name(identifier: &'static str) -> &'static str {
    match identifier.as_bytes() {
        [b'r', b'#', ..] => identifier.split_at(2).1,
        _ => identifier,
    }
}

pub(super) fn write_body<S: Serializer>(body: &impl Body, serializer: S) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    body.write_fields(&mut map)?;
    map.end()
}

/// What is known of a body without a value of it.
pub struct Declaration {
    /// The name of its schema in the OpenAPI document.
    pub name: &'static str,
    pub(super) doc: &'static str,
    pub(super) fields: &'static [Field],
}

#[derive(Clone, Copy)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) doc: &'static str,
    pub(super) is_required: bool,
    pub(super) describe: fn() -> Description,
}

impl Declaration {
    /// Describes the valid values at `path`, such as `lines[2].quantity`.
    pub fn expected(&'static self, path: &str) -> String {
        let mut description = self.describe();
        for segment in path.split(['.', '[']) {
            let describe_inner = match description.content {
                Content::Fields(body) => body.field(segment).map(|field| field.describe),
                Content::Items(describe) => Some(describe),
                Content::Scalar => None,
            };
            let Some(describe_inner) = describe_inner else { break };
            description = describe_inner();
        }

        description.text()
    }

    /// Returns the paths of the documented fields, those of nested objects too.
    pub fn paths(&self) -> Vec<String> {
        let mut paths = Vec::new();
        for (field, description) in self.documented_fields() {
            paths.push(field.name.to_owned());
            let inner_paths = nested_body(&description).into_iter().flat_map(Declaration::paths);
            paths.extend(inner_paths.map(|path| format!("{}.{path}", field.name)));
        }
        paths
    }

    pub fn schema(&self) -> Object {
        let mut object = ObjectBuilder::new()
            .description(Some(self.doc.trim()))
            .additional_properties(Some(AdditionalProperties::FreeForm(false)));

        for (field, mut description) in self.documented_fields() {
            let text = match field.doc.trim() {
                "" => format!("Must be {}.", description.text()),
                doc => doc.to_owned(),
            };
            match &mut description.schema {
                RefOr::T(Schema::Object(schema)) => schema.description = Some(text),
                RefOr::T(Schema::Array(schema)) => schema.description = Some(text),
                RefOr::T(Schema::OneOf(schema)) => schema.description = Some(text),
                RefOr::Ref(reference) => reference.description = field.doc.trim().to_owned(),
                RefOr::T(_) => {}
            }

            object = object.property(field.name, description.schema);
            if field.is_required {
                object = object.required(field.name);
            }
        }

        object.build()
    }

    /// Adds the schemas of this body and of the objects in it.
    pub fn add_schemas(&self, schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((self.name.to_owned(), self.schema().into()));
        for body in self.documented_fields().filter_map(|(_, description)| nested_body(&description)) {
            body.add_schemas(schemas);
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    fn documented_fields(&self) -> impl Iterator<Item = (&Field, Description)> {
        let fields = self.fields.iter().map(|field| (field, (field.describe)()));
        fields.filter(|(_, description)| !description.is_hidden)
    }

    fn describe(&'static self) -> Description {
        let required = self.fields.iter().filter(|field| field.is_required);
        let names = Vec::from_iter(required.map(|field| format!("`{}`", field.name)));
        let expected = format!("an object with {}", names.join(" and "));

        Description {
            content: Content::Fields(self),
            ..Description::new(Ref::from_schema_name(self.name), expected)
        }
    }

    #[cold]
    fn explain(&'static self, fault: Fault) -> InvalidField {
        let path = fault.path.strip_prefix('.').unwrap_or(&fault.path);
        InvalidField(match fault.cause {
            Some(cause) => format!("`{path}`: {cause}"),
            None => format!("`{path}` must be {}", self.expected(path)),
        })
    }
}

fn nested_body(description: &Description) -> Option<&'static Declaration> {
    match description.content {
        Content::Fields(body) => Some(body),
        Content::Items(describe) => nested_body(&describe()),
        Content::Scalar => None,
    }
}

/// The rule for an object with the fields of `B`.
pub struct Nested<B>(PhantomData<B>);

impl<B: Body> Rule for Nested<B> {
    type Json = B;
    type Valid = B::Valid;

    fn describe() -> Description {
        B::declaration().describe()
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<B, D::Error> {
        deserializer.deserialize_map(Nested(PhantomData))
    }

    fn check(body: B) -> Result<B::Valid, Fault> {
        body.check_fields()
    }
}

impl<'de, B: Body> Visitor<'de> for Nested<B> {
    type Value = B;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<B, M::Error> {
        let fields = B::declaration().fields;
        debug_assert!(fields.len() <= u64::BITS as usize, "each field has a bit in `seen`");

        let mut body = B::default();
        let mut seen = 0_u64;
        while let Some(index) = map.next_key_seed(FieldIndex(fields))? {
            if seen & 1 << index != 0 {
                return Err(M::Error::duplicate_field(fields[index].name));
            }
            seen |= 1 << index;
            body.read_field(fields[index].name, &mut map)?;
        }

        match fields.iter().enumerate().find(|(index, field)| field.is_required && seen & 1 << index == 0) {
            Some((_, missing)) => Err(M::Error::missing_field(missing.name)),
            None => Ok(body),
        }
    }
}

/// Reads a key as the position of its field, without copying it.
struct FieldIndex(&'static [Field]);

impl<'de> DeserializeSeed<'de> for FieldIndex {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<usize, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for FieldIndex {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field's name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<usize, E> {
        self.0.iter().position(|field| field.name == name).ok_or_else(|| E::unknown_field(name, &[]))
    }
}
