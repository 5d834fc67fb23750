//! Tests imports that change only stock.

use super::import_planning::existing_product;
use super::recounts::{assert_adjustment, product};
use super::*;
use crate::{StockMeaning, plan_count};

fn try_count(file: &str, options: ParseOptions, products: &[ProductJson]) -> Result<Value, Error> {
    plan_count(file.as_bytes(), options, products).map(|plan| json!(plan))
}

fn count(file: &str, products: &[ProductJson]) -> Value {
    try_count(file, ParseOptions::default(), products).expect(file)
}

fn variant(id: &str, sku: &str, status: &str) -> ProductJson {
    ProductJson { sku: Some(sku.to_owned()), ..existing_product(id, status) }
}

#[track_caller]
fn assert_on_hand(plan: &Value, on_hand: u64, expected_sold: u64) {
    let body = json!({
        "on_hand": on_hand, "expected_sold": expected_sold,
        "deduct_sales": true, "allow_shortfall": true, "protect_payments": true,
    });
    assert_adjustment(plan, body);
}

#[test]
fn count_changes_no_other_field_and_creates_nothing() {
    let plan =
        count("SKU,Item Name,Price,Stock,Published\na,Old,19,7,no\nb,Broom,4,9,yes", &[product(50, 0, 0)]);

    assert_on_hand(&plan, 7, 0);
    assert_eq!(planned_values(&plan, "/patch"), json!([null]));
    assert_eq!(plan["products"][0]["changes"], json!([{"field": "total", "from": 50, "to": 7}]));
    assert_eq!(plan["ignored_columns"], json!(["Item Name", "Price", "Published"]));
    assert_eq!(plan["unknown_rows"], 1);
}

#[test]
fn mistakes_outside_the_counts_of_existing_products_do_not_matter() {
    for file in [
        "sku,stock\nb,many\nb,-\nc,\na,7",
        "sku,name,price,stock,opens_at\na,#N/A,ask us,7,soon",
        "sku,price,price,stock\na,1,2,7",
        "Handle,Title,Variant SKU,Variant Price,Discount,Variant Inventory Qty\nx,X,a,5,10%,7",
    ] {
        let plan = count(file, &[product(50, 0, 0)]);
        assert_on_hand(&plan, 7, 0);
        assert_eq!(json!([plan["invalid"], plan["warnings"]]), json!([[], {}]), "{file}");
    }
}

#[test]
fn row_that_names_no_product_gets_a_warning() {
    let plan = count("sku,stock\na,7\n,4\n4.01E+12,3\nb,1", &[product(50, 0, 0)]);
    assert_eq!(warned_rows(&plan, "no valid SKU"), json!([3, 4]));
    assert_eq!(plan["unknown_rows"], 3);
}

#[test]
fn closed_sale_of_the_same_article_does_not_stop_its_count() {
    let products = [variant("spring.m", "TEE-M", "closed"), variant("summer.m", "TEE-M", "open")];
    let plan = count("sku,stock\nTEE-M,0", &products);

    assert_eq!(planned_values(&plan, "/id"), json!(["summer.m"]));
    assert_eq!(plan["invalid"], json!([]));
}

#[test]
fn rows_that_agree_apply_once() {
    assert_on_hand(&count("sku,stock\na,0\nb,3\na,0", &[product(50, 0, 0)]), 0, 0);

    let plan = count("sku,stock\na,30\na,30", &[product(50, 0, 0)]);
    assert_on_hand(&plan, 30, 0);
    assert_eq!(warned_rows(&plan, "not added"), json!([3]));
}

#[test]
fn failed_row_names_its_product_and_keeps_all_its_rows_from_applying() {
    for (file, row, column, fragment) in [
        ("sku,stock\na,3\na,4", 3, "stock", "but row 2 has 3"),
        ("sku,stock\na,3\na,many", 3, "stock", ""),
        ("sku,stock\na,\nb,1", 2, "stock", "no quantity"),
        ("sku,stock\na,#REF!", 2, "stock", "formula"),
        ("sku,stock\na,1,000", 2, "", ""),
        ("sku,stock,expected_sold\na,3,0\na,3,1", 3, "expected_sold", "differ"),
        ("sku,stock,expected_sold\na,3,1", 2, "expected_sold", "set expected_sold to 0"),
        ("ID,sku,stock\n17,a,3", 2, "ID", "--ignore"),
    ] {
        let plan = count(file, &[product(50, 0, 0)]);
        assert_first_invalid_row(&plan, row, column, fragment);
        assert_first_invalid_row(&plan, row, column, "a is not counted");
        assert_eq!(json!([plan["products"], plan["missing_products"]]), json!([[], []]), "{file}");
    }
}

#[test]
fn chosen_locations_are_added_up() {
    let options = ParseOptions { locations: vec!["Depot".into(), "Shop".into()], ..ParseOptions::default() };
    for (file, on_hand, expected_sold) in [
        ("sku,location,stock\na,Depot,5\na,Shop,5\na,Outlet,9", 10, 3),
        ("sku,location,stock\na,Depot,5\na,Shop,-2", 5, 3),
        ("sku,location,stock\na,Depot,0\na,Shop,-2", 0, 1),
        ("sku,name,Current Quantity Depot,Current Quantity Shop\na,A,-1,-1", 0, 1),
    ] {
        let plan = try_count(file, options.clone(), &[product(50, 0, 3)]).expect(file);
        assert_on_hand(&plan, on_hand, expected_sold);
    }

    let file = "sku,location,stock,enabled\na,Depot,5,yes\na,Shop,5,no";
    let plan = try_count(file, options, &[product(50, 0, 0)]).expect(file);
    assert_eq!(warned_rows(&plan, "not selling"), json!([3]));
}

#[test]
fn products_without_a_row_are_named() {
    let products = [
        variant("cap", "cap", "open"),
        variant("old", "old", "closed"),
        variant("shoe.40", "40", "archived"),
        variant("shoe.41", "41", "open"),
        variant("shoe.42", "42", "closed"),
    ];
    let file = "sku,stock\n40,9\n41,9";

    let plan = count(file, &products);
    assert_eq!(plan["missing_products"], json!(["shoe.42", "cap"]));
    assert_eq!(json!([planned_values(&plan, "/id"), plan["unknown_rows"]]), json!([["shoe.41"], 1]));

    let options = ParseOptions { group: Some("shoe".to_owned()), ..ParseOptions::default() };
    assert_eq!(try_count(file, options, &products).expect("a plan")["missing_products"], json!(["shoe.42"]));
}

#[test]
fn sku_of_two_sales_needs_a_group() {
    let products = [variant("june.a", "a", "paused"), variant("july.a", "a", "open")];
    assert_first_invalid_row(&count("sku,stock\na,9", &products), 2, "sku", "--group");

    let options = ParseOptions { group: Some("july".to_owned()), ..ParseOptions::default() };
    for file in ["sku,stock\na,9", "id,sku,stock\njune.a,a,1\njuly.a,a,9"] {
        let plan = try_count(file, options.clone(), &products).expect(file);
        assert_eq!(json!([planned_values(&plan, "/id"), plan["invalid"]]), json!([["july.a"], []]), "{file}");
    }
}

#[test]
fn product_without_a_sku_is_matched_by_its_derived_id_unless_the_name_differs() {
    let products = [ProductJson { sku: None, ..product(50, 0, 0) }];
    assert_on_hand(&count("sku,name,stock\na,A,7", &products), 7, 0);
    assert_first_invalid_row(&count("sku,name,stock\na,Broom,7", &products), 2, "sku", "belongs to");
}

#[test]
fn sold_unit_that_does_not_exist_is_a_shortfall() {
    for file in [
        "sku,stock\na,-1",
        "sku,stock\na,-30",
        "sku,stock,expected_sold\na,0,0",
        "Handle,Title,SKU,On hand,Committed\na,A,a,2,3",
    ] {
        for available in [0, 9] {
            let plan = count(file, &[product(available, 0, 1)]);
            assert_on_hand(&plan, 0, 0);
            assert_eq!(warned_rows(&plan, "shortfall"), json!([2]), "{file}");
        }
    }
}

#[test]
fn deduction_that_cannot_deduct_anything_is_an_error() {
    let options = ParseOptions { deducts_sales: true, ..ParseOptions::default() };
    let deduct = |file| try_count(file, options.clone(), &[product(2, 0, 5)]);

    let error = deduct("sku,stock\na,8").expect_err("no column");
    assert_eq!(error.message().code(), Some("expected_sold_needed"));
    for (file, fragment) in [
        ("sku,stock,expected_sold\na,8,", "has no expected_sold"),
        ("sku,stock,expected_sold\na,8,6", "above the units sold"),
    ] {
        assert_first_invalid_row(&deduct(file).expect(file), 2, "expected_sold", fragment);
    }
    assert_on_hand(&deduct("sku,stock,expected_sold\na,8,1").expect("a plan"), 8, 1);
}

#[test]
fn file_without_a_stock_column_is_refused() {
    let error = try_count("sku,Menge\na,8", ParseOptions::default(), &[]).expect_err("no header");
    assert_eq!(error.message().code(), Some("mapping_needed"));

    let error = try_count("sku,price\na,8", ParseOptions::default(), &[]).expect_err("no stock");
    assert_eq!(error.message().code(), Some("column_missing"));
}

#[test]
fn unchanged_count_protects_the_payments_of_an_earlier_shortfall() {
    let mut products = [product(0, 4, 0)];
    products[0].current_stock.shortfall = 1;
    let plan = count("sku,stock\na,3", &products);
    assert_adjustment(&plan, json!({"total": 3, "allow_shortfall": true, "protect_payments": true}));

    products[0].current_stock.payments_protected = true;
    assert_eq!(count("sku,stock\na,3", &products)["products"][0]["action"], "unchanged");
}

#[test]
fn count_of_totals_may_leave_a_shortfall_too() {
    let options = ParseOptions { stock_meaning: Some(StockMeaning::Total), ..ParseOptions::default() };
    let plan = try_count("sku,stock\na,3", options, &[product(6, 2, 2)]).expect("a plan");
    assert_adjustment(&plan, json!({"total": 3, "allow_shortfall": true, "protect_payments": true}));
}

#[test]
fn product_with_lanes_is_counted_without_the_servers_options() {
    let plan = count("sku,stock\na,-1", &[ProductJson { lanes: 2, ..product(6, 4, 5) }]);
    assert_adjustment(&plan, json!({"on_hand": 4, "expected_sold": 5}));
    assert_eq!(warned_rows(&plan, "pause it"), json!([2]));
}

#[test]
fn advice_for_too_many_expected_sales_works() {
    let products = [product(4, 0, 1)];
    for deducts_sales in [false, true] {
        let options = || ParseOptions { deducts_sales, ..ParseOptions::default() };
        let refused = try_count("sku,stock,expected_sold\na,2,2", options(), &products).expect("a plan");
        assert_first_invalid_row(&refused, 2, "expected_sold", "set expected_sold to 1");

        let corrected = try_count("sku,stock,expected_sold\na,2,1", options(), &products).expect("a plan");
        assert_eq!(corrected["invalid"], json!([]));
        assert_eq!(planned_values(&corrected, "/adjustment/on_hand"), json!([2]));
    }
}

#[test]
fn counted_units_beside_the_stock_get_a_warning() {
    let products = [product(50, 0, 0)];
    for header in ["Counted Quantity", "Count", "Physical count", "New qty", "Gezählt"] {
        let file = format!("sku,Quantity,{header}\na,10,4");
        let plan = count(&file, &products);
        assert_on_hand(&plan, 10, 0);
        assert_eq!(warned_rows(&plan, &format!("--map \"{header}=stock\"")), json!([1]), "{header}");

        let mapped_columns = vec![(header.to_owned(), "stock".to_owned())];
        let options = ParseOptions { mapped_columns, ..ParseOptions::default() };
        let mapped = try_count(&file, options, &products).expect("a plan");
        assert_on_hand(&mapped, 4, 0);
        assert_eq!(mapped["warnings"], json!({}), "{header}");
    }

    for columns in ["Counted\na,10,10", "Counted by\na,10,Ann", "Thread count\na,10,400", "Discount\na,10,4"]
    {
        assert_eq!(count(&format!("sku,Quantity,{columns}"), &products)["warnings"], json!({}), "{columns}");
    }
}
