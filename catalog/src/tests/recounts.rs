//! Tests imports of the units on hand.

use super::counts::assert_on_hand;
use super::import_planning::existing_product;
use super::*;
use crate::StockMeaning;

pub(super) fn on_hand() -> ParseOptions {
    ParseOptions { stock_meaning: Some(StockMeaning::OnHand), ..ParseOptions::default() }
}

pub(super) fn product(available: u64, held: u64, sold: u64) -> ProductJson {
    let stock = json!({"total": available + held + sold, "available": available, "held": held, "sold": sold});
    ProductJson {
        current_stock: serde_json::from_value(stock).expect("a stock"),
        ..existing_product("a", "open")
    }
}

fn recount(cells: &str, options: ParseOptions, product: &ProductJson) -> Value {
    let header = if cells.contains(',') { "sku,stock,expected_sold" } else { "sku,stock" };
    let file = format!("{header}\na,{cells}");
    try_plan_import(file, options, std::slice::from_ref(product)).expect("a plan")
}

#[track_caller]
pub(super) fn assert_adjustment(plan: &Value, mut expected: Value) {
    expected["reason"] = "catalog import".into();
    expected["allow_shortfall"] = true.into();
    expected["protect_payments"] = true.into();
    assert_eq!(plan["products"][0]["adjustment"], expected, "{plan}");
}

#[test]
fn count_below_the_held_units_leaves_a_protected_shortfall() {
    let plan = recount("3", on_hand(), &product(6, 4, 0));
    assert_on_hand(&plan, 3, 0);
    assert_eq!(
        plan["products"][0]["changes"],
        json!([
            {"field": "total", "from": 10, "to": 4},
            {"field": "shortfall", "from": 0, "to": 1},
            {"field": "available", "from": 6, "to": 0},
            {"field": "payments_protected", "from": false, "to": true},
        ])
    );
    assert_eq!(warned_rows(&plan, "shortfall"), json!([2]));

    let plan = recount("4", on_hand(), &product(6, 4, 0));
    assert_on_hand(&plan, 4, 0);
    assert_eq!(plan["warnings"], json!({}));
}

#[test]
fn count_replaces_an_earlier_shortfall() {
    let mut short = product(0, 4, 0);
    short.current_stock.shortfall = 1;
    short.current_stock.payments_protected = true;
    let total = ParseOptions { stock_meaning: Some(StockMeaning::Total), ..on_hand() };

    assert_eq!(recount("3", on_hand(), &short)["products"][0]["action"], "unchanged");
    assert_on_hand(&recount("4", on_hand(), &short), 4, 0);
    assert_adjustment(&recount("4", total, &short), json!({"total": 4}));
    assert_eq!(warned_rows(&recount("4", on_hand(), &short), "lowers the shortfall"), json!([2]));
}

#[test]
fn negative_count_leaves_none_on_sale() {
    for (file, locations, units, warning) in [
        ("sku,stock\na,-1", "", 0, "negative"),
        ("sku,stock\na,'-1.000", "", 0, "negative"),
        ("sku,stock\na,−0.5", "", 0, "negative"),
        ("sku,On hand\na,(3)", "", 0, "negative"),
        (r#"{"sku": "a", "stock": -1}"#, "", 0, "negative"),
        ("sku,Available,On hand,Committed\na,-1,2,3", "", 0, "negative"),
        ("sku,Available,On hand (current),On hand (new)\na,5,5,-1", "", 0, "negative"),
        ("sku,Available,On hand (current),On hand (new)\na,-1,2,9", "", 6, ""),
        ("Handle,Title,SKU,On hand,Committed\na,A,a,2,3", "", 0, "the stock is 0"),
        ("sku,name,Current Quantity Depot\na,A,-2", "", 0, "negative"),
        ("sku,name,Current Quantity Depot,Current Quantity Shop\na,A,5,-2", "Depot Shop", 5, "negative"),
        ("sku,location,stock\na,Depot,5\na,Shop,-2", "Depot Shop", 5, "negative"),
    ] {
        let locations = locations.split_whitespace().map(str::to_owned).collect();
        let plan =
            try_plan_import(file, ParseOptions { locations, ..on_hand() }, &[product(10, 0, 0)]).expect(file);
        assert_on_hand(&plan, units, 0);
        assert!(plan["warnings"].to_string().contains(warning), "{plan}");
    }

    for cells in ["-,", "(see row 3),"] {
        assert_eq!(recount(cells, on_hand(), &product(10, 0, 0))["invalid"][0]["column"], "stock");
    }
}

#[test]
fn sales_since_the_count_are_deducted() {
    let sold_out = product(0, 0, 5);
    assert_eq!(recount("5,0", on_hand(), &sold_out)["products"][0]["action"], "unchanged");

    for (units, expected_sold, change) in
        [(8, 1, ("total", 9)), (3, 0, ("shortfall", 2)), (0, 1, ("shortfall", 4))]
    {
        let plan = recount(&format!("{units},{expected_sold}"), on_hand(), &sold_out);
        assert_on_hand(&plan, units, expected_sold);
        let first = &plan["products"][0]["changes"][0];
        assert_eq!(json!([first["field"], first["to"]]), json!(change));
    }
    assert_first_invalid_row(
        &recount("8,7", on_hand(), &sold_out),
        2,
        "expected_sold",
        "above the units sold",
    );
}

#[test]
fn product_with_lanes_loses_its_free_units_and_gets_a_warning() {
    let with_lanes = ProductJson { lanes: 2, ..product(6, 4, 5) };
    let adjustment = |plan: &Value| plan["products"][0]["adjustment"].clone();

    let plan = recount("9,2", on_hand(), &with_lanes);
    assert_eq!(adjustment(&plan), json!({"on_hand": 9, "expected_sold": 2, "reason": "catalog import"}));

    let plan = recount("3", on_hand(), &with_lanes);
    assert_eq!(adjustment(&plan), json!({"total": 9, "reason": "catalog import"}));
    assert_eq!(warned_rows(&plan, "1 of those that are held or sold do not exist"), json!([2]));
}

#[test]
fn file_whose_stock_differs_must_be_called_a_count_or_a_catalog() {
    let products = [product(5, 2, 3)];
    for file in ["sku,stock\na,4", "sku,name,price,stock\ncarton,Carton,2,900\na,A,40,4"] {
        let error = try_plan_import(file, euro_parse_options(), &products).expect_err(file);
        assert_eq!(error.message().code(), Some("count_or_catalog"));
        assert!(error.to_string().contains("--only-stock; for a catalog, pass --keep-stock"), "{error}");
    }

    let keeping = ParseOptions { keeps_stock: true, ..ParseOptions::default() };
    for (file, options) in [
        ("sku,price\na,190", ParseOptions::default()),
        ("sku,price,stock\na,190,10", ParseOptions::default()),
        ("sku,price,stock\na,190,4", keeping),
    ] {
        let step = &try_plan_import(file, options, &products).expect(file)["products"][0];
        assert_eq!(
            json!([step["patch"]["price"]["amount"], step["adjustment"]]),
            json!([190, null]),
            "{file}"
        );
    }
}

#[test]
fn count_that_changes_a_live_price_gets_a_warning() {
    for (file, status, rows) in [
        ("sku,price,stock\na,190,5", "open", json!([2])),
        ("sku,price,stock\na,190,5", "scheduled", json!([2])),
        ("sku,price,stock\na,190,5", "closed", json!([])),
        ("sku,price,stock\na,500,5", "open", json!([])),
    ] {
        let plan = try_plan_import(file, on_hand(), &[existing_product("a", status)]).expect(file);
        assert_eq!(warned_rows(&plan, "--only-stock"), rows, "{file} {status}");
    }
}
