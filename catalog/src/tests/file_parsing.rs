//! Tests how product imports parse files: the file formats, the columns of Shopify, WooCommerce and Vendure
//! exports, and the notations of prices and times.

use proptest::prelude::*;

use super::*;
use crate::SizeLimits;

const WOOCOMMERCE_CSV: &str = r#"ID,Type,SKU,Name,Published,Description,In stock?,Stock,Sale price,Date sale price ends,Regular price,Images,Parent
2,variation,cap-red,Cap - Red,1,,1,4,8,2030-06-15,10,,id:1
1,variable,cap,Cap,'-1,One\nTwo,1,,,,,"https://a.example/1.jpg, https://a.example/2.jpg",
3,variation,cap-blue,Cap - Blue,1,,0,,8,2030-06-14,10,,cap
4,variation,cap-pink,Cap - Pink,1,,1,parent,,,10,,cap
5,"simple, virtual",song,Song,1,,1,,,,2,,
6,grouped,set,Set,1,,1,,,,,,
7,external,book,Book,1,,1,,,,5,,
"#;
const VENDURE_CSV: &str = r#"name:en , name:de , slug , description , assets , optionValues , sku , price , stockOnHand
Desk , Tisch , desk , "Oak, oiled" , desk.jpg , "oak|120" , 404.068.14 , 199.00 , 3
     ,       ,      ,              ,          , "oak|160" , 404.068.15 , 249.00 , 2
Lamp , Lampe ,      ,              ,          ,           , 404.290.14 , 19.99  , 7
"#;
const JSON_LINES: &str = r#"{"sku": "a", "name": "A", "price": 1.25, "stock": 1, "metadata": {"size": 42}}

{"sku": "b", "name": "B", "price": {"amount": 1250, "currency": "kwd"}, "stock": "2", "hold_seconds": "5m"}
{"sku": "c",
"#;

#[test]
fn shopify_variants_inherit_from_their_parent_product() {
    let old_header_plan = plan_import(SHOPIFY_CSV);
    let ids = json!([
        "trail-runner.41",
        "trail-runner.42",
        "trail-runner.43",
        "merino-shirt.Gr-n-M-b8966abe",
        "merino-shirt.Black_L",
        "camp-mug",
        "winter-tent"
    ]);
    assert_eq!(planned_values(&old_header_plan, "/id"), ids);
    let expected = json!({
        "sku": "Trail Runner - 43", "name": "Trail Runner - 43", "stock": 10, "payment": "provider",
        "price": {"amount": 13450, "currency": "eur"}, "image_url": "https://shop.example/runner.jpg",
        "description": "Light, fast & limited.\n- 240 g\n- 6 mm drop", "position": 300,
        "opens_at": null, "max_per_buyer_in_group": null,
    });
    assert_eq!(old_header_plan["products"][2]["product"], expected);
    assert_eq!(old_header_plan["products"][4]["sku"], "004217");
    assert_eq!(
        planned_values(&old_header_plan, "/product/draft"),
        json!([null, null, null, null, null, null, true])
    );
    assert_eq!(old_header_plan["ignored_columns"], json!(["Vendor", "Option1 Name", "Option2 Name"]));
    assert_first_invalid_row(&old_header_plan, 10, "Variant Inventory Qty", "negative");

    let header = "URL handle,Title,Description,Vendor,Published on online store,Option1 name,Option1 value,Option2 name,\
        Option2 value,SKU,Inventory tracker,Inventory quantity,Price,Product image URL,Status";
    let current_header_plan =
        plan_import(format!("{header}\n{}", SHOPIFY_CSV.split_once('\n').expect("rows").1));
    assert_eq!(current_header_plan["products"], old_header_plan["products"]);
}

#[test]
fn woocommerce_imports_simple_products_and_variations() {
    let plan = try_plan_import(
        WOOCOMMERCE_CSV,
        ParseOptions { default_stock: Some(9), ..euro_parse_options() },
        &[],
    )
    .expect("a plan");
    assert_eq!(planned_values(&plan, "/id"), json!(["cap.cap-red", "cap.cap-blue", "song"]));
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([800, 1000, 200]));
    assert_eq!(planned_values(&plan, "/product/stock"), json!([4, 0, 9]));
    assert_eq!(planned_values(&plan, "/product/draft"), json!([true, true, null]));
    assert_eq!(planned_values(&plan, "/product/description")[0], "One\nTwo");
    assert_eq!(planned_values(&plan, "/product/image_url")[0], "https://a.example/1.jpg");
    assert_first_invalid_row(&plan, 5, "Stock", "share");
}

#[test]
fn unnamed_vendure_rows_are_variants_of_the_row_above() {
    let plan = plan_import(VENDURE_CSV);
    assert_eq!(planned_values(&plan, "/id"), json!(["desk.oak_120", "desk.oak_160", "Lamp"]));
    assert_eq!(planned_values(&plan, "/product/name")[1], "Desk - oak / 160");
    assert_eq!(planned_values(&plan, "/product/description"), json!(["Oak, oiled", "Oak, oiled", null]));
    assert_eq!(planned_values(&plan, "/product/image_url")[0], Value::Null);
}

#[test]
fn json_lines_accept_both_forms_of_a_price() {
    assert_first_invalid_row(&plan_import(format!("// Winter\n{JSON_LINES}")), 1, "", "invalid JSON");
    let plan = plan_import(JSON_LINES);
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([125, 1250]));
    assert_eq!(planned_values(&plan, "/product/metadata"), json!([{"size": "42"}, null]));
    assert_eq!(planned_values(&plan, "/product/hold_seconds"), json!([null, 300]));
    assert_first_invalid_row(&plan, 4, "", "invalid JSON");
}

#[test]
fn workbook_number_and_date_cells_are_imported_by_type() {
    let text_cells = |texts: &str| {
        texts
            .split(' ')
            .map(|text| format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#))
            .collect::<String>()
    };
    let rows = format!(
        r#"<row r="3">{}</row>
        <row r="4">{}<c><v>19.990000000000002</v></c><c><v>5</v></c><c s="1"><v>47849.416666666664</v></c></row>
        <row r="5">{}<c><f>C4*2</f></c></row><row r="1048576"><c r="XFD1048576" t="inlineStr"><is><t>end</t></is></c></row>"#,
        text_cells("sku name price stock opens_at"),
        text_cells("a A"),
        text_cells("b B"),
    );
    let plan = plan_import(build_workbook(&["", &rows]));
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([1999]));
    assert_eq!(planned_values(&plan, "/product/opens_at"), json!(["2031-01-01T09:00:00.000Z"]));
    assert_first_invalid_row(&plan, 5, "price", "formula");

    let two_sheets = build_workbook(&[&rows, &rows]);
    assert!(matches!(try_plan_import(&two_sheets, euro_parse_options(), &[]), Err(Error::InvalidOption(_))));
    assert_eq!(
        try_plan_import(
            &two_sheets,
            ParseOptions { sheet: Some("S1".to_owned()), ..euro_parse_options() },
            &[]
        )
        .ok(),
        Some(plan)
    );
}

#[test]
fn import_is_unaffected_by_separator_encoding_header_case_and_title_row() {
    let expected = planned_values(&plan_import("sku,name,price,stock\nGröße-M,Mütze,19.99,5"), "/product");
    assert_eq!(expected[0]["sku"], "Größe-M");
    for separator in [";", "\t", "|"] {
        let text = "Prices, winter\r\n\r\n SKU ;Name;Price (EUR);STOCK\r\n;;;\r\nGröße-M;Mütze;19,99 €;5\r\n"
            .replace(';', separator);
        let with_bom = format!("\u{feff}{text}");
        let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), with_bom.as_bytes(), &utf16] {
            let plan = plan_import(bytes);
            assert_eq!(
                (planned_values(&plan, "/product"), planned_values(&plan, "/row")),
                (expected.clone(), json!([5]))
            );
        }
    }
}

#[test]
fn decomposed_accents_give_the_same_product() {
    let file = "sku,name,price,stock\nGröße-M,A,1,1";
    assert_eq!(plan_import(file.replace('ö', "o\u{308}")), plan_import(file));
}

#[test]
fn a_header_can_name_its_time_zone() {
    let plan = plan_import("sku,name,price,stock,Opens at (UTC)\na,A,1,1,2031-01-01 10:00");
    assert_eq!(planned_values(&plan, "/product/opens_at"), json!(["2031-01-01T10:00:00.000Z"]));
}

#[test]
fn a_header_with_an_unknown_zone_is_not_read_in_another() {
    let opens_at = |unit: &str| {
        let plan = plan_import(format!("sku,name,price,stock,Opens at ({unit})\na,A,1,1,2031-01-01 10:00"));
        planned_values(&plan, "/product/opens_at")
    };
    assert_eq!(opens_at("US/Eastern"), json!(["2031-01-01T15:00:00.000Z"]));
    assert_eq!(opens_at("Asia/Calcutta"), json!(["2031-01-01T04:30:00.000Z"]));
    // British Columbia has stayed on its summer time since 2026.
    assert_eq!(opens_at("America/Vancouver"), json!(["2031-01-01T17:00:00.000Z"]));
    assert_eq!(opens_at("YYYY-MM-DD hh:mm"), json!(["2031-01-01T09:00:00.000Z"]));
    for unit in ["Europe/Berln", "PST", "Pacific Time"] {
        assert_eq!(opens_at(unit), json!([]), "{unit}");
    }
}

fn plan_with_price(price: &str, currency: &str) -> Value {
    plan_import(format!("sku;name;Price;stock;currency\na;A;{price};1;{currency}"))
}

#[test]
fn prices_are_exact_or_rejected() {
    for (price, currency, amount) in [
        ("19.99", "eur", 1999),
        ("19,9", "eur", 1990),
        ("€1.299,00", "eur", 129_900),
        ("$1,299.00", "usd", 129_900),
        ("1\u{202f}299,00 EUR", "eur", 129_900),
        ("Fr. 1'299.-", "chf", 129_900),
        ("$.99", "usd", 99),
        ("19.9900", "eur", 1999),
        ("₹1,29,900", "inr", 12_990_000),
        ("500", "jpy", 500),
        ("500", "isk", 50_000),
        ("500", "ugx", 50_000),
        ("500", "mga", 500),
    ] {
        assert_eq!(
            planned_values(&plan_with_price(price, currency), "/product/price/amount"),
            json!([amount]),
            "{price}"
        );
    }
    for (price, cause) in [
        ("1.299", "ambiguous"),
        ("1,299", "ambiguous"),
        ("0.999", "decimals"),
        ("-€5", "negative"),
        ("(5.00)", "negative"),
        ("$5", "does not match"),
        ("5k", "does not match"),
        ("1.2.3", "not a number"),
        ("19 99", "not a number"),
        ("free", "not a number"),
        ("99999999999999999999", "too large"),
        ("#N/A", "formula"),
    ] {
        assert_first_invalid_row(&plan_with_price(price, "eur"), 2, "Price", cause);
    }
    assert_first_invalid_row(&plan_with_price("5", "eru"), 2, "currency", "ISO 4217");
}

#[test]
fn ambiguous_decimal_separator_is_resolved_by_other_rows_or_explicit_option() {
    let file = "sku;name;price;stock\na;A;1.299;1.000\n";
    let explicit_separator_plan =
        try_plan_import(file, ParseOptions { decimal_separator: Some(','), ..euro_parse_options() }, &[])
            .expect("a plan");
    for plan in [explicit_separator_plan, plan_import(format!("{file}b;B;9,50;1"))] {
        assert_eq!(planned_values(&plan, "/product/price/amount")[0], 129_900);
        assert_eq!(planned_values(&plan, "/product/stock")[0], 1000);
    }
    assert_first_invalid_row(&plan_import(format!("{file}b;B;9,50;1\nc;C;9.50;1")), 2, "stock", "ambiguous");
}

#[test]
fn damaged_rows_and_files_are_rejected() {
    let file = |rows: &str| format!("sku,name,price,stock\n{rows}").into_bytes();
    assert_first_invalid_row(&plan_import(file("a,A,19,99,5")), 2, "", "5 cells");
    assert_first_invalid_row(&plan_import(file("a,A,19.99,5\nb,B,1")), 3, "", "cut off");
    assert_first_invalid_row(&plan_import(file("4.00638E+12,A,1,5")), 2, "sku", "rounded");
    for (bytes, expected_message) in [
        (file("a,\"A,1,1\nb,B,1,1\n"), "row 2 has a quote"),
        (file("a,\"A,1,1\nb,\"B\",1,1\n"), "row 2 has a quote"),
        ([file("a,Größe,1,1\n"), vec![0xff]].concat(), "line 3 is not valid UTF-8"),
        (file(""), "no product rows"),
        (file(&"a\n".repeat(SizeLimits::default().row_count_max + 1)), "exceeds a limit"),
        (b"sku,price,Price\na,1,2".to_vec(), "same field"),
        (b"a,b\n1,2".to_vec(), "no header"),
    ] {
        let error =
            try_plan_import(bytes, euro_parse_options(), &[]).expect_err(expected_message).to_string();
        assert!(error.contains(expected_message), "{error}");
    }
}

#[test]
fn lengths_are_checked_before_parsing() {
    let long = "x".repeat(100_000);
    for (bytes, expected_message) in [
        (format!("sku,price ({long})\na,b").into_bytes(), "1000 characters"),
        (format!(r#"{{"sku": "a", "price ({long})": "b"}}"#).into_bytes(), "1000 characters"),
        (format!("sku,price\na,1{}", ",".repeat(1_000_000)).into_bytes(), "1000000 cells"),
        (build_workbook(&[""; 257]), "256 worksheets"),
    ] {
        let error =
            try_plan_import(bytes, euro_parse_options(), &[]).expect_err(expected_message).to_string();
        assert!(error.contains(expected_message) && error.len() < 200, "{error}");
    }
    for column in ["metadata", "payment"] {
        let plan = plan_import(format!("sku,{column}\na,{}", long.repeat(3)));
        assert_first_invalid_row(&plan, 2, column, "too long");
    }
    let plan = plan_import(format!("Handle,Title,Price,Stock,Body (HTML)\na,A,1,1,<img src=data:{long}>Red"));
    assert_eq!(planned_values(&plan, "/product/description")[0], "Red");
}

#[test]
fn html_to_text_drops_scripts_and_styles() {
    assert_eq!(
        crate::values::html::to_plain_text(
            "<style>p{}</style>1 < 2<script>if(a<b){}</script><br>caf&eacute;"
        ),
        "1 < 2\ncafé"
    );
}

#[test]
fn the_size_limit_applies_to_the_sum_of_decompressed_entries() {
    let padding = " ".repeat(50_000);
    let bytes = build_workbook(&[&padding, &padding]);
    let is_too_large = |expanded_bytes_max| {
        let limits = SizeLimits { expanded_bytes_max, ..SizeLimits::default() };
        let options = ParseOptions { limits, ..ParseOptions::default() };
        matches!(try_plan(&bytes, options, &[]), Err(Error::TooLarge(_)))
    };

    assert!(bytes.len() < 5_000);
    assert!(!is_too_large(110_000));
    assert!(is_too_large(90_000));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), cases: 1000, ..ProptestConfig::default() })]

    #[test]
    fn mutated_files_never_panic(sample_file_index in 0..4_usize, edits in prop::collection::vec((any::<usize>(), "[\",;.\n'€<( 0-9-]{0,3}|.", 0..3_usize), 1..8)) {
        let mut bytes = [SHOPIFY_CSV, WOOCOMMERCE_CSV, VENDURE_CSV, JSON_LINES][sample_file_index].as_bytes().to_vec();
        for (offset, text, removed_len) in edits {
            let offset = offset % (bytes.len() - removed_len);
            bytes.splice(offset..offset + removed_len, text.bytes());
        }
        let _ = try_plan_import(bytes, euro_parse_options(), &[]);
    }

    #[test]
    fn displayed_prices_import_exactly(amount in 50..99_999_999_u64, currency in "eur|jpy|isk|mga") {
        let plan = plan_with_price(&crate::money::format_with_currency(amount, &currency), &currency);
        prop_assert_eq!(planned_values(&plan, "/product/price/amount"), json!([amount]));
    }

    #[test]
    fn derived_product_ids_are_valid_and_distinct(prefix in "(x{60})?", keys in prop::collection::hash_set(prop::collection::vec("[aAä._ -]{1,3}", 1..4), 20)) {
        let mut ids = std::collections::HashSet::new();
        for key in keys {
            let variant: Vec<_> = key[1..].iter().map(String::as_str).collect();
            let id = crate::values::product_id::derive_product_id(&format!("{prefix}{}", key[0]), &variant);
            prop_assert!(id.parse::<engine::ProductId>().is_ok() && ids.insert(id));
        }
    }
}

#[test]
fn regular_price_column_alone_does_not_imply_woocommerce_format() {
    assert_eq!(
        planned_values(&plan_import("sku,name,regular price,stock,group\ns,A,1,1,tee"), "/id"),
        json!(["tee.s"])
    );
    assert_eq!(
        planned_values(
            &plan_import("ID,Type,SKU,Name,Regular price,Stock,Group\n7,simple,s,A,1,1,tee"),
            "/id"
        ),
        json!(["s"])
    );
}

#[test]
fn variant_option_equal_to_title_is_not_appended_to_product_name() {
    let file = "Handle,Title,Option1 Value,Variant Price,Variant Inventory Qty\nwrench,Wrench,Wrench,5,1";
    assert_eq!(planned_values(&plan_import(file), "/product/name"), json!(["Wrench"]));
}

#[test]
fn a_json_price_object_needs_whole_minor_units() {
    let plan_with_price = |amount| {
        plan_import(format!(
            r#"{{"sku": "a", "name": "A", "stock": 1, "price": {{"amount": {amount}, "currency": "eur"}}}}"#
        ))
    };
    assert_eq!(planned_values(&plan_with_price("1999.0"), "/product/price/amount"), json!([1999]));
    assert_first_invalid_row(&plan_with_price("19.99"), 1, "price", "whole minor units");
}
