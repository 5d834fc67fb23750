//! Tests imports that change only stock.

use super::import_planning::existing_product;
use super::recounts::{assert_adjustment, on_hand, product};
use super::*;
use crate::{StockMeaning, plan_count};

pub(super) fn try_count(file: &str, options: ParseOptions, products: &[ProductJson]) -> Result<Value, Error> {
    plan_count(file.as_bytes(), options, products).map(|plan| json!(plan))
}

pub(super) fn count(file: &str, products: &[ProductJson]) -> Value {
    try_count(file, ParseOptions::default(), products).expect(file)
}

/// Returns the available units and the shortfall that the plan leaves.
fn outcome(plan: &Value, product: &ProductJson) -> [u64; 2] {
    let changes = plan["products"][0]["changes"].as_array().cloned().unwrap_or_default();
    let stock = &product.current_stock;
    [("available", stock.available), ("shortfall", stock.shortfall)].map(|(field, before)| {
        let change = changes.iter().find(|change| change["field"] == field);
        change.map_or(before, |change| change["to"].as_u64().expect("units"))
    })
}

fn variant(id: &str, sku: &str, status: &str) -> ProductJson {
    ProductJson { sku: Some(sku.to_owned()), ..existing_product(id, status) }
}

#[track_caller]
pub(super) fn assert_on_hand(plan: &Value, on_hand: u64, expected_sold: u64) {
    assert_adjustment(
        plan,
        json!({"on_hand": on_hand, "expected_sold": expected_sold, "deduct_sales": true}),
    );
}

#[test]
fn count_changes_no_other_field_and_creates_nothing() {
    let plan =
        count("SKU,Item Name,Price,Stock,Published\na,Old,19,7,no\nb,Broom,4,9,yes", &[product(50, 0, 0)]);

    assert_on_hand(&plan, 7, 0);
    assert_eq!(planned_values(&plan, "/patch"), json!([null]));
    assert_eq!(
        plan["products"][0]["changes"],
        json!([{"field": "total", "from": 50, "to": 7}, {"field": "available", "from": 50, "to": 7}])
    );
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
        ("sku,stock\na,3\na,many", 3, "stock", ""),
        ("sku,stock\na,\nb,1", 2, "stock", "no quantity"),
        ("sku,stock\na,#REF!", 2, "stock", "formula"),
        ("sku,stock\na,1,000", 2, "", ""),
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
    let options = ParseOptions { locations: vec!["Depot".into(), "Shop".into()], ..on_hand() };
    for (file, units, expected_sold) in [
        ("sku,location,stock\na,Depot,5\na,Shop,5\na,Outlet,9", 10, 3),
        ("sku,location,bin,stock\na,Depot,A,5\na,Depot,B,1\na,Shop,A,5", 11, 3),
        ("sku,location,stock\na,Depot,5\na,Shop,-2", 5, 3),
        ("sku,location,stock\na,Depot,0\na,Shop,-2", 0, 1),
        ("sku,name,Current Quantity Depot,Current Quantity Shop\na,A,-1,-1", 0, 1),
    ] {
        let plan = try_count(file, options.clone(), &[product(50, 0, 3)]).expect(file);
        assert_on_hand(&plan, units, expected_sold);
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

    let options = ParseOptions { group: Some("july".to_owned()), ..on_hand() };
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
            let products = [product(available, 0, 1)];
            let plan = count(file, &products);
            assert_eq!(json!([outcome(&plan, &products[0]), plan["invalid"]]), json!([[0, 1], []]), "{file}");
            assert_eq!(warned_rows(&plan, "shortfall"), json!([2]), "{file}");
        }
    }
}

#[test]
fn count_that_may_include_sold_units_sells_only_those_that_exist_either_way() {
    // The stock is available, held, sold and shortfall.
    for ([available, held, sold, shortfall], units, expected) in [
        ([0, 0, 5, 0], 5, [0, 0]),
        ([4, 0, 1, 0], 4, [3, 0]),
        ([0, 0, 5, 0], 20, [15, 0]),
        ([5, 0, 5, 0], 3, [0, 0]),
        ([4, 4, 2, 0], 3, [0, 1]),
        ([0, 0, 5, 2], 3, [0, 2]),
        ([0, 0, 5, 2], 20, [0, 2]),
        ([0, 4, 5, 1], 1, [0, 3]),
    ] {
        let mut products = [product(available, held, sold)];
        products[0].current_stock.shortfall = shortfall;
        let plan = count(&format!("sku,stock\na,{units}"), &products);

        assert_eq!(outcome(&plan, &products[0]), expected, "{plan}");
        assert_first_invalid_row(
            &plan,
            2,
            "stock",
            "--stock-is total if it includes all, or --stock-is on-hand",
        );
    }
}

#[test]
fn count_can_say_whether_it_includes_sold_units() {
    let products = [product(0, 0, 5)];
    for (meaning, file, available) in [
        (Some(StockMeaning::Total), "sku,stock\na,8", 3),
        (Some(StockMeaning::OnHand), "sku,stock\na,8", 8),
        (None, "sku,stock,expected_sold\na,8,2", 5),
    ] {
        let options = ParseOptions { stock_meaning: meaning, ..ParseOptions::default() };
        let plan = try_count(file, options, &products).expect("a plan");
        assert_eq!(json!([outcome(&plan, &products[0]), plan["invalid"]]), json!([[available, 0], []]));
    }
}

#[test]
fn empty_expected_sold_may_mean_zero() {
    let products = [product(0, 0, 5)];
    for meaning in [None, Some(StockMeaning::OnHand)] {
        let options = ParseOptions { stock_meaning: meaning, ..ParseOptions::default() };
        let plan = try_count("sku,stock,expected_sold\na,8,", options, &products).expect("a plan");
        assert_first_invalid_row(&plan, 2, "expected_sold", "fill in");
        assert_eq!(outcome(&plan, &products[0]), [3, 0]);
    }
}

#[test]
fn bins_are_not_added_while_an_unread_column_may_name_their_location() {
    let file = "sku,Warehouse,Bin,Item,Qty\na,Main,A1,Tee,5\nb,Main,A2,Cap,1\na,Quarantine,Q1,Tee,50";
    let products = [product(50, 0, 0)];
    let error = try_count(file, ParseOptions::default(), &products).expect_err("a doubt").to_string();
    assert!(error.contains("\"Warehouse\" differs") && !error.contains("Item"), "{error}");

    assert_on_hand(&count(&file.replace("Quarantine", "Main"), &products), 55, 0);
    assert!(try_count(&file.replace("Warehouse", "Status"), ParseOptions::default(), &products).is_err());
}

#[test]
fn doubtful_row_fails_and_leaves_no_more_than_it_can_mean() {
    for (file, row, fragment, most) in [
        ("sku,Bin,stock\na,A,3\na,B,4\na,Итого,7", 4, "may be a subtotal", 7),
        ("sku,Qty,Reserved\na,3,1", 2, "may or may not include", 3),
        ("sku,Qty,On hand\na,10,4", 2, "4 on hand", 10),
    ] {
        let products = [product(50, 0, 0)];
        let plan = count(file, &products);
        assert_eq!(plan["invalid"][0]["row"], row, "{plan}");
        assert!(plan["invalid"].to_string().contains(fragment), "{plan}");
        assert_eq!(outcome(&plan, &products[0]), [most, 0], "{file}");
    }
}

#[test]
fn column_with_a_few_corrections_or_a_foreign_no_is_doubtful() {
    for file in [
        "sku,Quantity,Counted Quantity\na,16,as listed\nb,10,as listed\nc,10,4",
        "sku,Quantity,Показывать\na,16,Нет",
        "sku,Quantity,表示\na,16,いいえ",
    ] {
        assert!(try_count(file, ParseOptions::default(), &[product(50, 0, 0)]).is_err(), "{file}");
    }
}

#[test]
fn only_rows_of_different_bins_are_added() {
    for (rows, units) in [
        ("A-1,12;A-2,0", 12),
        ("A-1,3;A-2,3", 6),
        ("A-1,3;a-1,3", 3),
        (",3;-,3", 3),
        ("A-1,12;A-2,-2", 10),
        ("A-1,3;A-2,3;,6", 6),
        ("1,3;2,4", 7),
        ("A,3;B,3;Total,6", 6),
        ("A,3;Sub-total,3", 3),
        ("A,1;B,1;C,2", 4),
        ("Front,3;Back,3", 6),
    ] {
        for header in ["Bin", "Bin location", "Lagerplatz"] {
            let file = format!("sku,Location,{header},stock\na,Depot,{}", rows.replace(';', "\na,Depot,"));
            let plan = count(&file, &[product(50, 0, 0)]);
            assert_on_hand(&plan, units, 0);
            assert_eq!(plan["invalid"], json!([]), "{file}");
        }
    }
}

#[test]
fn rows_that_disagree_fail_but_leave_no_more_than_their_sum() {
    for (file, column, fragment) in [
        ("sku,stock\na,3\na,4", "stock", "--map \\\"HEADER=bin"),
        ("sku,bin,stock\na,A,7\na,A,0", "stock", "but row 2 has 7"),
        ("sku,bin,stock\na,A,3\na,,4", "stock", "no bin"),
        ("sku,bin,stock,expected_sold\na,A,3,0\na,B,4,", "expected_sold", "differ"),
    ] {
        for (before, after) in [(50, 7), (2, 2)] {
            let products = [product(before, 0, 0)];
            let plan = count(file, &products);
            assert_first_invalid_row(&plan, 3, column, fragment);
            assert_eq!(outcome(&plan, &products[0]), [after, 0], "{file}");
        }
    }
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
    assert_adjustment(&plan, json!({"on_hand": 3, "expected_sold": 0, "deduct_sales": true}));

    products[0].current_stock.payments_protected = true;
    assert_eq!(count("sku,stock\na,3", &products)["products"][0]["action"], "unchanged");
}

#[test]
fn count_of_totals_may_leave_a_shortfall_too() {
    let options = ParseOptions { stock_meaning: Some(StockMeaning::Total), ..ParseOptions::default() };
    let plan = try_count("sku,stock\na,3", options, &[product(6, 2, 2)]).expect("a plan");
    assert_adjustment(&plan, json!({"total": 3}));
}

#[test]
fn count_with_a_wrong_expected_sold_fails_and_adds_no_unit() {
    let products = [product(4, 0, 1)];
    for (meaning, fragment) in
        [(None, "leaves out, at most 1"), (Some(StockMeaning::Total), "1 units are sold")]
    {
        for (units, available) in [(9, 4), (2, 1)] {
            let options = ParseOptions { stock_meaning: meaning, ..ParseOptions::default() };
            let plan = try_count(&format!("sku,stock,expected_sold\na,{units},2"), options, &products);
            let plan = plan.expect("a plan");
            assert_first_invalid_row(&plan, 2, "expected_sold", fragment);
            assert_eq!(outcome(&plan, &products[0]), [available, 0]);
        }
    }
}
