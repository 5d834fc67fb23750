//! Plans the import of a product file: matches its rows with existing products, and rejects the rows that the
//! server would reject.

use std::collections::HashMap;
use std::num::NonZeroU16;

use api_model::request::{PriceBody, ProductBody, StockAdjustmentBody};
use api_model::{PriceJson, ProductJson, SaleState, Word};
use engine::{AmountLimits, Currency, ProductStatus, ShardId, limits};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::options::ParseOptions;
use crate::plan::import_plan::{ImportAction, ImportPlan, PlannedProduct};
use crate::plan::product::FieldChange;
use crate::plan::product_index::{ProductIndex, RowKey};
use crate::plan::recount::{self, Count};
use crate::plan::{group_checks, page_layout, product, product_check};
use crate::report::{Error, FieldError, ImportReport};
use crate::rows::parsed_product::{ParsedProduct, Publication};
use crate::rows::product_rows::ParsedSheet;
use crate::values::field::{check_range, format_api_time};
use crate::values::message::{self, Message};
use crate::values::product_id;

/// The state that an import is planned against.
#[derive(Clone, Copy, Debug)]
pub struct ClusterState<'a> {
    /// All products, including archived ones.
    pub products: &'a [ProductJson],
    /// The number of shards, which limits the number of products.
    pub shard_count: NonZeroU16,
    /// A function that returns the payment provider's limits for a supported currency. The field is `None` if
    /// no provider is configured.
    pub charge_limits: Option<fn(Currency) -> Option<AmountLimits>>,
    /// Whether the group of the options has carts. The provider's minimum then applies to a cart's total.
    pub has_carts: bool,
}

/// Computes the API requests that make the products in `cluster` match a sheet.
pub(crate) fn plan_sheet(sheet: ParsedSheet, cluster: ClusterState<'_>) -> Result<ImportPlan, Error> {
    let ParsedSheet { mut parsed_products, mut report, options, now } = sheet;
    let mut planner = Planner::new(cluster, &options, now, &report);
    let matches: Vec<_> = parsed_products.iter().map(|parsed| planner.find_existing(parsed)).collect();

    let mut rows_per_id: HashMap<String, usize> = HashMap::new();
    for (parsed, match_result) in parsed_products.iter().zip(&matches) {
        if let Ok(existing) = match_result {
            check_is_no_count(parsed, *existing, &options)?;
            *rows_per_id.entry(existing.map_or(&parsed.id, |product| &product.id).clone()).or_default() += 1;
        }
    }

    let rows = parsed_products.iter_mut().zip(&matches);
    page_layout::arrange(
        rows.filter_map(|(parsed, found)| Some((parsed, *found.as_ref().ok()?))),
        cluster.products,
    );

    let mut planned_products = Vec::new();
    let mut article_hints = Vec::new();
    for (mut parsed, match_result) in parsed_products.into_iter().zip(matches) {
        let planned_product = match_result.and_then(|existing| {
            let id = existing.map_or(&parsed.id, |product| &product.id).clone();
            if rows_per_id[&id] > 1 {
                return Err(("id", format!("several rows describe the product {id}; remove the repeats or give them different options").into()));
            }
            let action = match existing {
                Some(product) => planner.plan_update(&mut parsed, product)?,
                None => planner.plan_create(&mut parsed)?,
            };
            Ok(PlannedProduct { row: parsed.row_number, id, sku: parsed.sku.take(), action })
        });
        match planned_product {
            Ok(planned_product) => {
                parsed.warnings.extend(planner.similar_group_warning(&planned_product));
                parsed.warnings.extend(planner.other_sale_warning(&planned_product));
                for warning in parsed.warnings {
                    report.warn(parsed.row_number, warning);
                }
                planned_products.push(planned_product);
                article_hints.push(parsed.article_hint);
            }
            Err(error) => report.reject(parsed.row_number, error),
        }
    }
    report.invalid.sort_by_key(|issue| issue.row);

    let mut plan = ImportPlan { report, products: planned_products };
    group_checks::warn_about_split_articles(&mut plan, &article_hints, cluster.products);
    group_checks::warn_about_full_pages(&mut plan, cluster.products);
    Ok(plan)
}

/// Read as a catalog, a warehouse's count would keep the old stock on sale, replace the sale's prices with its own, and
/// put its other articles on sale.
fn check_is_no_count(
    parsed: &ParsedProduct,
    existing: Option<&ProductJson>,
    options: &ParseOptions,
) -> Result<(), Error> {
    let Some((units, product)) = parsed.stock.zip(existing) else { return Ok(()) };
    let stored = recount::existing_units(&product.current_stock);
    let is_stated = options.keeps_stock || options.sets_stock();
    if is_stated || product.status == ProductStatus::Archived || units == stored.cast_signed() {
        return Ok(());
    }

    let cause = format!(
        "the file may be a count or a catalog: row {} has a stock of {units}, but {} has a total of {stored}",
        parsed.row_number, product.id
    );
    Err(Error::InvalidOption(message::COUNT_OR_CATALOG.after(cause)))
}

struct Planner<'a> {
    cluster: ClusterState<'a>,
    options: &'a ParseOptions,
    now: Timestamp,
    /// The fields for which the file has a column.
    fields: Vec<&'static str>,
    /// The first spelling of each group, by its name in lowercase.
    group_spellings: HashMap<String, String>,
    index: ProductIndex<'a>,
    /// The first spelling of each id, by [`engine::ProductId::without_case`].
    id_spellings: HashMap<String, String>,
    /// For each group, the state of the product that is closest to being on sale. Only public ones count as on sale.
    sale_states: HashMap<&'a str, Option<SaleState>>,
    /// The number of existing and planned products on each shard.
    product_count_by_shard: HashMap<ShardId, usize>,
}

impl<'a> Planner<'a> {
    fn new(
        cluster: ClusterState<'a>,
        options: &'a ParseOptions,
        now: Timestamp,
        report: &ImportReport,
    ) -> Planner<'a> {
        let mut planner = Planner {
            cluster,
            options,
            now,
            fields: report.headers.keys().copied().collect(),
            group_spellings: HashMap::new(),
            index: ProductIndex::new(cluster.products),
            id_spellings: HashMap::new(),
            sale_states: HashMap::new(),
            product_count_by_shard: HashMap::new(),
        };

        for product in cluster.products {
            planner.add_to_shard(&product.id);
            let group = product_id::group_of(&product.id);
            planner.group_spellings.entry(group.to_lowercase()).or_insert_with(|| group.to_owned());
            planner.first_spelling(&product.id);

            let state = match product.status.known() {
                Some(ProductStatus::Open | ProductStatus::SoldOut) if !product.requires_code => {
                    Some(SaleState::OnSale)
                }
                Some(ProductStatus::Closed | ProductStatus::Archived | ProductStatus::Frozen) => {
                    Some(SaleState::Ended)
                }
                Some(ProductStatus::Draft) => None,
                _ => Some(SaleState::Scheduled),
            };
            let closest = planner.sale_states.entry(group).or_default();
            *closest = closest.iter().copied().chain(state).min();
        }
        planner
    }

    fn first_spelling(&mut self, id: &str) -> &str {
        let key = id.parse().map_or_else(|_| id.to_owned(), |id: engine::ProductId| id.without_case());
        self.id_spellings.entry(key).or_insert_with(|| id.to_owned())
    }

    /// Adds one to the product count of the shard that owns `id`, and returns the new count.
    fn add_to_shard(&mut self, id: &str) -> usize {
        let Ok(id) = id.parse::<engine::ProductId>() else { return 0 };
        let count = self.product_count_by_shard.entry(id.shard(self.cluster.shard_count.get())).or_default();
        *count += 1;
        *count
    }

    fn similar_group_warning(&mut self, planned: &PlannedProduct) -> Option<Message> {
        let group = product_id::group_of(&planned.id);
        let first = self.group_spellings.entry(group.to_lowercase()).or_insert_with(|| group.to_owned());
        (first != group && !self.sale_states.contains_key(group)).then(|| {
            format!(
                "{first} and {group} are different groups, each with its own page, queue and limit per buyer; spell \
                 them alike if they are one"
            )
            .into()
        })
    }

    /// Two dates of a show have their own seats, but two sales of a shirt may draw on one shelf.
    fn other_sale_warning(&self, planned: &PlannedProduct) -> Option<Message> {
        let group = product_id::group_of(&planned.id);
        let products = self.index.with_sku(planned.sku.as_deref());
        let unarchived = products.iter().filter(|product| product.status != ProductStatus::Archived);
        let other = unarchived.map(|product| product_id::group_of(&product.id)).find(|it| *it != group)?;
        let cause = format!("the group {other} also sells this SKU, and keeps its own price and stock");
        Some(message::SHARED_SKU.after(cause))
    }

    fn find_existing(&self, parsed: &ParsedProduct) -> Result<Option<&'a ProductJson>, FieldError> {
        let key =
            RowKey { id: &parsed.id, id_is_explicit: parsed.id_is_explicit, sku: parsed.sku.as_deref() };
        let has_other_name =
            |name: &str| parsed.api_fields.name.as_ref().is_some_and(|new_name| new_name != name);
        self.index.find(key, self.options.group.as_deref(), has_other_name)
    }

    fn plan_create(&mut self, parsed: &mut ParsedProduct) -> Result<ImportAction, FieldError> {
        let first = self.first_spelling(&parsed.id);
        if first != parsed.id {
            return Err((
                "id",
                format!("differs from {first} only by case; use that spelling, or a different id").into(),
            ));
        }

        const MISSING: &str = "missing, and a new product needs it";
        let missing = |field: &'static str, remedy: &str| match self.fields.contains(&field) {
            true => (field, format!("{MISSING}; fill it in{remedy}").into()),
            false => (field, message::MISSING_COLUMN.about(field, format!("{MISSING}{remedy}"))),
        };
        if parsed.api_fields.name.is_none() {
            return Err(missing("name", " (check the SKU if the product should exist)"));
        }

        let mut product = self.build_body(parsed, None)?;
        product.price.as_ref().ok_or_else(|| missing("price", ""))?;
        let stock = parsed
            .stock
            .map(|units| units.max(0).cast_unsigned())
            .or(self.options.default_stock)
            .ok_or_else(|| ("stock", message::STOCK.after(MISSING)))?;
        product.stock = Some(check_range(stock, 0..=limits::STOCK_MAX).map_err(|error| ("stock", error))?);

        let default_payment = self.options.default_payment_mode.as_deref().unwrap_or("provider");
        product.payment.get_or_insert_with(|| Word::new(default_payment.to_owned()));
        if let Some(time) =
            self.options.default_opens_at.filter(|_| matches!(product.opens_at, None | Some(None)))
        {
            parsed.warnings.extend(self.options.opens_at_warning.clone().map(Message::from));
            product.opens_at = Some(Some(format_api_time(time).map_err(|error| ("opens_at", error))?));
        }

        self.plan_opening(parsed, &mut product);

        let product = json!(product);
        product_check::check(&product, None, &self.cluster)?;
        if self.add_to_shard(&parsed.id) > limits::PRODUCTS_PER_SHARD {
            let message = format!(
                "its shard is full ({} products); use a cluster with more shards",
                limits::PRODUCTS_PER_SHARD
            );
            return Err(("id", message.into()));
        }
        Ok(ImportAction::Create { product })
    }

    /// Decides whether a new product sells by its own times, or waits.
    fn plan_opening(&self, parsed: &mut ParsedProduct, product: &mut ProductBody) {
        let would_sell = self.is_within_schedule(
            product.opens_at.as_ref().unwrap_or(&None),
            product.closes_at.as_ref().unwrap_or(&None),
        );
        let sale = self.sale_states.get(product_id::group_of(&parsed.id)).copied().flatten();
        if sale.is_none() {
            // The rows are written in any order, so none may take anything from another.
            product.max_per_buyer_in_group.get_or_insert_default();
        }
        if would_sell && sale == Some(SaleState::Scheduled) {
            product.opens_at = None;
        } else {
            product.opens_at.get_or_insert_default();
        }

        let warning = match (parsed.publication, sale) {
            (Some(Publication::Draft), _) => {
                product.draft = Some(Some(true));
                "created as a draft because the file marks it as unpublished".into()
            }
            (Some(Publication::Paused), _) => {
                product.paused = Some(true);
                "created paused because the file says so".into()
            }
            _ if !would_sell => return,
            (_, Some(SaleState::Scheduled)) => "goes on sale with the rest of its group".into(),
            (_, Some(SaleState::Ended)) => {
                product.paused = Some(true);
                "created paused because the rest of its group has ended; schedule and resume it".into()
            }
            _ => message::OPENS_NOW.after(""),
        };
        parsed.warnings.push(warning);
    }

    fn plan_update(
        &self,
        parsed: &mut ParsedProduct,
        product: &ProductJson,
    ) -> Result<ImportAction, FieldError> {
        let mut body = self.build_body(parsed, Some(product))?;
        if body.lanes.is_some_and(|lanes| lanes != product.lanes) {
            let message =
                format!("cannot be changed after creation; use {} or leave it empty", product.lanes);
            return Err(("lanes", message.into()));
        }

        let is_read_only =
            matches!(product.status.known(), Some(ProductStatus::Archived | ProductStatus::Frozen));
        let is_paused = product.status == ProductStatus::Paused;
        match parsed.publication {
            Some(Publication::Draft) if !product.draft && !is_read_only => {
                body.draft = Some(Some(true));
                parsed.warnings.push("becomes a draft because the file marks it as unpublished".into());
            }
            Some(Publication::Paused) if !is_paused && !product.draft && !is_read_only => {
                body.paused = Some(true);
                parsed.warnings.push("paused because the file says so".into());
            }
            Some(Publication::Published) if is_paused || product.status == ProductStatus::Draft => {
                let state = if is_paused { "paused" } else { "a draft" };
                let cause = format!("stays {state} although the file marks it as published");
                parsed.warnings.push(message::STAYS_PAUSED.after(cause));
            }
            _ => {}
        }

        if product.sku.is_none() && parsed.sku.is_some() && !parsed.id_is_explicit {
            parsed
                .warnings
                .push("matched by its derived id to an existing product, which gets this SKU".into());
        }
        self.warn_about_unused_options(parsed, &body, product);

        let mut new_product_json = json!(product);
        let mut changes = product::diff(&new_product_json, &json!(body));
        let patch = (!changes.is_empty()).then(|| {
            changes.iter().map(|change| (change.field.clone(), change.to.clone())).collect::<Value>()
        });
        for change in changes.iter() {
            new_product_json[&change.field] = change.to.clone();
        }
        let adjustment = self.plan_stock(parsed, product, &mut changes)?;

        if changes.is_empty() {
            return Ok(ImportAction::Unchanged);
        }
        if is_read_only {
            let message = format!(
                "the product {} is {} and cannot be changed; remove the row",
                product.id, product.status
            );
            return Err(("sku", message.into()));
        }
        if patch.is_some() {
            product_check::check(&new_product_json, Some(product), &self.cluster)?;
        }

        let opens_at = body.opens_at.as_ref().unwrap_or(&product.opens_at);
        let closes_at = body.closes_at.as_ref().unwrap_or(&product.closes_at);
        if (opens_at, closes_at) != (&product.opens_at, &product.closes_at) {
            let field = if *opens_at == product.opens_at { "closes_at" } else { "opens_at" };
            // An outdated file must not start a sale, which cannot be undone.
            if self.is_within_schedule(opens_at, closes_at)
                && !self.is_within_schedule(&product.opens_at, &product.closes_at)
            {
                return Err((field, message::WOULD_OPEN.after("this would open the sale immediately")));
            }
            parsed.warnings.push("rescheduled to the times in the file".into());
        }

        // A warehouse's export has its list prices, which would replace those of the sale.
        let may_be_count = !self.options.keeps_stock && (parsed.stock.is_some() || self.options.sets_stock());
        let changes_price = body.price.is_some_and(|new| {
            (new.amount, new.currency.as_ref()) != (Some(product.price.amount), Some(&product.price.currency))
        });
        if may_be_count && changes_price && product.status != ProductStatus::Closed {
            parsed.warnings.push(message::ONLY_STOCK.after("the price of an existing product changes"));
        }

        Ok(ImportAction::Update { changes, revision: product.revision, patch, adjustment })
    }

    /// Returns `None` if the stock stays unchanged. Appends the adjustment's effect to `changes`.
    fn plan_stock(
        &self,
        parsed: &mut ParsedProduct,
        product: &ProductJson,
        changes: &mut Vec<FieldChange>,
    ) -> Result<Option<StockAdjustmentBody>, FieldError> {
        if parsed.stock.is_none() && (self.options.default_stock.is_some() || self.options.sets_stock()) {
            parsed
                .warnings
                .push("existing stock is left unchanged because the file gives no quantity".into());
        }
        let Some(units) = parsed.stock.filter(|_| self.options.sets_stock()) else { return Ok(None) };

        let count = Count {
            units,
            expected_sold: parsed.expected_sold,
            has_sold_column: parsed.has_sold_column,
            is_upper_bound: false,
        };
        let recount = recount::plan(count, product, self.options)?;
        changes.extend(recount.changes);
        parsed.warnings.extend(recount.warnings);
        recount.doubt.map_or(Ok(recount.adjustment), Err)
    }

    fn warn_about_unused_options(
        &self,
        parsed: &mut ParsedProduct,
        body: &ProductBody,
        product: &ProductJson,
    ) {
        let ParseOptions { default_opens_at, default_payment_mode, .. } = self.options;
        if body.opens_at.is_none()
            && default_opens_at.is_some_and(|time| format_api_time(time).ok() != product.opens_at)
        {
            parsed.warnings.push(message::OPENING_UNUSED.after(""));
        }
        if body.payment.is_none()
            && default_payment_mode.as_ref().is_some_and(|mode| *mode != *product.payment)
        {
            parsed.warnings.push(message::PAYMENT_UNUSED.after(""));
        }
    }

    /// Builds the request body from the row's fields, converting the price and merging the metadata.
    fn build_body(
        &self,
        parsed: &mut ParsedProduct,
        existing: Option<&ProductJson>,
    ) -> Result<ProductBody, FieldError> {
        let mut body = std::mem::take(&mut parsed.api_fields);
        let current_opening = existing.map_or(self.options.default_opens_at, |product| {
            product.opens_at.as_ref().and_then(|time| time.parse().ok())
        });
        let opens_at = body.opens_at.as_ref().map_or(current_opening, |time| time.as_ref()?.parse().ok());
        let price_time = opens_at.map_or(self.now, |time| time.max(self.now));
        if let Some(price) = self.resolve_price(parsed, existing.map(|product| &product.price), price_time)? {
            body.price = Some(PriceBody::new(price.amount, &price.currency));
        }
        if !parsed.metadata.is_empty() {
            let mut metadata = existing.map(|product| product.metadata.clone()).unwrap_or_default();
            metadata.append(&mut parsed.metadata);
            let entries = metadata.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
            body.metadata = Some(Some(entries.collect()));
            engine::Metadata::new(metadata)
                .map_err(|error| ("metadata", format!("is invalid: {error}").into()))?;
        }
        Ok(body)
    }

    /// Returns the row's price at `time`.
    fn resolve_price(
        &self,
        parsed: &mut ParsedProduct,
        current: Option<&PriceJson>,
        time: Timestamp,
    ) -> Result<Option<PriceJson>, FieldError> {
        let current_currency = current.map(|price| &price.currency);
        let applies = parsed.discount.as_ref().map(|discount| discount.applies_at(time)).transpose()?;
        let discount = parsed.discount.as_ref().filter(|_| applies == Some(true));
        if parsed.discount.is_some() && discount.is_none() {
            let when = if time == self.now { "today" } else { "at the opening" };
            parsed.warnings.push(
                format!("the regular price is used because the sale price does not apply {when}").into(),
            );
        }

        let Some(price) = parsed.price_text.as_ref().or(discount.map(|discount| &discount.price)) else {
            return match (&parsed.currency, current_currency) {
                (Some(new), Some(old)) if new != old => {
                    Err(("price", "missing; a new currency needs a new price".into()))
                }
                _ => Ok(None),
            };
        };

        let currency = parsed
            .currency
            .as_ref()
            .or(self.options.default_currency.as_ref())
            .or(current_currency)
            .cloned()
            .or_else(|| price.currency())
            .or_else(|| discount?.price.currency());
        let currency = currency.ok_or_else(|| ("currency", message::CURRENCY.after("missing")))?;
        if let Some(current) =
            current_currency.filter(|&current| parsed.currency.is_none() && *current != currency)
        {
            let cause = format!("the product is priced in {}", current.to_ascii_uppercase());
            return Err(("currency", message::OTHER_CURRENCY.after(cause)));
        }

        let regular = price.minor_units(&currency)?;
        let discounted = discount.map(|discount| discount.price.minor_units(&currency)).transpose()?;
        match discounted {
            Some(amount)
                if parsed.price_text.is_none() && current.is_some_and(|price| price.amount < amount) =>
            {
                parsed
                    .warnings
                    .push("the price rises, because the sale price is above the current price".into());
            }
            Some(amount) if amount < regular || parsed.price_text.is_none() => {
                parsed.warnings.push("the sale price is used instead of the regular price".into());
            }
            Some(amount) if amount > regular => {
                parsed.warnings.push("the regular price is used because the sale price is higher".into());
            }
            _ => {}
        }

        Ok(Some(PriceJson { amount: discounted.map_or(regular, |amount| amount.min(regular)), currency }))
    }

    /// Whether the current time is within a product's schedule.
    fn is_within_schedule(&self, opens_at: &Option<String>, closes_at: &Option<String>) -> bool {
        // Times in this format compare like their text.
        let now = format!("{:.3}", self.now);
        opens_at.as_ref().is_none_or(|time| *time <= now) && closes_at.as_ref().is_none_or(|time| *time > now)
    }
}
