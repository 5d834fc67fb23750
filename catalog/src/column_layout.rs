//! The column headers of product files, and the layouts that they identify.

use std::collections::HashSet;

use serde::Serialize;

use crate::options::ParseOptions;
use crate::values::cell::Row;
use crate::values::header::{is_among, metadata_key, names_header, normalize_header, split_suffix};

/// The conventions by which a file identifies products and links variants to their article.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ColumnLayout {
    /// One product per row. Also the layout of every shop that has none of its own.
    #[default]
    Plain,
    /// Shopify's product or inventory CSV, with its old or current headers.
    Shopify,
    /// The CSV of WooCommerce's built-in exporter.
    WooCommerce,
    /// Vendure's product CSV.
    Vendure,
    /// The product export of Magento 2.
    Magento,
}

impl ColumnLayout {
    /// Iterates over the layout's fields, each with the headers accepted for it.
    pub(crate) fn header_aliases(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let layout_aliases = match self {
            ColumnLayout::Plain => PLAIN_ALIASES,
            ColumnLayout::Shopify => SHOPIFY_ALIASES,
            ColumnLayout::WooCommerce => WOOCOMMERCE_ALIASES,
            ColumnLayout::Vendure => VENDURE_ALIASES,
            ColumnLayout::Magento => MAGENTO_ALIASES,
        };
        SHARED_ALIASES.iter().chain(layout_aliases).copied()
    }
}

/// Pairs of a field and its normalized headers, separated by spaces. If a file has several of a field's headers,
/// the one listed first is used.
type HeaderAliases = &'static [(&'static str, &'static str)];

const SKU: &str = "variantsku sku productsku itemnumber articlenumber ugs artikelnummer productcodesku";
const REGULAR_PRICE: &str = "regularprice tarifregulier regularerpreis precionormal";
const TYPE: &str = "type typ tipo";
const PARENT: &str = "parent ubergeordnetesprodukt superior";

/// Aliases that are valid in every layout, so that a merchant can add columns such as `opens_at` to a file
/// exported from another platform.
const SHARED_ALIASES: HeaderAliases = &[
    ("sku", SKU),
    ("name", "name title productname itemname nom nombre"),
    (
        "price",
        "variantprice regularprice price unitprice tarifregulier regularerpreis precionormal prix preis precio",
    ),
    (
        "sale_price",
        "saleprice specialprice onlinesaleprice discountprice discountedprice promoprice offerprice tarifpromo \
         prixpromo angebotspreis sonderpreis preciorebajado",
    ),
    (
        "sale_starts",
        "datesalepricestarts specialpricefromdate specialfromdate salestarts salestartdate salepricestartdate datededebutdepromo \
         datumandemangebotspreisbeginnt diaenqueempiezaelpreciorebajado",
    ),
    (
        "sale_ends",
        "datesalepriceends specialpricetodate specialtodate saleends saleenddate salepriceenddate datedefindepromo \
         datumandemangebotspreisendet diaenqueterminaelpreciorebajado",
    ),
    ("on_sale", "onsale"),
    // Stock that can be sold.
    (
        "stock",
        "available stock variantinventoryqty inventoryquantity quantity qty inventory stockquantity quantityavailable \
         currentstocklevel currentstock currentquantity bestand lagerbestand lager quantite inventario",
    ),
    // Stock that includes the next two.
    ("on_hand", "stockonhand onhand onhandcurrent quantityonhand"),
    ("committed", "committed reserved allocated stockallocated"),
    ("unavailable", "unavailable"),
    ("on_hand_new", "onhandnew"),
    ("in_stock", "instock isinstock stockstatus availability enstock vorratig eninventario existencias"),
    ("location", "location locationname sourcecode"),
    (
        "bin",
        "bin binlocation binnumber binno bincode binname binid storagebin shelflocation lagerplatz lagerfach",
    ),
    ("description", "bodyhtml description productdescription beschreibung descripcion"),
    (
        "image_url",
        "imageurl imagesrc productimageurl images image assets baseimage imagelink bilder imagenes",
    ),
    (
        "published",
        "published publishedononlinestore enabled active productonline allowpurchases sellable publie veroffentlicht publicado",
    ),
    ("visibility", "visible isvisible productvisible visibility squareonlineitemvisibility"),
    ("status", "status"),
    ("paused", "paused archived hidden disabled inactive draft"),
    ("currency", "currency currencycode"),
    ("payment", "payment"),
    ("opens_at", "opensat"),
    ("closes_at", "closesat"),
    ("hold_seconds", "holdseconds"),
    ("max_per_buyer", "maxperbuyer"),
    ("max_per_buyer_in_group", "maxperbuyeringroup"),
    ("buyer_can_edit", "buyercanedit"),
    ("require_charges", "requirecharges"),
    ("waitlist", "waitlist"),
    ("requires_code", "requirescode"),
    ("article", "articletitle"),
    ("position", "pageposition"),
    ("offer_seconds", "offerseconds"),
    ("lanes", "lanes"),
    ("expected_sold", "expectedsold"),
    ("metadata", "metadata"),
];
const PLAIN_ALIASES: HeaderAliases = &[
    ("id", "id"),
    ("group", "group"),
    ("option1", "option1value optionvalue1 variationname"),
    ("option2", "option2value optionvalue2"),
    ("option3", "option3value optionvalue3"),
];
const SHOPIFY_ALIASES: HeaderAliases = &[
    ("group", "handle urlhandle"),
    ("option1", "option1value"),
    ("option2", "option2value"),
    ("option3", "option3value"),
    ("variant_image", "variantimage variantimageurl"),
    ("tracker", "variantinventorytracker inventorytracker"),
];
const WOOCOMMERCE_ALIASES: HeaderAliases = &[
    ("post_id", "id"),
    ("type", TYPE),
    ("group", PARENT),
    ("summary", "shortdescription descriptioncourte kurzbeschreibung descripcioncorta"),
];
const VENDURE_ALIASES: HeaderAliases =
    &[("group", "slug"), ("options", "optionvalues"), ("variant_image", "variantassets")];
const MAGENTO_ALIASES: HeaderAliases = &[
    ("id", "id"),
    ("group", "group"),
    ("type", "producttype"),
    ("variants", "configurablevariations"),
    ("store_view", "storeviewcode"),
    ("summary", "shortdescription"),
];

/// The fields that make up a discount.
pub(crate) const SALE_FIELDS: [&str; 4] = ["sale_price", "sale_starts", "sale_ends", "on_sale"];

/// The fields that decide which product a row counts, and how many units it has.
pub(crate) const COUNT_FIELDS: [&str; 22] = [
    "sku",
    "id",
    "post_id",
    "group",
    "parent",
    "type",
    "variants",
    "store_view",
    "options",
    "option1",
    "option2",
    "option3",
    "location",
    "bin",
    "stock",
    "on_hand",
    "on_hand_new",
    "committed",
    "unavailable",
    "in_stock",
    "tracker",
    "expected_sold",
];

/// WooCommerce's numbered attribute columns, without their number.
pub(crate) const ATTRIBUTE_NAMES: &str = "attributename nomdelattribut attributname nombredelatributo";
pub(crate) const ATTRIBUTE_VALUES: &str =
    "attributevalues valeursdelattribut attributwerte valoresdelatributo";

const PRICE_CHANGES: &str = "discount discountvalue discountamount discountpercent discountpercentage \
    reductionprice reductionpercent salepriceeffectivedate surcharge impactonprice rabatt remise descuento";
/// Headers that have no field, although their values change what a shop sells, and what they do.
pub(crate) const UNSUPPORTED_HEADERS: HeaderAliases = &[
    ("changes the price", PRICE_CHANGES),
    (
        "describes variants",
        "parentsku itemgroupid productoptionname1 combinations variation1values optionset customoptions \
         optionvalue4 option4value",
    ),
];
/// The headers, without their numbers, of columns that describe a variant.
pub(crate) const OPTION_HEADERS: &str = "size color colour material style length variant variantname varianttitle \
    variation variationname option options optionvalue attributevalue attributevalues productoptiondescription \
    variantoptiononevalue variantoptiontwovalue variantoptionthreevalue große grosse farbe taille couleur talla";
/// Headers that say what a row is, and the values that make it something other than a whole product.
pub(crate) const ROW_TYPES: &str = "type itemtype item fieldtype producttype";
pub(crate) const VARIANT_ROW_TYPES: &str = "sku variant variation variable configurable";
/// The suffixes, as in `Stock (units)`, with which a column still counts the units for sale.
pub(crate) const STOCK_UNITS: &str = "unit units pcs pc piece pieces item items ea each pair pairs stk stuck qty \
    quantity number count int integer total available current noteditable required optional";

/// The basic headers, which a merchant's own column or a title row is unlikely to have by chance.
const BASIC_KEY_HEADERS: &str = "variantsku sku productsku itemnumber articlenumber id";
const BASIC_STOCK_HEADERS: &str =
    "stock variantinventoryqty inventoryquantity stockonhand quantity qty inventory onhand";
const OTHER_BASIC_HEADERS: &str = "name title productname variantprice regularprice price unitprice bodyhtml description \
    imageurl imagesrc productimageurl images image assets published publishedononlinestore enabled active status paused \
    currency currencycode payment opensat closesat holdseconds maxperbuyer maxperbuyeringroup buyercanedit \
    requirecharges waitlist offerseconds lanes expectedsold metadata group";

pub(crate) fn is_basic_header(header: &str) -> bool {
    let names = [header, split_suffix(header).0].map(normalize_header);
    let lists = [BASIC_KEY_HEADERS, BASIC_STOCK_HEADERS, OTHER_BASIC_HEADERS];
    names.iter().any(|name| lists.iter().any(|list| is_among(name, list)))
}

/// Returns whether `row` has a basic header that identifies products, and another. Such a row is more likely the
/// header than one such as `ID, Location`.
pub(crate) fn is_basic_header_row(row: &Row) -> bool {
    let headers = || row.cells.iter().map(|cell| &*cell.text);
    headers().any(|header| is_among(&normalize_header(split_suffix(header).0), BASIC_KEY_HEADERS))
        && headers().filter(|header| is_basic_header(header) || metadata_key(header).is_some()).count() > 1
}

/// Returns the layout if `row` is the header row of a supported one.
pub(crate) fn detect_layout(row: &Row, options: &ParseOptions) -> Option<ColumnLayout> {
    let header_names: HashSet<_> =
        row.cells.iter().map(|cell| normalize_header(split_suffix(&cell.text).0)).collect();
    let has_any = |aliases: &str| aliases.split(' ').any(|name| header_names.contains(name));
    let mapped_fields = options.mapped_columns.iter().filter_map(|(name, field)| {
        row.cells.iter().any(|cell| names_header(name, &cell.text)).then_some(field.as_str())
    });
    let known_fields = ColumnLayout::Plain.header_aliases().filter(|(_, aliases)| has_any(aliases));
    let fields: HashSet<_> = mapped_fields.chain(known_fields.map(|(field, _)| field)).collect();
    let has_key = fields.contains("sku") || fields.contains("id");

    if has_any("handle urlhandle") && has_any("title variantsku variantprice option1value") {
        Some(ColumnLayout::Shopify)
    } else if has_any(REGULAR_PRICE)
        && has_key
        && (has_any(TYPE) || has_any(PARENT) || !fields.contains("group"))
    {
        Some(ColumnLayout::WooCommerce)
    } else if has_any("optionvalues") && has_any("sku") {
        Some(ColumnLayout::Vendure)
    } else if has_any("productonline storeviewcode attributesetcode configurablevariations") && has_any("sku")
    {
        Some(ColumnLayout::Magento)
    } else {
        let has_other_field =
            fields.len() > 1 || row.cells.iter().any(|cell| metadata_key(&cell.text).is_some());
        (has_key && has_other_field).then_some(ColumnLayout::Plain)
    }
}

/// Returns the field that `header` would have in a plain sheet.
pub(crate) fn plain_field(header: &str) -> Option<&'static str> {
    let name = normalize_header(split_suffix(header).0);
    ColumnLayout::Plain.header_aliases().find(|(_, aliases)| is_among(&name, aliases)).map(|(field, _)| field)
}
