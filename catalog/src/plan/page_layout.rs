//! Gives new products their position on the sale page, and new articles their title. Existing products keep both, so
//! that a sheet that only updates the stock cannot rearrange a page.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api_model::ProductJson;

use crate::rows::parsed_product::ParsedProduct;
use crate::values::product_id::{group_of, move_to_group};

/// Leaves room for rows that are added later.
const POSITION_STEP: u32 = 100;
/// What can stand between an article's title and a variant in a name.
const SEPARATORS: [char; 9] = [' ', '-', '–', '—', '/', '|', '·', ',', ':'];
/// Words that introduce a variant.
const OPTION_WORDS: [&str; 7] = ["size", "color", "colour", "größe", "gr.", "taille", "talla"];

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
    let taken = BTreeSet::from_iter(stored.iter().filter_map(|product| product.position));
    // Among products without a position, a numbered one would come first.
    if taken.is_empty() && (is_alone || !stored.is_empty()) {
        return;
    }

    let are_all_new = rows.iter().all(|(_, existing)| existing.is_none());
    let mut position = taken.last().copied().filter(|_| are_all_new).unwrap_or(0);
    for run in rows.chunk_by_mut(|(_, above), (_, below)| above.is_none() && below.is_none()) {
        if let [(_, Some(existing))] = run {
            position = existing.position.unwrap_or(position);
            continue;
        }

        let gap_count = u32::try_from(run.len() + 1).unwrap_or(u32::MAX);
        let next = taken.range(position.saturating_add(1)..).next();
        let step = next.map_or(POSITION_STEP, |next| (next - position) / gap_count);
        for (parsed, _) in run.iter_mut().filter(|(parsed, _)| parsed.api_fields.position.is_none()) {
            position = position.saturating_add(step);
            parsed.api_fields.position = Some(Some(position));
        }
    }
}

/// Replaces a title that is a `group` cell such as `hoodie` with the text that its variants' names share.
fn title_articles(group: &str, rows: &mut [Row<'_>], stored: &[&ProductJson]) {
    let mut rows_by_cell = BTreeMap::<String, Vec<_>>::new();
    for row in rows.iter_mut().filter(|(parsed, _)| parsed.is_article_from_group) {
        let cell = row.0.api_fields.article.clone().flatten().unwrap_or_default();
        rows_by_cell.entry(cell).or_default().push(row);
    }

    let stored_titles =
        BTreeMap::from_iter(stored.iter().filter_map(|it| Some((&*it.id, it.article.as_deref()?))));
    let mut stored_counts = HashMap::<&str, usize>::new();
    for &title in stored_titles.values() {
        *stored_counts.entry(title).or_default() += 1;
    }

    let mut titles = Vec::new();
    for (cell, variants) in &rows_by_cell {
        // The article may exist under a title, with these variants or with others.
        let id_prefix = format!("{}_", move_to_group(cell, group));
        let sibling = stored_titles.range(&*id_prefix..).next().filter(|(id, _)| id.starts_with(&id_prefix));
        let kept = variants.iter().find_map(|(parsed, _)| stored_titles.get(&*parsed.id));
        let kept = kept.or(stored_counts.get_key_value(&**cell).map(|(title, _)| title));
        let kept = kept.or(sibling.map(|(_, title)| title));

        let names =
            Vec::from_iter(variants.iter().filter_map(|(parsed, _)| parsed.api_fields.name.as_deref()));
        let is_used_by_others = |title: &str| {
            let own = variants.iter().filter_map(|(_, existing)| (*existing)?.article.as_deref());
            stored_counts.get(title).is_some_and(|&count| count > own.filter(|&it| it == title).count())
        };
        titles.push(match kept {
            _ if !is_handle(cell) => cell.clone(),
            Some(&title) => title.to_owned(),
            None => Some(new_title(&names, cell))
                .filter(|title| !is_used_by_others(title))
                .unwrap_or(cell.clone()),
        });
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
            parsed.api_fields.article = Some(Some(title.clone()));
        }
    }
}

/// Text such as `Winter hoodie` was written for buyers.
fn is_handle(cell: &str) -> bool {
    let has_both_cases = cell.contains(char::is_uppercase) && cell.contains(char::is_lowercase);
    !cell.contains(' ') && (!has_both_cases || cell.contains('_'))
}

fn new_title(names: &[&str], cell: &str) -> String {
    let words_of_cell = cell.replace(['-', '_'], " ");
    let names_article = |text: &str| {
        words_of_cell.to_lowercase().split_whitespace().any(|word| text.to_lowercase().contains(word))
    };

    let shared = shared_start(names);
    // The name of an only variant can still end with its size.
    let before_variant = [" - ", " – ", " — ", ", "].iter().find_map(|mark| shared.rsplit_once(mark));
    let shared = match before_variant {
        Some((title, _)) if names.len() == 1 && names_article(title) => title,
        _ => &shared,
    };
    let title = shared.trim_end_matches(SEPARATORS);

    // `Black / S` and `Black / M` share only an option.
    let is_title = !shared.contains(" /") && (title.contains(' ') || shared.ends_with(['-', '–', '—']));
    if !title.is_empty() && (is_title || names_article(title)) {
        return title.to_owned();
    }

    let mut letters = words_of_cell.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

/// Returns the words with which all names start, up to one that introduces a variant.
fn shared_start(names: &[&str]) -> String {
    let mut shared = Vec::from_iter(names.first().into_iter().flat_map(|name| name.split(' ')));
    for name in names {
        let count = name.split(' ').zip(&shared).take_while(|(word, other)| word == *other).count();
        shared.truncate(count);
    }
    let words = shared.into_iter().take_while(|word| !OPTION_WORDS.contains(&&*word.to_lowercase()));
    Vec::from_iter(words).join(" ")
}
