//! Plans the import of a product file: matches its rows with existing products, and rejects the rows that the
//! server would reject.

use std::borrow::Cow;
use std::collections::HashMap;
use std::num::NonZeroU16;

use engine::{ShardId, limits};
use serde_json::{Value, json};

use crate::parsed_product::{self, ParsedProduct};
use crate::product::{self, FieldChange, Price, Product};
use crate::report::FieldError;
use crate::{
    Catalog, ImportAction, ImportPlan, ParseOptions, PlannedProduct, StockMeaning, money, product_id, text,
};

/// The state that an import is planned against.
#[derive(Clone, Copy, Debug)]
pub struct ClusterState<'a> {
    /// All products, including archived ones.
    pub products: &'a [Product],
    /// The number of shards, which limits the number of products.
    pub shard_count: NonZeroU16,
    /// A function that returns the payment provider's limits for a supported currency. The field is `None` if
    /// no provider is configured.
    pub charge_limits: Option<fn(&str) -> Option<ChargeLimits>>,
}

/// The amounts that the payment provider accepts in one charge, in minor units (such as cents).
#[derive(Clone, Copy, Debug)]
pub struct ChargeLimits {
    pub min: u64,
    pub max: u64,
    /// An amount must be a multiple of `step`.
    pub step: u64,
}

impl Catalog {
    /// Computes the API requests that make the products in `cluster` match this catalog.
    pub fn plan(self, cluster: ClusterState<'_>) -> ImportPlan {
        let Catalog { parsed_products, mut report, options, now } = self;
        let mut planner = Planner::new(cluster, &options, format!("{now:.3}"));
        let matches: Vec<_> = parsed_products.iter().map(|parsed| planner.find_existing(parsed)).collect();
        let mut rows_per_id: HashMap<String, usize> = HashMap::new();
        for (parsed, match_result) in parsed_products.iter().zip(&matches) {
            if let Ok(existing) = match_result {
                *rows_per_id
                    .entry(existing.map_or(&parsed.id, |product| &product.id).clone())
                    .or_default() += 1;
            }
        }
        let mut planned_products = Vec::new();
        for (mut parsed, match_result) in parsed_products.into_iter().zip(matches) {
            let planned_product = match_result.and_then(|existing| {
                let id = existing.map_or(&parsed.id, |product| &product.id).clone();
                if rows_per_id[&id] > 1 {
                    return Err(("id", format!("several rows describe the product {id}; remove the repeats or give them different options")));
                }
                let action = match existing {
                    Some(product) => planner.plan_update(&mut parsed, product)?,
                    None => planner.plan_create(&mut parsed)?,
                };
                Ok(PlannedProduct { row: parsed.row_number, id, sku: parsed.sku.take(), action })
            });
            match planned_product {
                Ok(planned_product) => {
                    parsed.warnings.iter().for_each(|warning| report.warn(parsed.row_number, warning));
                    planned_products.push(planned_product);
                }
                Err(error) => report.reject(parsed.row_number, error),
            }
        }
        report.invalid.sort_by_key(|issue| issue.row);
        ImportPlan { report, products: planned_products }
    }
}

struct Planner<'a> {
    cluster: ClusterState<'a>,
    options: &'a ParseOptions,
    /// The current time as an RFC 3339 string in UTC, so comparing strings compares times.
    now: String,
    products_by_id: HashMap<&'a str, &'a Product>,
    products_by_sku: HashMap<Cow<'a, str>, Vec<&'a Product>>,
    /// For each product group, whether any of its products is on sale.
    is_group_on_sale: HashMap<&'a str, bool>,
    /// The number of existing and planned products on each shard.
    product_count_by_shard: HashMap<ShardId, usize>,
}

impl<'a> Planner<'a> {
    fn new(cluster: ClusterState<'a>, options: &'a ParseOptions, now: String) -> Planner<'a> {
        let products_by_id = cluster.products.iter().map(|product| (product.id.as_str(), product)).collect();
        let mut planner = Planner {
            cluster,
            options,
            now,
            products_by_id,
            products_by_sku: HashMap::new(),
            is_group_on_sale: HashMap::new(),
            product_count_by_shard: HashMap::new(),
        };
        for product in cluster.products {
            planner.add_to_shard(&product.id);
            if let Some(sku) = &product.sku {
                planner.products_by_sku.entry(text::to_nfc(sku)).or_default().push(product);
            }
            *planner.is_group_on_sale.entry(product_id::group_of(&product.id)).or_default() |=
                matches!(product.status.as_str(), "open" | "sold_out");
        }
        planner
    }

    /// Adds one to the product count of the shard that owns `id`, and returns the new count.
    fn add_to_shard(&mut self, id: &str) -> usize {
        let Ok(id) = id.parse::<engine::ProductId>() else { return 0 };
        let count = self.product_count_by_shard.entry(id.shard(self.cluster.shard_count.get())).or_default();
        *count += 1;
        *count
    }

    /// Finds the existing product that a row refers to. Tries the row's `id` column, then its SKU, and then
    /// the id that was generated for the row.
    fn find_existing(&self, parsed: &ParsedProduct) -> Result<Option<&'a Product>, FieldError> {
        let by_id = self.products_by_id.get(parsed.id.as_str()).copied();
        let by_sku = parsed
            .sku
            .as_deref()
            .and_then(|sku| self.products_by_sku.get(sku))
            .map_or(&[][..], Vec::as_slice);
        let unarchived: Vec<_> =
            by_sku.iter().copied().filter(|product| product.status != "archived").collect();
        match unarchived[..] {
            _ if parsed.id_is_explicit && by_id.is_some_and(|product| product.sku == parsed.sku) => Ok(by_id),
            [product, ..] if parsed.id_is_explicit => {
                Err(("id", format!("the product {} already has this SKU; use that id or none", product.id)))
            }
            [product] => Ok(Some(product)),
            [first, second, ..] => Err((
                "sku",
                format!(
                    "the products {} and {} both have this SKU; change one, or use a sheet with an id column",
                    first.id, second.id
                ),
            )),
            [] => match by_id {
                Some(Product { id, sku: Some(sku), .. })
                    if parsed.sku.as_ref().is_some_and(|new_sku| new_sku != sku) =>
                {
                    let message = format!(
                        "the product {id} has the SKU {sku:?}; if it is the same product, run `product update {id} --sku` first"
                    );
                    Err(("sku", message))
                }
                // The id derived from the SKU collides with the id of an unrelated product.
                Some(Product { id, sku: None, name, .. })
                    if !parsed.id_is_explicit
                        && parsed.sku.is_some()
                        && parsed.api_fields.get("name").is_some_and(|new_name| new_name != name) =>
                {
                    let message = format!(
                        "its id {id} belongs to {name:?}; if it is the same product, run `product update {id} --sku` first, otherwise change the SKU or give an id"
                    );
                    Err(("sku", message))
                }
                // If an archived product has this SKU, return it. Otherwise the import would put that product
                // on sale again under a new id.
                None if !parsed.id_is_explicit => Ok(by_sku.first().copied()),
                _ => Ok(by_id),
            },
        }
    }

    fn plan_create(&mut self, parsed: &mut ParsedProduct) -> Result<ImportAction, FieldError> {
        let missing_field_error =
            |field, remedy| (field, format!("missing, and a new product needs it; fill it in{remedy}"));
        if parsed.api_fields.get("name").is_none() {
            return Err(missing_field_error("name", ", or check the SKU if the product should exist"));
        }
        let mut product = self.build_body(parsed, None)?;
        product.get("price").ok_or_else(|| missing_field_error("price", ""))?;
        let stock = parsed
            .stock
            .or(self.options.default_stock)
            .ok_or_else(|| missing_field_error("stock", " or pass --stock"))?;
        product["stock"] = parsed_product::check_range(stock, 0..=limits::STOCK_MAX)
            .map_err(|error| ("stock", error))?
            .into();
        if product.get("payment").is_none() {
            product["payment"] = self.options.default_payment_mode.as_deref().unwrap_or("provider").into();
        }
        if let Some(time) = self.options.default_opens_at.filter(|_| product["opens_at"].is_null()) {
            product["opens_at"] =
                parsed_product::format_api_time(time).map_err(|error| ("opens_at", error))?.into();
        }
        if parsed.paused == Some(true) {
            product["paused"] = true.into();
            parsed.warnings.push("created paused because the file marks it as unpublished");
        } else if self.is_within_schedule(&product)
            && self.is_group_on_sale.get(product_id::group_of(&parsed.id)) == Some(&false)
        {
            product["paused"] = true.into();
            parsed.warnings.push(
                "created paused because no other variant of its group is on sale; schedule and resume it",
            );
        } else if self.is_within_schedule(&product) {
            parsed
                .warnings
                .push("on sale immediately, because neither the file nor --opens-at gives a later time");
        }
        self.validate(&product)?;
        if self.add_to_shard(&parsed.id) > limits::PRODUCTS_PER_SHARD {
            let message = format!(
                "its shard is full ({} products); use a cluster with more shards",
                limits::PRODUCTS_PER_SHARD
            );
            return Err(("id", message));
        }
        Ok(ImportAction::Create { product })
    }

    fn plan_update(&self, parsed: &mut ParsedProduct, product: &Product) -> Result<ImportAction, FieldError> {
        let old_product_json = json!(product);
        let mut body = self.build_body(parsed, Some(product))?;
        if body.get("lanes").is_some_and(|lanes| *lanes != product.lanes) {
            let message =
                format!("cannot be changed after creation; use {} or leave it empty", product.lanes);
            return Err(("lanes", message));
        }
        let is_read_only = matches!(product.status.as_str(), "archived" | "frozen");
        match (parsed.paused, product.status == "paused") {
            (Some(true), false) if !is_read_only => {
                body["paused"] = true.into();
                parsed.warnings.push("paused because the file marks it as unpublished");
            }
            (Some(false), true) => parsed
                .warnings
                .push("stays paused although the file marks it as published; use `product resume`"),
            _ => {}
        }
        if product.sku.is_none() && parsed.sku.is_some() && !parsed.id_is_explicit {
            parsed.warnings.push("matched by its derived id to an existing product, which gets this SKU");
        }
        self.warn_about_unused_options(parsed, &body, product);
        let mut changes = product::diff(&old_product_json, &body);
        let patch = (!changes.is_empty()).then(|| {
            changes.iter().map(|change| (change.field.clone(), change.to.clone())).collect::<Value>()
        });
        let mut new_product_json = old_product_json.clone();
        changes.iter().for_each(|change| new_product_json[&change.field] = change.to.clone());
        let adjustment = self.plan_stock_adjustment(parsed, product, &mut changes)?;
        if changes.is_empty() {
            return Ok(ImportAction::Unchanged);
        }
        if is_read_only {
            let message = format!(
                "the product {} is {} and cannot be changed; remove the row",
                product.id, product.status
            );
            return Err(("sku", message));
        }
        if patch.is_some() {
            self.validate(&new_product_json)?;
        }
        if let Some(field) = ["opens_at", "closes_at"]
            .into_iter()
            .find(|&field| old_product_json[field] != new_product_json[field])
        {
            // An outdated file must not start a sale, which cannot be undone.
            if self.is_within_schedule(&new_product_json) && !self.is_within_schedule(&old_product_json) {
                let message =
                    "this would open the sale immediately; if that is intended, use `product schedule`"
                        .to_owned();
                return Err((field, message));
            }
            parsed.warnings.push("rescheduled to the times in the file");
        }
        Ok(ImportAction::Update { changes, revision: product.revision, patch, adjustment })
    }

    fn warn_about_unused_options(&self, parsed: &mut ParsedProduct, body: &Value, product: &Product) {
        let ParseOptions { default_opens_at, default_payment_mode, .. } = self.options;
        if body.get("opens_at").is_none()
            && default_opens_at
                .is_some_and(|time| parsed_product::format_api_time(time).ok() != product.opens_at)
        {
            parsed
                .warnings
                .push("--opens-at applies only to new products; use `product schedule` for existing ones");
        }
        if body.get("payment").is_none()
            && default_payment_mode.as_ref().is_some_and(|mode| *mode != product.payment)
        {
            parsed
                .warnings
                .push("--payment applies only to new products; add a payment column to change existing ones");
        }
    }

    /// Builds the request body from the row's fields, converting the price and merging the metadata.
    fn build_body(
        &self,
        parsed: &mut ParsedProduct,
        existing: Option<&Product>,
    ) -> Result<Value, FieldError> {
        let mut body = parsed.api_fields.take();
        if let Some(price) = self.resolve_price(parsed, existing.map(|product| &product.price.currency))? {
            body["price"] = json!(price);
        }
        if !parsed.metadata.is_empty() {
            let mut metadata = existing.map(|product| product.metadata.clone()).unwrap_or_default();
            metadata.append(&mut parsed.metadata);
            body["metadata"] = json!(metadata);
            engine::Metadata::new(metadata).map_err(|error| ("metadata", format!("is invalid: {error}")))?;
        }
        Ok(body)
    }

    fn resolve_price(
        &self,
        parsed: &ParsedProduct,
        current_currency: Option<&String>,
    ) -> Result<Option<Price>, FieldError> {
        let Some(price) = &parsed.price_text else {
            return match (&parsed.currency, current_currency) {
                (Some(new), Some(old)) if new != old => {
                    Err(("price", "missing; a new currency needs a new price".to_owned()))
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
            .or_else(|| price.currency());
        let currency = currency
            .ok_or_else(|| ("currency", "missing; pass --currency or add a currency column".to_owned()))?;
        if let Some(current) =
            current_currency.filter(|&current| parsed.currency.is_none() && *current != currency)
        {
            let current = current.to_ascii_uppercase();
            let message = format!(
                "the product is priced in {current}; correct --currency, or add a currency column to change it"
            );
            return Err(("currency", message));
        }
        Ok(Some(Price {
            amount: price.minor_units(&currency).map_err(|error| (price.field, error))?,
            currency,
        }))
    }

    /// Returns the body of the stock adjustment request, or `None` if the stock stays unchanged. Also appends
    /// the old and new stock total to `changes`.
    fn plan_stock_adjustment(
        &self,
        parsed: &mut ParsedProduct,
        product: &Product,
        changes: &mut Vec<FieldChange>,
    ) -> Result<Option<Value>, FieldError> {
        let stock = &product.current_stock;
        let (Some(units), Some(meaning)) = (parsed.stock, self.options.stock_meaning) else {
            if parsed.stock.is_some() {
                parsed.warnings.push(
                    "existing stock is left unchanged; pass --stock-is total or --stock-is on-hand to set it",
                );
            } else if self.options.default_stock.is_some() || self.options.stock_meaning.is_some() {
                parsed.warnings.push("existing stock is left unchanged because the file gives no quantity");
            }
            return Ok(None);
        };
        let (field, total, expected_sold) = match meaning {
            StockMeaning::Total => ("total", units, parsed.expected_sold),
            StockMeaning::OnHand => {
                let sold = parsed.expected_sold.unwrap_or(stock.sold);
                ("on_hand", units + sold, Some(sold))
            }
        };
        let is_outdated = expected_sold.is_some_and(|sold| sold != stock.sold);
        if total == stock.total {
            // The stock already matches, so units sold since the file was written cause only a warning. This
            // lets an interrupted import be run again during a sale.
            if is_outdated {
                parsed.warnings.push("expected_sold is outdated, but the stock needs no change");
            }
            return Ok(None);
        }
        if is_outdated {
            let message = format!("{} units are sold by now; count the stock again", stock.sold);
            return Err(("expected_sold", message));
        }
        let (held, sold) = (stock.held, stock.sold);
        parsed_product::check_range(total, held + sold..=limits::STOCK_MAX).map_err(|error| {
            ("stock", format!("with {held} held and {sold} sold, the total ({total}) {error}"))
        })?;
        changes.push(FieldChange { field: "total".to_owned(), from: stock.total.into(), to: total.into() });
        let mut body = json!({field: units, "reason": "catalog import"});
        if let Some(sold) = expected_sold {
            body["expected_sold"] = sold.into();
        }
        Ok(Some(body))
    }

    /// Whether the current time is within a product's schedule.
    fn is_within_schedule(&self, product: &Value) -> bool {
        let now = self.now.as_str();
        product["opens_at"].as_str().is_none_or(|time| time <= now)
            && product["closes_at"].as_str().is_none_or(|time| time > now)
    }

    /// Repeats the server's checks that involve several fields; see `gateway/src/price_limits.rs`.
    fn validate(&self, product: &Value) -> Result<(), FieldError> {
        if let (Some(opens), Some(closes)) = (product["opens_at"].as_str(), product["closes_at"].as_str())
            && closes <= opens
        {
            return Err(("closes_at", format!("must be after the opening time, {opens}")));
        }
        let (lane_count, shard_count) =
            (product["lanes"].as_u64().unwrap_or(1), self.cluster.shard_count.get());
        if lane_count > u64::from(shard_count) {
            return Err(("lanes", format!("must be at most {shard_count}, the cluster's number of shards")));
        }
        if lane_count > 1 && (product["waitlist"] == true || !product["max_per_buyer_in_group"].is_null()) {
            let message = "a product with lanes cannot have a waitlist or a group limit; remove one of them";
            return Err(("lanes", message.to_owned()));
        }
        let hold_seconds_max = limits::HOLD_DURATION_MAX.0 / 1_000;
        for field in ["hold_seconds", "offer_seconds"] {
            if product["payment"] != "external" && product[field].as_u64() > Some(hold_seconds_max) {
                return Err((
                    field,
                    format!("must be at most {hold_seconds_max} unless the payment is external"),
                ));
            }
        }
        if product["payment"] != "provider" {
            return Ok(());
        }
        let charge_limits = self.cluster.charge_limits.ok_or_else(|| {
            let message = "the cluster has no payment provider; use --payment external or --payment none";
            ("payment", message.to_owned())
        })?;
        let amount = product["price"]["amount"].as_u64().unwrap_or_default();
        let currency = product["price"]["currency"].as_str().unwrap_or_default();
        let ChargeLimits { min, max, step } = charge_limits(currency).ok_or_else(|| {
            ("currency", "the payment provider does not support it; use --payment external".to_owned())
        })?;
        let format_amount = |amount| money::format_with_currency(amount, currency);
        if !(min..=max).contains(&amount) || !amount.is_multiple_of(step) {
            let [amount, min, max, step] = [amount, min, max, step].map(format_amount);
            let message = format!(
                "the payment provider cannot charge {amount}, only {min} to {max} in steps of {step}; change the price or the payment mode"
            );
            return Err(("price", message));
        }
        let group_limit = product["max_per_buyer_in_group"].as_u64().unwrap_or(u64::MAX);
        let units =
            product["max_per_buyer"].as_u64().unwrap_or(1).min(group_limit).min(limits::QUANTITY_MAX.into());
        if units.saturating_mul(amount) > max {
            let message = format!(
                "must be at most {} because the payment provider charges at most {}",
                max / amount,
                format_amount(max)
            );
            return Err(("max_per_buyer", message));
        }
        Ok(())
    }
}
