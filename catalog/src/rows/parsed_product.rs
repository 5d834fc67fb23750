//! Parses and validates one product from an imported spreadsheet or shop export. Checks that need the
//! cluster's existing products are in the `plan` module.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_model::Word;
use api_model::request::ProductBody;
use engine::limits;
use serde_json::{Map, Value};

use crate::column_layout::ColumnLayout;
use crate::report::FieldError;
use crate::rows::article_hint::ArticleHint;
use crate::rows::price::{Discount, PriceText};
use crate::rows::record::ProductRecord;
use crate::rows::stock;
use crate::values::cell::CellKind;
use crate::values::field::{
    check_range, format_api_time, parse_bool, parse_payment_mode, parse_sku, validate_as,
};
use crate::values::header::{is_among, normalize_header};
use crate::values::message::Message;
use crate::values::{html, money, number, product_id, text, time};

/// One product as parsed from a file.
#[derive(Clone, Debug)]
pub(crate) struct ParsedProduct {
    pub(crate) row_number: usize,
    /// The id to use if no product has this SKU yet.
    pub(crate) id: String,
    pub(crate) id_is_explicit: bool,
    /// Whether the article's title is only the row's `group` cell.
    pub(crate) is_article_from_group: bool,
    pub(crate) article_hint: ArticleHint,
    pub(crate) sku: Option<String>,
    /// The fields that are sent to the API unchanged.
    pub(crate) api_fields: ProductBody,
    pub(crate) price_text: Option<PriceText>,
    pub(crate) discount: Option<Discount>,
    pub(crate) currency: Option<String>,
    /// Negative if more units were given away than exist.
    pub(crate) stock: Option<i64>,
    /// The sold units that `stock` leaves out.
    pub(crate) expected_sold: Option<u64>,
    pub(crate) has_sold_column: bool,
    pub(crate) publication: Option<Publication>,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) warnings: Vec<Message>,
}

impl ParsedProduct {
    /// Parses the product in `record`. `option_values`, such as size and color, are appended to its name.
    pub(crate) fn read(
        record: &ProductRecord<'_>,
        id: String,
        option_values: &[&str],
    ) -> Result<ParsedProduct, FieldError> {
        let read_limit = |field| read_count(record, field, 1..=u32::MAX.into());

        let mut warnings = Vec::new();
        let mut read_time = |field| {
            let Some(time) = record.time(field)? else { return Ok(None) };
            let text = record.text(field).unwrap_or_default();
            let zone = record.zone(field).ok().flatten();
            warnings.extend(time::zone_warning(text, zone.as_ref()).map(Message::from));
            if field == "closes_at" && record.is_date_only(field) {
                warnings.push(time::LAST_DAY_WARNING.into());
            }
            format_api_time(time).map(Some).map_err(|error| (field, error))
        };
        let opens_at = read_time("opens_at")?;
        let closes_at = read_time("closes_at")?;

        let read_seconds = |field| {
            record.parse(field, |text| {
                let seconds = number::parse(text, 0, record.decimal_separator(field)).or_else(|error| {
                    if text.contains(char::is_alphabetic) {
                        time::parse_seconds(text).map_err(Message::from)
                    } else {
                        Err(error)
                    }
                });
                // This is the highest limit. It applies if the shop collects the payment itself (payment mode
                // `external`). The `plan` module applies a lower limit to all other products.
                check_range(seconds?, 1..=limits::EXTERNAL_HOLD_DURATION_MAX.0 / 1_000)
            })
        };

        let name = record.parse("name", |name| {
            validate_as::<engine::ProductName>(&full_name(record, name, option_values))
        })?;

        if record.text("price").is_some_and(|price| price.starts_with('{')) {
            let message = r#"must be a number, or an object with whole minor units like {"amount": 1999, "currency": "eur"}"#;
            return Err(("price", message.into()));
        }
        record.columns.check_location_prices(record.row)?;

        let sku = record.parse("sku", parse_sku)?;
        if record.cell_kind("sku") == Some(CellKind::Number) {
            warnings.push("the SKU is stored as a number, so it has no leading zeros; store it as text if it needs them".into());
        }
        let (id, article) = place_in_group(record, id)?;
        let description = read_description(record, &mut warnings)?;
        let image_url = read_image_url(record, &mut warnings)?;

        // The first invalid cell is the one that is reported, so the order matters.
        let api_fields = ProductBody {
            article: or_cleared(record, "article", article.clone()),
            position: or_cleared(record, "position", read_count(record, "position", 0..=u32::MAX.into())?),
            requires_code: record.parse("requires_code", parse_bool)?.map(Some),
            sku: sku.clone().map(Some),
            name,
            description: or_cleared(record, "description", description),
            image_url: or_cleared(record, "image_url", image_url),
            payment: record.parse("payment", parse_payment_mode)?.map(Word::new),
            opens_at: or_cleared(record, "opens_at", opens_at),
            closes_at: or_cleared(record, "closes_at", closes_at),
            hold_seconds: read_seconds("hold_seconds")?,
            max_per_buyer: or_cleared(record, "max_per_buyer", read_limit("max_per_buyer")?),
            max_per_buyer_in_group: or_cleared(
                record,
                "max_per_buyer_in_group",
                read_limit("max_per_buyer_in_group")?,
            ),
            buyer_can_edit: record.parse("buyer_can_edit", parse_bool)?.map(Some),
            require_charges: record.parse("require_charges", parse_bool)?.map(Some),
            waitlist: record.parse("waitlist", parse_bool)?.map(Some),
            offer_seconds: or_cleared(record, "offer_seconds", read_seconds("offer_seconds")?),
            lanes: read_count(record, "lanes", 1..=limits::LANES_MAX.into())?,
            ..ProductBody::default()
        };

        Ok(ParsedProduct {
            row_number: record.row.number,
            id,
            id_is_explicit: record.text("id").is_some(),
            is_article_from_group: article.is_some()
                && article.as_deref() == record.text("group")
                && record.text("article").is_none(),
            article_hint: ArticleHint::read(record),
            sku,
            api_fields,
            price_text: PriceText::read(record, "price"),
            discount: Discount::read(record)?,
            currency: record.parse("currency", money::parse_currency)?,
            stock: stock::read(record, &mut warnings)?,
            expected_sold: stock::read_expected_sold(record)?,
            has_sold_column: record.columns.headers.contains_key("expected_sold"),
            publication: read_publication(record)?
                .max(read_publication(&record.parent_record())?)
                .max(record.columns.is_disabled_at_locations(record.row).then_some(Publication::Draft)),
            metadata: read_metadata(record)?,
            warnings,
        })
    }
}

/// Returns the product's name, made of its `name` cell and its options.
pub(crate) fn full_name(record: &ProductRecord<'_>, name: &str, option_values: &[&str]) -> String {
    let variant = option_values.join(" / ");
    let name = if let Some(name) = from_option_list(record, name) {
        name
    } else if variant.is_empty() || variant == name {
        name.to_owned()
    } else {
        format!("{name} - {variant}")
    };
    text::to_single_line(&name)
}

/// Replaces BigCommerce's `[S]Color=Red,[RB]Size=M`, which is the same for every article.
fn from_option_list(record: &ProductRecord<'_>, name: &str) -> Option<String> {
    let article = record.columns.text(record.named_parent?, "name")?;
    let values = name.strip_prefix('[')?.split(",[").map(|pair| pair.split_once('=')?.1.split(":#").next());
    Some(format!("{article} - {}", values.collect::<Option<Vec<_>>>()?.join(" / ")))
}

pub(crate) const EXTENDED: &str = "several variants have this name, so their options or SKUs are added to it";
const CONVERTED: &str = "the description is converted from HTML to plain text";

/// Returns the product's id and article. If the import names a group, the article replaces the file's own group.
fn place_in_group(record: &ProductRecord<'_>, id: String) -> Result<(String, Option<String>), FieldError> {
    let validate = |title: &str| validate_as::<engine::ProductName>(&text::to_single_line(title));
    let article = record.parse("article", validate)?;
    let Some(group) = record.options.group.as_deref() else { return Ok((id, article)) };
    if record.text("id").is_some() {
        let error =
            format!("the id {id:?} is not in the group {group}; remove it, or start it with \"{group}.\"");
        return if product_id::group_of(&id) == group {
            Ok((id, article))
        } else {
            Err(("id", error.into()))
        };
    }
    let parent_name = record.article_row().and_then(|_| record.parent_record().text("name"));
    let title = parent_name.or(record.text("group")).filter(|_| article.is_none());
    let title = title.map(validate).transpose().map_err(|error| ("name", error.into()))?;
    Ok((product_id::move_to_group(&id, group), article.or(title)))
}

fn read_count<T: TryFrom<u64>>(
    record: &ProductRecord<'_>,
    field: &'static str,
    range: RangeInclusive<u64>,
) -> Result<Option<T>, FieldError> {
    let count = record
        .parse(field, |text| check_range(number::parse(text, 0, record.decimal_separator(field))?, range))?;
    Ok(count.map(|count| T::try_from(count).ok().expect("the range fits the type")))
}

/// Returns the change to a field that a JSON `null` clears, while an empty cell keeps it.
fn or_cleared<T>(record: &ProductRecord<'_>, field: &str, value: Option<T>) -> Option<Option<T>> {
    (value.is_some() || record.cell_kind(field) == Some(CellKind::Null)).then_some(value)
}

/// From the least to the most strict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Publication {
    Published,
    Paused,
    Draft,
}

/// Returns the strictest of the columns for publication, or `None` if all are empty.
fn read_publication(record: &ProductRecord<'_>) -> Result<Option<Publication>, FieldError> {
    let is_unpublished = |text: &str| match text.to_lowercase().trim_end_matches(".0") {
        "active" | "published" | "publish" | "enabled" | "open" | "scheduled" | "sold_out" | "closed" => {
            Ok(false)
        }
        "draft" | "archived" | "unlisted" | "unpublished" | "inactive" | "disabled" | "private"
        | "pending" | "paused" | "frozen" => Ok(true),
        "-1" | "2" if matches!(record.layout, ColumnLayout::WooCommerce | ColumnLayout::Magento) => Ok(true),
        _ => parse_bool(text)
            .map(|published| !published)
            .map_err(|error| format!("{error}, or active or draft")),
    };
    let is_hidden = |text: &str| match normalize_header(text).as_str() {
        // Magento sells such a product only as a variant of another.
        "notvisibleindividually" => Ok(record.parent_row.is_none()),
        "1" if record.layout == ColumnLayout::Magento => Ok(record.parent_row.is_none()),
        "2" | "3" | "4" if record.layout == ColumnLayout::Magento => Ok(false),
        word if is_among(word, "visible public both catalog search catalogsearch") => Ok(false),
        // WooCommerce only leaves a hidden product out of its lists.
        "hidden" if record.layout == ColumnLayout::WooCommerce => Ok(false),
        word if is_among(word, "hidden invisible none unavailable") => Ok(true),
        _ => is_unpublished(text),
    };

    let mut publication = None;
    for (field, is_off) in [
        ("published", record.parse("published", is_unpublished)),
        ("visibility", record.parse("visibility", is_hidden)),
        ("status", record.parse("status", is_unpublished)),
        ("paused", record.parse("paused", parse_bool)),
    ] {
        // Only the API's own words leave a product public. A header such as `Hidden` is read as `paused` too.
        let word = if field == "paused" {
            record.columns.headers.get(field).map(|cell| &*cell.text)
        } else {
            record.text(field)
        };
        let is_pause = word.is_some_and(|word| is_among(&normalize_header(word), "paused frozen"));
        let off = if is_pause { Publication::Paused } else { Publication::Draft };
        publication =
            publication.max(is_off?.map(|is_off| if is_off { off } else { Publication::Published }));
    }
    Ok(publication)
}

fn read_description(
    record: &ProductRecord<'_>,
    warnings: &mut Vec<Message>,
) -> Result<Option<String>, FieldError> {
    let Some(source) = record.text("description").or(record.text("summary")) else { return Ok(None) };
    let text = match record.layout {
        // JSON can be the API's own output, whose text must come back unchanged.
        ColumnLayout::Plain if record.is_json || !html::has_blocks(source) => source.to_owned(),
        ColumnLayout::Plain => {
            warnings.push(CONVERTED.into());
            html::to_plain_text(source)
        }
        // WooCommerce writes a line break as a backslash and an `n`.
        ColumnLayout::WooCommerce => html::to_plain_text(&source.replace("\\n", "\n")),
        ColumnLayout::Shopify | ColumnLayout::Vendure | ColumnLayout::Magento => html::to_plain_text(source),
    };
    (!text.is_empty())
        .then(|| validate_as::<engine::LongText>(&text))
        .transpose()
        .map_err(|error| ("description", error.into()))
}

fn read_image_url(
    record: &ProductRecord<'_>,
    warnings: &mut Vec<Message>,
) -> Result<Option<String>, FieldError> {
    let Some(urls) = record.text("variant_image").or(record.text("image_url")) else { return Ok(None) };

    // Wix's export is a plain sheet apart from this header, under which it lists the names of its own files.
    let header = record.columns.headers.get("image_url");
    let is_wix = header.is_some_and(|header| header.text.trim() == "productImageUrl");

    // Take the first URL of a list. A bare comma is not a separator, because it can be part of a URL.
    let separators = ["|", ", ", ",http"].into_iter().chain(is_wix.then_some(";http"));
    let end = separators.filter_map(|separator| urls.find(separator)).min();
    match parse_image_url(urls[..end.unwrap_or(urls.len())].trim()) {
        Ok(url) => Ok(Some(url)),
        Err(error) if record.layout == ColumnLayout::Plain && !is_wix => Err(("image_url", error.into())),
        // A shop's export may name image files on the shop's own disk, so this is only a warning.
        Err(_) => {
            warnings.push("the image is not imported because it is not an http(s) URL".into());
            Ok(None)
        }
    }
}

/// Applies the server's URL checks: http(s), a host, a valid port and no credentials.
fn parse_image_url(text: &str) -> Result<String, String> {
    let uri = text.replace(|c: char| !c.is_ascii_graphic(), "_").parse::<http::Uri>().unwrap_or_default();
    let is_plain_host = uri.authority().is_some_and(|authority| {
        let full = authority.as_str();
        let host = authority.host();
        !host.is_empty() && !full.contains('@') && (full == host || authority.port().is_some())
    });
    if is_plain_host && matches!(uri.scheme_str(), Some("http" | "https")) {
        validate_as::<engine::ImageUrl>(text)
    } else {
        Err(format!("must be {}", engine::ImageUrl::EXPECTED))
    }
}

fn read_metadata(record: &ProductRecord<'_>) -> Result<BTreeMap<String, String>, FieldError> {
    let object = record.parse("metadata", |text| {
        serde_json::from_str::<Map<String, Value>>(text)
            .map_err(|_| "must be a JSON object; or use one metadata.KEY column per key")
    })?;
    let entries = object.into_iter().flatten().map(|(key, value)| match value {
        Value::String(text) => (key, text),
        Value::Null => (key, String::new()),
        other => (key, other.to_string()),
    });
    let columns = record.metadata().map(|(key, value)| (text::abbreviate(key), value.to_owned()));
    let metadata: BTreeMap<_, _> = entries.chain(columns).filter(|(_, value)| !value.is_empty()).collect();
    // Planning checks the merged metadata. Checking here too keeps oversized maps from piling up until then.
    engine::Metadata::new(metadata.clone())
        .map_err(|error| ("metadata", format!("is invalid: {error}").into()))?;
    Ok(metadata)
}
