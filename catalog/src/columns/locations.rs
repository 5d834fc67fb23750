//! Reads files that repeat columns for each location, such as Square's `Current Quantity Depot` and Loyverse's
//! `Price [Depot]`.

use std::collections::{BTreeMap, BTreeSet};

use crate::column_layout as layout;
use crate::columns::column_map::{Candidate, ColumnMap, Location};
use crate::options::ParseOptions;
use crate::values::cell::Cell;
use crate::values::header::{is_among, names_header, normalize_header, split_suffix};
use crate::values::message::{self, Message};
use crate::values::text;

/// The start of a header, its field, and whether the rest must be a location. `Stock value` names none.
const PREFIXES: [(&str, &str, bool); 14] = [
    ("current quantity ", "stock", true),
    ("new quantity ", "on_hand_new", false),
    ("in stock [", "stock", true),
    ("available for sale [", "published", true),
    // Not read, but it shows that Lightspeed's `inventory_Depot` is a location's stock.
    ("reorder point ", "", true),
    ("inventory ", "stock", false),
    ("stock ", "stock", false),
    ("quantity ", "stock", false),
    ("qty ", "stock", false),
    ("on hand ", "stock", false),
    ("bestand ", "stock", false),
    ("lagerbestand ", "stock", false),
    ("price ", "price", false),
    ("enabled ", "published", false),
];

impl<'a> ColumnMap<'a> {
    /// Chooses the locations to sell from, and removes the columns of all locations from `candidates`.
    pub(crate) fn assign_locations(
        &mut self,
        options: &ParseOptions,
        candidates: &mut Vec<Candidate<'a>>,
    ) -> Result<(), Message> {
        let has_location_rows = self.headers.contains_key("location")
            || candidates.iter().any(|it| layout::plain_field(&it.cell.text) == Some("location"));
        let found = find_locations(candidates.iter().map(|it| it.cell).chain(self.headers.values().copied()));
        if options.locations.is_empty() || has_location_rows {
            self.locations = Vec::from_iter(self.default_location(&found, candidates)?);
        } else {
            let mut seen = BTreeSet::new();
            for name in &options.locations {
                let location = named_location(name, &found, candidates)?;
                if seen.insert(location.name) {
                    self.locations.push(location);
                }
            }
        }
        if self.locations.is_empty() {
            return Ok(());
        }

        // Once the user has named `Stock Berlin` as a location, `Stock Bonn` is one too.
        let is_chosen = |location: &Location<'_>| self.locations.iter().any(|it| it.name == location.name);
        let has_named_one = found.iter().any(|it| !it.is_certain && is_chosen(it));
        let locations = found.iter().filter(|it| it.is_certain || has_named_one).chain(&self.locations);
        let columns: BTreeSet<_> = locations.flat_map(|it| it.headers.values()).map(|it| it.column).collect();
        candidates.retain(|candidate| !columns.contains(&candidate.cell.column));

        let is_stock_mapped = self.mapped_fields.contains("stock") || self.mapped_fields.contains("on_hand");
        for location in &mut self.locations {
            location.headers.retain(|&field, header| match field {
                _ if self.named_columns.contains(&header.column) => false,
                "stock" | "on_hand_new" => !is_stock_mapped,
                _ => !self.mapped_fields.contains(field),
            });
        }
        Ok(())
    }

    /// Returns the location of a mapped column, or else the only one.
    fn default_location(
        &self,
        found: &[Location<'a>],
        candidates: &[Candidate<'a>],
    ) -> Result<Option<Location<'a>>, Message> {
        let certain = || found.iter().filter(|it| it.is_certain);
        let of_mapped = |field| {
            let mapped = self.headers.get(field)?;
            certain().find(|it| it.has_column(mapped)).cloned()
        };
        if let Some(field) = ["stock", "on_hand"].into_iter().find(|it| self.headers.contains_key(it)) {
            return Ok(of_mapped(field));
        }

        let has_own_stock = candidates.iter().any(|Candidate { cell, .. }| {
            matches!(layout::plain_field(&cell.text), Some("stock" | "on_hand"))
                && !split_header(&cell.text).is_some_and(|(_, _, is_certain)| is_certain)
        });
        if has_own_stock {
            return Ok(None);
        }
        if let Some(location) = of_mapped("price") {
            return Ok(Some(location));
        }

        let mut choices = Vec::from_iter(certain().filter(|it| it.headers.contains_key("stock")));
        if choices.is_empty() {
            choices.extend(certain().filter(|it| it.headers.contains_key("price")));
        }
        if choices.len() > 1 {
            let names = text::list(choices.iter().map(|it| it.name));
            return Err(message::LOCATION.after(format!("the file has columns for each location: {names}")));
        }
        Ok(choices.pop().cloned())
    }
}

/// Returns a header's field, its location, and whether that must be one.
fn split_header(header: &str) -> Option<(&'static str, &str, bool)> {
    let spaced = header.to_ascii_lowercase().replace(['_', ':'], " ");
    let &(prefix, field, is_certain) = PREFIXES.iter().find(|(prefix, ..)| spaced.starts_with(prefix))?;
    let rest = &header[prefix.len()..];
    let name = rest.trim_matches([' ', '-', '[', ']']);
    let remark = name.strip_prefix('(').and_then(|name| name.strip_suffix(')'));
    let is_other_field = split_suffix(header).1.is_empty() && layout::plain_field(header).is_some();
    let is_unit = is_among(&normalize_header(name), layout::STOCK_UNITS);
    let is_location = !is_other_field && !is_unit && !header.contains(".metafields.");
    is_location.then_some((field, remark.unwrap_or(name), is_certain && remark.is_none()))
}

fn find_locations<'a>(headers: impl Iterator<Item = &'a Cell>) -> Vec<Location<'a>> {
    let mut locations = BTreeMap::<_, Location<'a>>::new();
    for header in headers {
        let Some((field, name, is_certain)) = split_header(&header.text) else { continue };
        let location = locations.entry(normalize_header(name)).or_default();
        location.name = name;
        location.is_certain |= is_certain;
        if !field.is_empty() {
            location.headers.entry(field).or_insert(header);
        }
    }
    locations.into_values().filter(|it| it.is_certain || it.headers.contains_key("stock")).collect()
}

/// The `name` can also be the whole header of a stock column, as in Shopify's inventory export.
fn named_location<'a>(
    name: &str,
    found: &[Location<'a>],
    candidates: &[Candidate<'a>],
) -> Result<Location<'a>, Message> {
    if let Some(&Candidate { cell, .. }) = candidates.iter().find(|it| names_header(name, &it.cell.text)) {
        let name = split_header(&cell.text).map_or(&*cell.text, |(_, name, _)| name);
        return Ok(Location { name, is_certain: true, headers: [("stock", cell)].into() });
    }
    found.iter().find(|location| names_header(name, location.name)).cloned().ok_or_else(|| {
        let name = text::abbreviate(name);
        let names = text::list(found.iter().filter(|it| it.is_certain).map(|it| it.name));
        if names.is_empty() {
            return format!("the file has no location column, and no column {name:?}").into();
        }
        message::LOCATION.after(format!("the file has no location {name:?}; the locations are {names}"))
    })
}
