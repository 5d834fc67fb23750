//! Errors and warnings whose remedy is a flag on the command line, but a parameter in the API.

use std::borrow::Cow;
use std::fmt;

use serde::{Serialize, Serializer};

/// A cause and its remedy. It displays in the command line's terms.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    cause: Cow<'static, str>,
    /// The remedy, and the text that replaces its `{}`.
    remedy: Option<(&'static Remedy, String)>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Remedy {
    code: &'static str,
    cli: &'static str,
    api: &'static str,
}

impl Message {
    /// Returns a name for the problem that does not change between releases, if an option or a command solves it.
    pub fn code(&self) -> Option<&'static str> {
        self.remedy.as_ref().map(|(remedy, _)| remedy.code)
    }

    pub fn for_api(&self) -> String {
        self.text(|remedy| remedy.api)
    }

    /// Puts what the import does about the problem before its cause.
    pub(crate) fn with_effect(self, effect: &str) -> Message {
        Message { cause: format!("{effect}: {}", self.cause).into(), ..self }
    }

    fn text(&self, wording: fn(&Remedy) -> &'static str) -> String {
        let Some((remedy, subject)) = &self.remedy else { return self.cause.to_string() };
        let separator = if self.cause.is_empty() { "" } else { "; " };
        format!("{}{separator}{}", self.cause, wording(remedy).replace("{}", subject))
    }
}

impl Remedy {
    pub(crate) fn after(&'static self, cause: impl Into<Cow<'static, str>>) -> Message {
        self.about("", cause)
    }

    pub(crate) fn about(&'static self, subject: &str, cause: impl Into<Cow<'static, str>>) -> Message {
        Message { cause: cause.into(), remedy: Some((self, subject.to_owned())) }
    }
}

impl From<String> for Message {
    fn from(text: String) -> Message {
        Message { cause: text.into(), remedy: None }
    }
}

impl From<&'static str> for Message {
    fn from(text: &'static str) -> Message {
        Message { cause: text.into(), remedy: None }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text(|remedy| remedy.cli))
    }
}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

macro_rules! remedies {
    ($($name:ident = $code:literal, $cli:literal, $api:literal;)*) => {
        $(pub(crate) const $name: &Remedy = &Remedy { code: $code, cli: $cli, api: $api };)*
    };
}

remedies! {
    TOO_LARGE = "file_too_large", "split it", "split it, or use `flashsale product import`";
    ENCODING = "wrong_encoding",
        "save the file as CSV (UTF-8) or XLSX, or pass --encoding",
        "save the file as CSV (UTF-8) or XLSX, or set the `encoding` option";
    SHEET = "sheet_needed", "choose one with --sheet", "choose one with the `sheet` option";
    NAME_COLUMNS = "mapping_needed",
        "name other columns with --map \"HEADER=field\"",
        "name other columns with the `map` option";
    MAP_OR_IGNORE = "mapping_needed",
        "read it with --map \"{}=FIELD\", or pass --ignore \"{}\"",
        "read it with the `map` option, or skip it with the `ignore` option";
    MAP_OR_IGNORE_EACH = "mapping_needed",
        "read each with --map \"HEADER=FIELD\", or pass {}",
        "read each with the `map` option, or skip it with the `ignore` option";
    IGNORE = "mapping_needed",
        "change the file, or pass --ignore \"{}\"",
        "change the file, or skip the column with the `ignore` option";
    CHOOSE_PRICE = "mapping_needed",
        "name the column to charge with --map \"HEADER=price\"",
        "name the column to charge with the `map` option";
    PRICE_REMARK = "mapping_needed",
        "remove it from the header, or pass --map \"{}\" if it is no currency",
        "remove it from the header, or name the column with the `map` option if it is no currency";
    PARENT_ROW = "parent_row",
        "to sell it too, pass --ignore \"{}\"",
        "to sell it too, skip the column with the `ignore` option";
    CHOOSE_GROUP = "group_needed",
        "choose the sale with --group, or use a sheet with an id column",
        "choose the sale with the `group` option, or use a sheet with an id column";
    SKU_IDS = "sku_ids_unused", "remove --sku-ids", "turn off the `sku_ids` option";
    LOCATION = "location_needed",
        "pass --location with each one to sell from",
        "set the `location` option to each one to sell from";
    UNSOLD_LOCATION = "location_not_selling",
        "pass --location only with those that sell, or set the row's count to 0",
        "set the `location` option only to those that sell, or set the row's count to 0";
    SPLIT_ARTICLE = "article_split",
        "to sell them together, create them with one value in a group column, or with --group",
        "to sell them together, create them with one value in a group column, or with the `group` option";
    MISSING_COLUMN = "column_missing",
        "add the column, or name it with --map \"HEADER={}\"",
        "add the column, or name it with the `map` option";
    CURRENCY = "currency_missing",
        "pass --currency or add a currency column",
        "set the `currency` option or add a currency column";
    OTHER_CURRENCY = "currency_mismatch",
        "correct --currency, or add a currency column to change it",
        "correct the `currency` option, or add a currency column to change it";
    DECIMAL_SEPARATOR = "ambiguous_number",
        "pass --decimal-separator point or comma",
        "set the `decimal_separator` option to point or comma";
    TIMEZONE = "timezone_needed",
        "add one (Z, +01:00) or pass --timezone, such as Europe/Berlin",
        "add one (Z, +01:00) or set the `timezone` option, such as Europe/Berlin";
    STOCK = "stock_missing", "fill it in or pass --stock", "fill it in or set the `stock` option";
    STOCK_KIND = "mapping_needed",
        "pass --map \"{}=on_hand\" if it does, or else --ignore their column",
        "map it to on_hand if it does, or else skip their column with the `ignore` option";
    COUNT_OR_CATALOG = "count_or_catalog",
        "for a count, pass --only-stock; for a catalog, pass --keep-stock, or else --stock-is total or on-hand to set the stock too",
        "for a count, turn on the `only_stock` option; for a catalog, turn on the `keep_stock` option, or set the `stock_is` option";
    KEEP_STOCK = "count_or_catalog", "remove --keep-stock", "turn off the `keep_stock` option";
    SOLD_UNITS = "sold_units_ambiguous",
        "pass --stock-is total if it includes all, or --stock-is on-hand if it includes none, or add a column expected_sold with those that it leaves out",
        "set the `stock_is` option to total if it includes all, or to on_hand if it includes none, or add a column expected_sold with those that it leaves out";
    BINS = "bins_needed",
        "if the rows are bins or lots, name their column with --map \"HEADER=bin\"; for warehouses, use =location; or else keep one row",
        "if the rows are bins or lots, read their column as bin with the `map` option; for warehouses, as location; or else keep one row";
    COUNT_AHEAD = "count_outdated",
        "set it to the sold units of this product that the count leaves out, at most {}",
        "set it to the sold units of this product that the count leaves out, at most {}";
    LOWER_SHORTFALL = "shortfall_lowered",
        "check that the missing units exist",
        "check that the missing units exist";
    HOLDS_WITH_LANES = "shortfall_with_lanes",
        "run `product pause {} --cancel-holds`, count again, and resume it",
        "pause it, cancel its holds, count again, and resume it";
    ORDERS_WITH_LANES = "shortfall_with_lanes",
        "supply them later, or refund them without a restock",
        "supply them later, or refund them without a restock";
    SHARED_SKU = "sku_in_other_group",
        "if both sell the same units, divide them",
        "if both sell the same units, divide them";
    DOUBTFUL_STOCK = "stock_doubtful", "check the quantity", "check the quantity";
    ONLY_STOCK = "price_changed",
        "if the file is a count, pass --only-stock",
        "if the file is a count, turn on the `only_stock` option";
    NO_PROVIDER = "no_payment_provider",
        "use --payment external or --payment none",
        "set the `payment` option to external or none";
    UNSUPPORTED_CURRENCY = "currency_unsupported", "use --payment external", "set the `payment` option to external";
    OTHER_SKU = "sku_mismatch",
        "if it is the same product, run `product update {} --sku` first",
        "if it is the same product, set the SKU of {} first";
    ID_TAKEN = "id_taken",
        "if it is the same product, run `product update {} --sku` first, otherwise change the SKU or give an id",
        "if it is the same product, set the SKU of {} first, otherwise change the SKU or give an id";
    WOULD_OPEN = "would_open",
        "if that is intended, use `product schedule`",
        "if that is intended, edit the product's schedule";
    STAYS_PAUSED = "stays_paused", "use `product resume`", "resume it to sell it";
    OPENS_NOW = "opens_now",
        "on sale immediately, because neither the file nor --opens-at gives a later time",
        "on sale immediately, because neither the file nor the `opens_at` option gives a later time";
    OPENING_UNUSED = "opens_at_unused",
        "--opens-at applies only to new products; use `product schedule` for existing ones",
        "the `opens_at` option applies only to new products; edit the schedule of existing ones";
    PAYMENT_UNUSED = "payment_unused",
        "--payment applies only to new products; add a payment column to change existing ones",
        "the `payment` option applies only to new products; add a payment column to change existing ones";
}
