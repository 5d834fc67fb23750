//! Tests of the fields that records gained after their release (ADR 3).
//!
//! Such a field takes no bytes at its default, so what follows it must never start like its marker. No sample can show
//! that for every value. These tests read the declarations instead, and reject a neighbour whose type they do not know.

use std::fs;
use std::path::Path;

use engine::codec::{AlsoOmitted, decode, encode};
use engine::limits::BUYER_EDITS_MAX;
use engine::{BuyerId, OmittedIfDefault, UnixMillis, extension};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const RELEASED_MARKERS: [&str; 2] = ["OmittedIfDefault", "AlsoOmitted"];
const RELEASED_FIELD_COUNT: usize = 85;
/// These start with a variable-length integer of up to 64 bits, as do enums and validated strings.
const INTEGER_FIRST: [&str; 10] =
    ["bool", "u16", "u32", "u64", "usize", "Option", "Vec", "String", "BTreeMap", "Metadata"];
/// The one neighbour that is a raw byte.
const BOUNDED_BYTE: &str = "buyer_edit_count";
const _: () = assert!(BUYER_EDITS_MAX < 251, "`PurchaseDetails::buyer_edit_count` could look like a marker");

/// A struct, or a variant with fields.
struct Record {
    name: String,
    is_variant: bool,
    /// Names and types.
    fields: Vec<(String, String)>,
}

#[derive(Default)]
struct Declarations {
    records: Vec<Record>,
    enums_and_strings: Vec<String>,
    blocks: Vec<String>,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Returns a type without its path and parameters.
fn outer(ty: &str) -> &str {
    ty.split('<').next().and_then(|path| path.rsplit("::").next()).unwrap_or(ty)
}

impl Declarations {
    fn of_workspace() -> Declarations {
        let mut declarations = Declarations::default();
        for directory in ["src", "../node/src", "../raft/src"] {
            declarations.read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(directory));
        }
        declarations
    }

    fn read(&mut self, path: &Path) {
        if path.is_dir() {
            for entry in fs::read_dir(path).expect("a directory") {
                self.read(&entry.expect("an entry").path());
            }
        } else if path.extension().is_some_and(|it| it == "rs") {
            self.parse(&fs::read_to_string(path).expect("a file"));
        }
    }

    fn parse(&mut self, source: &str) {
        let code = source.lines().map(str::trim).filter(|line| !line.starts_with("//"));
        let mut code = Vec::from_iter(code).join(" ");
        for visibility in ["pub ", "pub(crate) ", "pub(super) "] {
            code = code.replace(visibility, "");
        }

        let first_word = |text| words(text).next().map(str::to_owned);
        self.enums_and_strings.extend(code.split("_string!").skip(1).filter_map(first_word));
        let blocks = code.split("extension! {").skip(1);
        self.blocks.extend(blocks.filter_map(|text| first_word(text.split_once("struct ")?.1)));

        for item in code.split("#[derive(").skip(1) {
            let (traits, item) = item.split_once(")]").expect("a closed attribute");
            let item = without_attributes(item);
            // The encoder of times is written by hand, to the same effect.
            if !traits.contains("Encode") && !item.starts_with("struct UnixMillis") {
                continue;
            }

            if let Some(item) = item.strip_prefix("struct ") {
                self.add_record(item, false);
            } else if let Some(item) = item.strip_prefix("enum ") {
                self.enums_and_strings.extend(first_word(item));
                for variant in members(item) {
                    self.add_record(variant, true);
                }
            }
        }
    }

    fn add_record(&mut self, item: &str, is_variant: bool) {
        let fields = members(item).into_iter().map(|field| field.split_once(": ").unwrap_or(("", field)));
        self.records.push(Record {
            name: words(item).next().expect("a name").to_owned(),
            is_variant,
            fields: fields.map(|(name, ty)| (name.to_owned(), ty.to_owned())).collect(),
        });
    }

    fn marker(&self, ty: &str) -> Option<&'static str> {
        let released = RELEASED_MARKERS.into_iter().find(|marker| *marker == outer(ty));
        released.or(self.blocks.iter().any(|block| words(ty).any(|word| word == block)).then_some("block"))
    }

    /// Returns whether `fields` never start like `marker`, or `None` if they can take no bytes.
    fn starts_unlike(&self, marker: &str, fields: &[(String, String)]) -> Option<bool> {
        let (name, ty) = fields.iter().find(|(_, ty)| self.marker(ty).is_none_or(|other| other == marker))?;
        if self.marker(ty).is_some() {
            return Some(false);
        }
        if INTEGER_FIRST.contains(&outer(ty)) || name == BOUNDED_BYTE {
            return Some(true);
        }

        let structs = Vec::from_iter(self.records.iter().filter(|it| !it.is_variant && it.name == outer(ty)));
        if structs.is_empty() {
            return Some(self.enums_and_strings.iter().any(|name| name == outer(ty)));
        }
        Some(structs.iter().all(|it| self.starts_unlike(marker, &it.fields) == Some(true)))
    }

    fn fields(&self) -> impl Iterator<Item = (&Record, usize)> {
        self.records.iter().flat_map(|record| (0..record.fields.len()).map(move |index| (record, index)))
    }

    fn is_followed_safely(&self, marker: &str, record: &Record, index: usize) -> bool {
        self.starts_unlike(marker, &record.fields[index + 1..]).unwrap_or_else(|| {
            // Only this record ends with such a field, whose neighbour is then in the enclosing records.
            let mut uses = self.fields().filter(|(it, index)| it.fields[*index].1.contains("ListFilter"));
            record.name == "ListFilter" && uses.all(|(it, index)| self.is_followed_safely(marker, it, index))
        })
    }

    fn ambiguous_fields(&self) -> Vec<String> {
        let mut ambiguous = Vec::new();
        for (record, index) in self.fields() {
            let (name, ty) = &record.fields[index];
            if self.marker(ty).is_some_and(|marker| !self.is_followed_safely(marker, record, index)) {
                ambiguous.push(format!("{}.{name}", record.name));
            }
        }
        ambiguous
    }
}

fn without_attributes(text: &str) -> &str {
    match text.trim().strip_prefix("#[").and_then(|rest| rest.split_once("] ")) {
        Some((_, rest)) => without_attributes(rest),
        None => text.trim(),
    }
}

/// Splits the content of an item's braces or parentheses at its own commas.
fn members(item: &str) -> Vec<&str> {
    let Some(open) = item.find(['{', '(', ';']).filter(|&at| !item[at..].starts_with(';')) else {
        return Vec::new();
    };

    let mut members = Vec::new();
    let mut start = open + 1;
    let mut depth = 0;
    for (at, c) in item.char_indices().skip_while(|&(at, _)| at < open) {
        match c {
            '{' | '(' | '[' | '<' => depth += 1,
            '}' | ')' | ']' | '>' => depth -= 1,
            _ => {}
        }
        if depth == 0 || (depth == 1 && c == ',') {
            members.push(without_attributes(&item[start..at]));
            start = at + 1;
        }
        if depth == 0 {
            break;
        }
    }

    members.retain(|member| !member.is_empty());
    members
}

#[test]
fn no_neighbour_can_start_like_an_added_field() {
    let ambiguous = Declarations::of_workspace().ambiguous_fields();
    assert!(ambiguous.is_empty(), "put {ambiguous:?} before an enum, a string or one of {INTEGER_FIRST:?}");
}

#[test]
fn new_fields_go_in_one_block_per_record() {
    let declarations = Declarations::of_workspace();
    let mut released_count = 0;
    for record in &declarations.records {
        let markers = record.fields.iter().filter_map(|(_, ty)| declarations.marker(ty));
        let (released, blocks): (Vec<_>, Vec<_>) = markers.partition(|it| RELEASED_MARKERS.contains(it));
        assert!(blocks.len() <= 1, "merge the extension blocks of {}", record.name);
        released_count += released.len();
    }
    assert_eq!(released_count, RELEASED_FIELD_COUNT, "declare a new field with `extension!`");
}

#[test]
fn ambiguous_neighbours_are_found() {
    for (fields, is_ambiguous) in [
        ("a: OmittedIfDefault<u8>, b: AlsoOmitted<u8>, c: Block, d: Money", false),
        ("a: Block, b: ProductId", false),
        ("a: OmittedIfDefault<u8>, b: u8", true),
        ("a: OmittedIfDefault<u8>, b: OrderId", true),
        ("a: OmittedIfDefault<u8>, b: PurchaseDetails", true),
        ("a: OmittedIfDefault<u8>, b: Block, c: OmittedIfDefault<u8>, d: bool", true),
        ("a: AlsoOmitted<u8>, b: u128", true),
        ("a: Block, b: Currency", true),
        ("b: bool, a: Block", true),
    ] {
        let mut declarations = Declarations::of_workspace();
        declarations
            .parse(&format!("extension! {{ struct Block }} #[derive(Encode)] struct New {{ {fields} }}"));
        assert_eq!(
            declarations.ambiguous_fields(),
            Vec::from_iter(is_ambiguous.then_some("New.a")),
            "{fields}"
        );
    }
}

extension! {
    struct Older {
        1 => count: u8,
    }
}

extension! {
    struct Newer {
        1 => count: u8,
        2 => id: [u8; 3],
        300 => buyer: Option<BuyerId>,
    }
}

#[test]
fn block_keeps_its_bytes_when_it_gains_fields() {
    assert_eq!(encode(&(Newer::default(), 7_u32)), encode(&7_u32));

    let bytes = encode(&Older { count: 255 });
    let newer = Newer { count: 255, ..Newer::default() };
    assert_eq!(bytes, [1, 251, 0, 0, 1, 255, 0]);
    assert_eq!(encode(&newer), bytes);
    assert_eq!(decode(&bytes), Ok(newer));
}

#[test]
fn unknown_or_repeated_field_is_an_error() {
    let unknown = encode(&Newer { id: [1; 3], ..Newer::default() });
    for bytes in [&unknown[..], &[1, 251, 0, 0, 1, 5, 1, 5, 0]] {
        let error = decode::<Older>(bytes).expect_err("a field is left");
        assert!(error.to_string().contains("needs a newer flashsale"), "{error}");
    }
}

fn marker_byte() -> impl Strategy<Value = u8> {
    prop_oneof![0..=2_u8, Just(0), 250..=255_u8]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(2_000) })]

    #[test]
    fn added_fields_are_told_from_each_other_and_from_any_integer(
        [first, second, count, a, b, c] in prop::array::uniform6(marker_byte()),
        has_buyer: bool,
        integer in prop::array::uniform8(marker_byte()),
        shift in 0..64_u32,
    ) {
        let block = Newer { count, id: [a, b, c], buyer: "ann".parse().ok().filter(|_| has_buyer) };
        let neighbour = UnixMillis(u64::from_le_bytes(integer) >> shift);
        for block in [block, Newer::default()] {
            let record = (OmittedIfDefault(first), block, AlsoOmitted(second), neighbour, [0_u8; 2]);
            prop_assert_eq!(decode(&encode(&record)), Ok(record));
        }
    }

    #[test]
    fn arbitrary_block_is_refused_or_survives_encoding(bytes in prop::collection::vec(marker_byte(), 0..10)) {
        if let Ok(block) = decode::<Newer>(&[&[1, 251, 0, 0], &bytes[..]].concat()) {
            prop_assert_eq!(decode(&encode(&block)), Ok(block));
        }
    }
}
