//! The headers of columns that cannot change what is sold, although they have numbers, dates or yes and no.
//!
//! A header that is missing here only stops an import until it is ignored. One that is wrongly here could oversell.

use crate::column_layout::{ColumnLayout, OPTION_HEADERS};
use crate::columns::column_map::Candidate;
use crate::values::header::{is_among, normalize_header, split_suffix};
use crate::values::money;

/// These can stand before any of the headers below.
const SUBJECTS: &str = "variant product item article package shipping net gross";

/// Normalized headers without their digits.
const HEADERS: [&str; 7] = [
    // Identifiers, measures, list prices and bookkeeping in any sheet
    "id sku code no nr itemnumber articlenumber artnr artikelnummer ean eancode upc upccode upcean mpn asin plu token \
    row line pos position index sortorder category categoryid categoryids categories brand brandid vendor supplier \
    supplierid suppliercode manufacturer season year collection tags hscode grams kg depth volume poids peso \
    longueur largeur hauteur longitud anchura altura alto ancho profundidad lange breite hohe tiefe codigodebarras \
    rrp uvp ek einkaufspreis purchaseprice supplyprice vat mwst note notes comment comments created createdat \
    updated updatedat modified lastmodified lastupdated datecreated dateadded datemodified countdate lastcounted \
    aisle name title description revision",
    // Shopify
    "type requiresshipping chargetax giftcard incoming continuesellingwhenoutofstock inventorypolicy coo \
    unitpricetotalmeasure unitpricebasemeasure",
    // WooCommerce
    "isfeatured visibilityincatalog backordersallowed soldindividually allowcustomerreviews groupedproducts upsells \
    crosssells class",
    // WooCommerce in German, French and Spanish
    "isthervorgehoben sichtbarkeitimkatalog geringelagermenge geringerlagerbestand mengefurgeringenbestand \
    lieferruckstandeerlaubt ruckstandeerlaubt nureinzelnverkaufen kundenbewertungenerlauben kundenrezensionenerlauben \
    ablauftagedesdownloads misenavant visibilitedanslecatalogue montantdestockfaible \
    autoriserlescommandesdeproduitsenrupture vendreindividuellement autoriserlesavisclients limitedetelechargement \
    joursdexpirationdutelechargement estadestacado visibilidadenelcatalogo cantidaddebajoinventario \
    permitirreservasdeproductosagotados vendidoindividualmente permitirvaloracionesdeclientes limitededescargas \
    diasdecaducidaddeladescarga posicion",
    // Magento
    "newfromdate newtodate mapprice mapenabled giftmessageavailable outofstockqty isqtydecimal allowbackorders \
    mincartqty maxcartqty notifyonstockbelow managestock qtyincrements enableqtyincrements isdecimaldivided websiteid \
    deferredstockupdate hidefromproductpage relatedposition crosssellposition upsellposition",
    // Vendure, BigCommerce and Wix
    "trackinventory fixedshippingcost freeshipping showproductcondition minimumpurchasequantity handleid ribbon",
    // Square, Loyverse and Lightspeed
    "stockable containsalcohol skipdetailscreeninpos defaultunitcost defaultvendorcode pickupenabled deliveryenabled \
    selfserveorderingenabled soldbyweight trackstock useproduction purchasecost loyaltyvalue",
];

/// The starts of such headers. A unit, a location or the name of a custom field follows.
const STARTS: &str = "weight gewicht length width height barcode gtin isbn cost compareat msrp tax image seo \
    option meta attribut atributo download useconfig customdesign customtext bundle lowstock optimalstock reorder \
    restocklevel stockalert modifier googleshopping";

/// Parts of the headers of prices.
const PRICE_PARTS: &str = "price preis prix precio prezzo preco prijs cost discount rabatt margin";
const PRICE_WORDS: &str = "value wert lagerwert valeur valor vk pvp";

pub(super) fn is_harmless(Candidate { cell, names }: &Candidate<'_>, layout: ColumnLayout) -> bool {
    let is_custom_field = match layout {
        // `Price / Germany` and `Included / Germany` are about Shopify's markets.
        ColumnLayout::Shopify => cell.text.contains(".metafields.") || cell.text.contains(" / "),
        ColumnLayout::Vendure => cell.text.starts_with("product:") || cell.text.starts_with("variant:"),
        _ => false,
    };
    // pandas and spreadsheets number the rows in a first column.
    let is_row_number = cell.column == 0 && matches!(&*names[0], "" | "unnamed0" | "unnamedcolumn1");

    let name = names[1].replace(|c: char| c.is_ascii_digit(), "");
    let without_subject = SUBJECTS.split(' ').filter_map(|subject| name.strip_prefix(subject));
    let is_listed = without_subject.chain([&*name]).any(|name| {
        HEADERS.iter().chain([&OPTION_HEADERS]).any(|list| is_among(name, list))
            || STARTS.split(' ').any(|start| name.starts_with(start))
    });
    is_custom_field || is_row_number || is_listed
}

pub(super) fn names_price(Candidate { cell, names }: &Candidate<'_>) -> bool {
    let mut words = cell.text.split(|c: char| !c.is_alphabetic());
    PRICE_PARTS.split(' ').any(|part| names[0].contains(part))
        || words.any(|word| is_among(&normalize_header(word), PRICE_WORDS))
        || money::currency_for_code_or_symbol(split_suffix(&cell.text).1).is_some()
}
