//! Warns about the groups that an import leaves: an article that spans several, or one too large for its page.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api_model::{PAGE_PRODUCTS_MAX, ProductJson};
use engine::ProductStatus;

use crate::plan::import_plan::{ImportAction, ImportPlan};
use crate::rows::article_hint::{ArticleHint, without_size};
use crate::values::message;
use crate::values::product_id::group_of;

#[derive(Default)]
struct Article<'a> {
    rows: Vec<usize>,
    groups: BTreeSet<&'a str>,
    expects_one_group: bool,
}

/// `hints` has an entry for each product of the plan.
pub(crate) fn warn_about_split_articles(
    plan: &mut ImportPlan,
    hints: &[ArticleHint],
    stored: &[ProductJson],
) {
    let mut stored_groups = HashMap::<_, BTreeSet<_>>::new();
    for product in stored.iter().filter(|it| it.status != ProductStatus::Archived) {
        let title = without_size(product.article.as_deref().unwrap_or(&product.name));
        stored_groups.entry(title).or_default().insert(group_of(&product.id));
    }

    let mut by_title = BTreeMap::<_, Article<'_>>::new();
    let mut by_named_group = BTreeMap::<_, Article<'_>>::new();
    for (planned, hint) in plan.products.iter().zip(hints) {
        if let Some(group) = &hint.named_group {
            let article = by_named_group.entry(group).or_default();
            article.rows.push(planned.row);
            article.groups.insert(group_of(&planned.id));
            article.expects_one_group = true;
        }
        if let Some(title) = &hint.title {
            let article = by_title.entry(title).or_default();
            article.rows.push(planned.row);
            article.groups.insert(group_of(&planned.id));
            article.expects_one_group |= hint.named_group.is_none();
            // The file may add one size to an article that exists.
            if matches!(planned.action, ImportAction::Create { .. }) {
                article.groups.extend(stored_groups.remove(title).into_iter().flatten());
            }
        }
    }

    let articles = by_title.into_values().chain(by_named_group.into_values());
    let split = Vec::from_iter(articles.filter(|it| it.expects_one_group && it.groups.len() > 1));
    let Some(first) = split.iter().min_by_key(|it| it.rows[0]) else { return };
    // One example lets all rows share a warning.
    let example = Vec::from_iter(first.groups.iter().copied().take(2)).join(" and ");
    let warning = message::SPLIT_ARTICLE.after(format!(
        "variants of one article seem to be in different groups, such as {example}, each with its own page, queue \
         and limit per buyer"
    ));
    let rows = BTreeSet::from_iter(split.into_iter().flat_map(|it| it.rows));
    plan.report.warnings.insert(warning, Vec::from_iter(rows));
}

pub(crate) fn warn_about_full_pages(plan: &mut ImportPlan, stored: &[ProductJson]) {
    let unarchived = stored.iter().filter(|it| it.status != ProductStatus::Archived);
    let mut is_shown: HashMap<_, _> = unarchived.map(|it| (&it.id, !it.requires_code && !it.draft)).collect();
    for planned in &plan.products {
        let requires_code = match &planned.action {
            ImportAction::Create { product } => {
                Some(product["requires_code"] == true || product["draft"] == true)
            }
            ImportAction::Update { patch: Some(patch), .. } => patch["requires_code"].as_bool(),
            _ => None,
        };
        if let Some(requires_code) = requires_code {
            is_shown.insert(&planned.id, !requires_code);
        }
    }

    let mut counts = HashMap::<_, usize>::new();
    for (id, is_shown) in is_shown {
        *counts.entry(group_of(id)).or_default() += usize::from(is_shown);
    }

    for planned in &plan.products {
        let group = group_of(&planned.id);
        if let Some(count) = counts.get(group).filter(|&&count| count > PAGE_PRODUCTS_MAX) {
            let warning = format!(
                "the group {group} has {count} products, but its sale page shows only {PAGE_PRODUCTS_MAX}; \
                 divide them among several groups"
            );
            plan.report.warn(planned.row, warning);
        }
    }
}
