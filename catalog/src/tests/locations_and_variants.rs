//! Tests the ways in which shops mark locations, variants and their parents.

use super::shop_columns::{assert_stops, at_locations, created, with_columns};
use super::*;

const SQUARE: &str = "Item Name,SKU,Price,Enabled Depot,Current Quantity Depot,New Quantity Depot,Price Depot,\
    Enabled Main St,Current Quantity Main St,Stock Alert Count Main St\n\
    A,a,5,Y,3,,,Y,10,1\nB,b,5,Y,3,4,6,N,20,1";
const LOYVERSE: &str = "Handle,SKU,Name,Option 1 value,Available for sale [Depot],Price [Depot],In stock [Depot],\
    Available for sale [Shop],Price [Shop],In stock [Shop]\n\
    tee,1,Tee,S,Y,5.00,3.000,Y,6.00,0.000\ntee,2,,M,Y,5.00,1.000,N,6.00,8.000";

fn with_default_stock() -> ParseOptions {
    ParseOptions { default_stock: Some(7), ..euro_parse_options() }
}

#[test]
fn only_location_is_read_without_options() {
    for (headers, cells) in [
        ("Price,Current Quantity Depot,New Quantity Depot", "5,3,"),
        ("Price,Current Quantity [Café Nord]", "5,3"),
        ("Price [Depot],In stock [Depot],Low stock [Depot]", "5,3,1"),
        ("Price [Top],In stock [Top]", "5,3"),
        ("price,inventory_Main_Outlet,reorder_point_Main_Outlet", "5,3,1"),
    ] {
        let file = format!("SKU,Name,{headers}\na,A,{cells}");
        assert_eq!(created(&file, with_default_stock(), "/stock"), json!([3]), "{file}");
    }
}

#[test]
fn chosen_locations_decide_stock_price_and_publication() {
    assert_eq!(created(SQUARE, at_locations(&["depot", "Depot"]), "/stock"), json!([3, 4]));
    assert_eq!(created(SQUARE, at_locations(&["Depot"]), "/price/amount"), json!([500, 600]));
    assert_eq!(created(SQUARE, at_locations(&["Main St"]), "/draft"), json!([null, true]));
    assert_eq!(created(SQUARE, at_locations(&["Main St", "Depot"]), "/stock"), json!([13, 4]));
    assert_eq!(created(LOYVERSE, at_locations(&["Shop"]), "/stock"), json!([0, 8]));
    let plan = try_plan_import(LOYVERSE, at_locations(&["Shop", "Depot"]), &[]).expect("a plan");
    assert_first_invalid_row(&plan, 2, "Price [Shop]", "different prices");
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([500]));
}

#[test]
fn undecided_stock_names_the_flag_to_use() {
    assert_stops(SQUARE, with_default_stock(), r#""Depot", "Main St"; pass --location"#);
    assert_stops(SQUARE, at_locations(&["Attic"]), "the locations are \"Depot\"");
    assert_stops(LOYVERSE, euro_parse_options(), "pass --location");

    let file = "sku,name,price,Stock Berlin,Stock Bonn\na,A,5,3,1";
    assert_stops(file, with_default_stock(), "Stock Berlin");
    assert_eq!(created(file, at_locations(&["Berlin"]), "/stock"), json!([3]));
    assert_eq!(created(file, at_locations(&["Berlin", "Bonn"]), "/stock"), json!([4]));
}

#[test]
fn mapping_wins() {
    for (mappings, amount) in [
        (&["Price [Depot]=price"][..], 500),
        (&["In stock [Depot]=stock"], 500),
        (&["In stock [Depot]=stock", "Price [Shop]=price"], 600),
    ] {
        assert_eq!(created(LOYVERSE, with_columns(mappings, &[]), "/stock"), json!([3, 1]));
        assert_eq!(created(LOYVERSE, with_columns(mappings, &[]), "/price/amount"), json!([amount, amount]));
    }
    let rivals = "sku,name,Preis,Bestand,Lager\na,A,5,1,2";
    assert_eq!(created(rivals, with_columns(&["Lager=stock"], &[]), "/stock"), json!([2]));

    let file = |header| format!("sku,name,stock,{header}\na,A,1,5");
    let mapped = |header| {
        try_plan_import(file(header), with_columns(&[&format!("{header}=price")], &[]), &[]).expect("a plan")
    };
    assert_first_invalid_row(&plan_import(file("Price (gross)")), 2, "Price (gross)", "--map");
    assert_eq!(planned_values(&mapped("Price (gross)"), "/product/price/amount"), json!([500]));
    assert_eq!(planned_values(&mapped("Price [Top]"), "/product/price/amount"), json!([500]));
    for header in ["Price (USD)", "Price ($)", "Price (in cents)", "Price (net USD)"] {
        assert_first_invalid_row(&mapped(header), 2, header, "does not match the currency");
    }
}

#[test]
fn parent_row_is_not_sold_beside_its_variants() {
    for (headers, [parent, small, medium], mapping, ids) in [
        ("price,parent_sku", ["5,", ",tee", "6,tee"], None, ["s", "m"]),
        ("price,parent_sku", ["5,", ",tee", "6,tee"], Some("parent_sku=group"), ["tee.s", "tee.m"]),
        ("price,Forelder", ["5,", ",tee", "6,tee"], Some("Forelder=parent"), ["s", "m"]),
        ("price,id,parent_id", ["5,1,", ",2,1", "6,3,1.0"], None, ["2", "3"]),
        ("price,handleId,fieldType", ["5,p,Product", ",p,Variant", "6,p,Variant"], None, ["s", "m"]),
        ("Regular price,Parent", ["5,", ",tee", "6,tee"], None, ["tee.s", "tee.m"]),
        ("price,configurable_variations", ["5,sku=s|sku=m", "5,", "6,"], None, ["tee.s", "tee.m"]),
    ] {
        let file =
            format!("sku,name,stock,Size,{headers}\ntee,Tee,3,,{parent}\ns,,1,S,{small}\nm,,2,M,{medium}");
        let plan = try_plan_import(&file, with_columns(mapping.as_slice(), &[]), &[]).expect(&file);
        assert_eq!(planned_values(&plan, "/id"), json!(ids), "{plan}");
        assert_eq!(planned_values(&plan, "/product/name"), json!(["Tee - S", "Tee - M"]), "{file}");
        assert_eq!(planned_values(&plan, "/product/price/amount"), json!([500, 600]), "{file}");
        assert!(plan["warnings"].to_string().contains("the parent of other rows"), "{plan}");
    }
}

#[test]
fn row_that_only_resembles_a_parent_is_sold() {
    for (header, cell, ignored) in
        [("group", "", None), ("parent_code", "a", None), ("parent", "", Some("parent"))]
    {
        let file = format!("sku,name,price,stock,{header}\na,A,5,1,{cell}\nb,B,5,2,a");
        assert_eq!(created(&file, with_columns(&[], ignored.as_slice()), "/stock"), json!([1, 2]));
    }
    let plan = plan_import("sku,name,price,stock,Option1 Value\na,A,5,1,\nb,,5,2,M");
    assert!(plan["warnings"].to_string().contains("sold beside its variants"), "{plan}");
}

#[test]
fn variant_takes_its_parents_price_and_visibility() {
    let plan = plan_import(
        "Item Type,Product Name,SKU,Price,Sale Price,surcharge,Stock,Visible\nProduct,Tee,t,20,15,,,N\n\
        SKU,\"[CS]Color=Red:#f00,[RB]Size=S\",s,,,0.0,1,\nSKU,[RB]Size=M,m,30,,,1,",
    );
    assert_eq!(planned_values(&plan, "/product/name"), json!(["Tee - Red / S", "Tee - M"]));
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([1500, 3000]));
    assert_eq!(planned_values(&plan, "/product/draft"), json!([true, true]));
}

#[test]
fn variants_get_different_names() {
    for (headers, first, second, names) in [
        ("Color,Größe", "red,S", "red,M", ["Tee - S", "Tee - M"]),
        ("handle,variant_option_one_value", "t,S", "t,M", ["Tee - S", "Tee - M"]),
        ("Option1 Value,Length", "S,long", "S,short", ["Tee - S - long", "Tee - S - short"]),
        ("group", "tee", "tee", ["Tee - a", "Tee - b"]),
        ("group", "men", "women", ["Tee", "Tee"]),
        ("Supplier", "X", "Y", ["Tee", "Tee"]),
    ] {
        let file = format!("sku,name,price,stock,{headers}\na,Tee,5,1,{first}\nb,Tee,5,1,{second}");
        assert_eq!(created(&file, euro_parse_options(), "/name"), json!(names), "{file}");
    }
}
