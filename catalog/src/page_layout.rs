//! Gives new products their position on the sale page, and new articles their title. Existing products keep both, so
//! that a sheet that only updates the stock cannot rearrange a page.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api_model::ProductJson;

use crate::parsed_product::ParsedProduct;
use crate::product_id::{group_of, move_to_group};

/// Leaves room for rows that are added later.
const POSITION_STEP: u32 = 100;
/// What stands between an article's title and a variant in a name.
const SEPARATORS: [&str; 8] = [" - ", " – ", " — ", " / ", " | ", " · ", ", ", ": "];

/// A row, and the product that it updates.
type Row<'a> = (&'a mut ParsedProduct, Option<&'a ProductJson>);

pub(crate) fn arrange<'a>(rows: impl Iterator<Item = Row<'a>>, products: &[ProductJson]) {
    let mut groups = HashMap::<String, (Vec<_>, Vec<_>)>::new();
    for (parsed, existing) in rows {
        let group = group_of(existing.map_or(&parsed.id, |product| &product.id));
        groups.entry(group.to_owned()).or_default().0.push((parsed, existing));
    }
    for product in products {
        if let Some((_, stored)) = groups.get_mut(group_of(&product.id)) {
            stored.push(product);
        }
    }
    for (group, (mut rows, stored)) in groups {
        number_rows(&mut rows, &stored);
        title_articles(&group, &mut rows, &stored);
    }
}

fn number_rows(rows: &mut [Row<'_>], stored: &[&ProductJson]) {
    let is_alone = matches!(rows, [(only, _)] if !only.id.contains('.'));
    let (mut position, step) = match stored.iter().map(|product| product.position).max() {
        None if !is_alone => (0, POSITION_STEP),
        // A numbered product would come before all the others.
        None | Some(None) => return,
        Some(Some(_)) if rows.iter().any(|(_, existing)| existing.is_some()) => (0, 1),
        Some(Some(last)) => (last, POSITION_STEP),
    };
    for (parsed, existing) in rows {
        if let Some(product) = existing {
            position = product.position.unwrap_or(position);
        } else if parsed.api_fields.get("position").is_none() {
            position = position.saturating_add(step);
            parsed.api_fields["position"] = position.into();
        }
    }
}

/// Replaces a title that is a `group` cell such as `hoodie` with the text that its variants' names share.
fn title_articles(group: &str, rows: &mut [Row<'_>], stored: &[&ProductJson]) {
    let mut rows_by_cell = BTreeMap::<String, Vec<_>>::new();
    for row in rows.iter_mut().filter(|(parsed, _)| parsed.is_article_from_group) {
        let cell = row.0.api_fields["article"].as_str().unwrap_or_default();
        rows_by_cell.entry(cell.to_owned()).or_default().push(row);
    }
    let stored_titles =
        BTreeMap::from_iter(stored.iter().filter_map(|it| Some((&*it.id, it.article.as_deref()?))));
    let stored_set = BTreeSet::from_iter(stored_titles.values().copied());
    let mut titles = Vec::new();
    for (cell, variants) in &rows_by_cell {
        let id_prefix = format!("{}_", move_to_group(cell, group));
        let sibling = stored_titles.range(&*id_prefix..).next().filter(|(id, _)| id.starts_with(&id_prefix));
        let kept = variants.iter().find_map(|(parsed, _)| stored_titles.get(&*parsed.id));
        let kept = kept.or(stored_set.get(&**cell)).or(sibling.map(|(_, title)| title));
        let names =
            Vec::from_iter(variants.iter().filter_map(|(parsed, _)| parsed.api_fields["name"].as_str()));
        let new = common_title(&names, cell).filter(|title| !stored_set.contains(title));
        titles.push(kept.copied().or(new).filter(|_| is_handle(cell)).unwrap_or(cell).to_owned());
    }
    // A title identifies its article, so two must not get the same.
    let mut use_counts = HashMap::<_, usize>::new();
    for title in &titles {
        *use_counts.entry(title).or_default() += 1;
    }
    for (variants, title) in
        rows_by_cell.into_values().zip(&titles).filter(|(_, title)| use_counts[title] == 1)
    {
        for (parsed, _) in variants {
            parsed.api_fields["article"] = title.as_str().into();
        }
    }
}

/// Text such as `Winter hoodie` was written for buyers.
fn is_handle(cell: &str) -> bool {
    let has_both_cases = cell.contains(char::is_uppercase) && cell.contains(char::is_lowercase);
    !cell.contains(' ') && (!has_both_cases || cell.contains('_'))
}

fn common_title<'a>(names: &[&'a str], cell: &str) -> Option<&'a str> {
    let &first = names.first()?;
    let shared_before = |separator: &str| {
        let mut ends = first.rmatch_indices(separator).map(|(end, _)| end);
        let end =
            ends.find(|end| names.iter().all(|name| name.starts_with(&first[..end + separator.len()])))?;
        Some(first[..end].trim())
    };
    let marked = SEPARATORS.into_iter().filter_map(shared_before).max_by_key(|title| title.len());
    // Without a mark, names such as `Size M` and `Size L` share a word that is no title.
    let names_article =
        |title: &&str| cell.to_lowercase().split(['-', '_']).any(|word| title.to_lowercase().contains(word));
    let unmarked = if names.len() == 1 { Some(first) } else { shared_before(" ") };
    marked
        .filter(names_article)
        .or(unmarked.filter(names_article))
        .or(marked)
        .filter(|title| !title.is_empty())
}
