//! Tests that an unread column stops an import unless it is harmless.

use super::counts::{assert_on_hand, count, try_count};
use super::recounts::product;
use super::shop_columns::{assert_stops, created, with_columns};
use super::*;

fn sheet(headers: &str, cells: &str) -> String {
    format!("sku;name;price;Quantity;{headers}\na;A;50;10;{cells}")
}

#[test]
fn unread_numbers_dates_and_flags_stop_a_plain_sheet_and_an_export() {
    let numbers = ["4", "0", "-1", "4,5", "1 000", "'4", "€40", "40,00 zł", "kr 40", "10%", "4 Stk", "4pcs"];
    let others = ["2030-11-27", "27.11.2030 10:00", "27 Nov 2030", "NO", "Sí", "não", "x", "✓", "inactive"];
    for cell in numbers.into_iter().chain(others) {
        for file in [sheet("Mennyiség", cell), sheet("Handle;Mennyiség", &format!("a;{cell}"))] {
            assert_stops(
                &file,
                euro_parse_options(),
                r#"--map "Mennyiség=FIELD", or pass --ignore "Mennyiség""#,
            );
            assert_eq!(created(&file, with_columns(&[], &["Mennyiség"]), "/stock"), json!([10]));
        }
    }
}

#[test]
fn one_message_names_every_column_and_its_flag() {
    let file =
        sheet("Counted Quantity;Mostrar en tienda;Precio promocional;Discount;Weight;", "4;NO;40;5%;2;7");
    let Err(Error::Columns(message, columns)) = try_plan_import(&file, euro_parse_options(), &[]) else {
        panic!("the columns are doubtful")
    };
    let headers =
        ["Counted Quantity", "Mostrar en tienda", "Precio promocional", "Discount", "unnamed column 10"];
    let flags = headers.map(|header| format!("--ignore \"{header}\"")).join(" ");
    assert!(message.to_string().ends_with(&flags), "{message}");
    assert_eq!(Vec::from_iter(columns.iter().filter(|it| it.undecided).map(|it| &*it.header)), headers);

    let mappings = ["Counted Quantity=stock", "Mostrar en tienda=published", "Precio promocional=sale_price"];
    let product = &created(&file, with_columns(&mappings, &headers[3..]), "")[0];
    assert_eq!(
        json!([product["stock"], product["draft"], product["price"]["amount"]]),
        json!([4, true, 4000])
    );
}

#[test]
fn flag_for_a_header_is_safe_in_a_shell() {
    let file = sheet("$(Zahl) `x`!", "4");
    assert_stops(&file, euro_parse_options(), r#"--ignore " (Zahl)  x  ""#);
    assert_eq!(created(&file, with_columns(&[], &[" (Zahl)  x  "]), "/stock"), json!([10]));
}

#[test]
fn a_few_words_do_not_hide_a_column_of_numbers() {
    let file = |cells: [&str; 3]| {
        format!("sku,name,price,stock,X\na,A,5,1,{}\nb,B,5,1,{}\nc,C,5,1,{}", cells[0], cells[1], cells[2])
    };
    for cells in [["4", "-", "n/a"], ["", "", "4"], ["4", "ask Jo", "7"]] {
        assert_stops(&file(cells), euro_parse_options(), "--ignore");
    }
    for cells in [["red", "501", "blue"], ["A1", "2XL", "Shelf 3"], ["100% cotton", "", "-"]] {
        assert_eq!(created(&file(cells), euro_parse_options(), "/stock"), json!([1, 1, 1]));
    }
}

#[test]
fn harmless_columns_and_those_of_supported_shops_are_passed_over() {
    for headers in [
        "Weight (kg);weight_g;Gewicht;EAN;Barcode;Size;Cost per item;Created at;Item number",
        "Variant Grams;Variant Requires Shipping;Variant Taxable;Variant Compare At Price;Gift Card;Image Position",
        "Is featured?;Low stock amount;Backorders allowed?;Sold individually?;Position;Meta: _x;Attribute 1 global",
        "Ist hervorgehoben?;Lieferrückstände erlaubt?;Länge (cm);Mis en avant ?;¿Vendido individualmente?",
        "out_of_stock_qty;use_config_min_qty;max_cart_qty;manage_stock;website_id;msrp_price;trackInventory",
        "Stockable;Tax - VAT (20%);Stock Alert Count Depot;Low stock [Depot];Sold by weight;restock_level_Depot",
    ] {
        let file = sheet(headers, &Vec::from_iter(headers.split(';').map(|_| "1")).join(";"));
        assert_eq!(created(&file, euro_parse_options(), "/stock"), json!([10]));
    }
    assert_eq!(created(",sku,name,price,stock\n0,a,A,5,10", euro_parse_options(), "/stock"), json!([10]));
}

#[test]
fn second_column_of_a_field_stops_a_plain_sheet_unless_it_agrees() {
    for (header, other, same) in
        [("Unit price", "40", "50"), ("Stock", "3", "10"), ("Qty (Berlin)", "3", "10")]
    {
        assert_stops(&sheet(header, other), euro_parse_options(), "--ignore");
        assert_eq!(created(&sheet(header, same), euro_parse_options(), "/stock"), json!([10]));
    }
}

#[test]
fn count_is_stopped_by_other_quantities_but_not_by_prices() {
    let products = [product(50, 0, 0)];
    for (header, cell) in [("Counted Quantity", "4"), ("Gezählt", "0"), ("Ist", "4.00"), ("Gesperrt", "ja")]
    {
        let file = format!("sku,Quantity,{header}\na,10,{cell}");
        let error = try_count(&file, ParseOptions::default(), &products).expect_err(&file);
        assert!(error.to_string().contains(&format!("--ignore \"{header}\"")), "{error}");
    }
    let mapped = try_count("sku,Quantity,Ist\na,10,4", with_columns(&["Ist=stock"], &[]), &products);
    assert_on_hand(&mapped.expect("a plan"), 4, 0);

    for (header, cell) in [
        ("Precio promocional", "40"),
        ("VK brutto", "40"),
        ("Stock value", "400"),
        ("Discount", "4"),
        ("Ár", "39.90"),
        ("Ár", "€40"),
        ("Netto (EUR)", "40"),
        ("Counted by", "Ann"),
    ] {
        assert_on_hand(&count(&format!("sku,Quantity,{header}\na,10,{cell}"), &products), 10, 0);
    }
}
