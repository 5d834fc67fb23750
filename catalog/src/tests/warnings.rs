//! Tests the warnings about files that are valid, but probably sell something else than their author meant.

use super::import_planning::existing_product;
use super::*;

fn plan_products(header: &str, rows: &str, stored: &[ProductJson]) -> Value {
    let rows = String::from_iter(rows.split_terminator(';').map(|row| format!("{row},500,JPY,10\n")));
    try_plan_import(format!("{header},price,currency,stock\n{rows}"), ParseOptions::default(), stored)
        .expect(header)
}

#[test]
fn location_that_does_not_sell_is_added_with_a_warning() {
    for (header, depot, shop, rows) in [
        ("Enabled", "Y", "N", json!([3])),
        ("status", "0", "1", json!([2])),
        ("Disabled", "no", "yes", json!([3])),
        ("Enabled", "N", "N", json!([])),
    ] {
        let file =
            format!("sku,name,price,location,stock,{header}\na,A,5,Depot,3,{depot}\na,A,5,Shop,4,{shop}");
        let options = ParseOptions { locations: vec!["Depot".into(), "Shop".into()], ..euro_parse_options() };
        let plan = try_plan_import(file, options, &[]).expect(header);
        assert_eq!(planned_values(&plan, "/product/stock"), json!([7]));
        assert_eq!(warned_rows(&plan, &format!("{header:?} marks it as not selling")), rows, "{plan}");
    }
}

#[test]
fn price_column_in_cents_is_read_in_major_units_with_a_warning() {
    for (header, field, rows) in [
        ("price_cents", "price", json!([1])),
        ("priceInCents", "sale_price", json!([1])),
        ("Preis in Cent", "price", json!([1])),
        ("unit_amount", "price", json!([1])),
        ("Most recent", "price", json!([])),
    ] {
        let options =
            ParseOptions { mapped_columns: vec![(header.into(), field.into())], ..euro_parse_options() };
        let plan =
            try_plan_import(format!("sku,name,stock,{header}\na,A,1,1999"), options, &[]).expect(header);
        assert_eq!(planned_values(&plan, "/product/price/amount"), json!([199_900]));
        assert_eq!(warned_rows(&plan, "minor units"), rows, "{header}");
    }
}

#[test]
fn sizes_in_different_groups_keep_their_ids_with_a_warning() {
    let square = "SKU,Item Name,Variation Name,Option Value 1";
    let plan = plan_products(square, "s,Tee,Small,;l,Tee,Large,;r,Cap,Red,Red;b,Cap,Blue,Blue", &[]);
    assert_eq!(planned_values(&plan, "/id"), json!(["s", "l", "Cap.r", "Cap.b"]));
    assert_eq!(warned_rows(&plan, "different groups, such as l and s"), json!([2, 3]));

    let stored = [ProductJson { name: "Polo - S".into(), ..existing_product("polo.a", "open") }];
    for (header, rows, warned) in [
        ("sku,name", "s,Tee - S;l,Tee (size 42);c,Cap", json!([2, 3])),
        ("sku,name,parent_sku", "t,Tee,;r,Red,t;b,Blue,t", json!([3, 4])),
        ("sku,name,group", "s,Tee,tee;l,Tee,", json!([2, 3])),
        ("sku,name,group", "a,Red,shirt;b,Blue,shirt", json!([2, 3])),
        ("sku,name,Variation Name", "x,Polo,XL", json!([2])),
        ("sku,name,group", "x,Polo - XL,polo", json!([])),
        ("sku,name,group", "f,Adult,fri;s,Adult,sat", json!([])),
        ("id,name", "fri.a,Adult;sat.a,Adult", json!([])),
    ] {
        assert_eq!(warned_rows(&plan_products(header, rows, &stored), "one article"), warned, "{rows}");
    }
    assert_eq!(warned_rows(&plan_import(SHOPIFY_CSV), "one article"), json!([]));
}

#[test]
fn group_that_outgrows_its_page_gets_a_warning() {
    let status = |n| if n == 0 { "archived" } else { "open" };
    let stored = Vec::from_iter((0..500).map(|n| existing_product(&format!("drop.{n}"), status(n))));

    for (rows, warned) in [
        ("drop.x,X,;drop.y,Y,;other,Z,", json!([2, 3])),
        ("drop.x,X,;drop.1,Y,", json!([])),
        ("drop.x,X,;drop.y,Y,true", json!([])),
        ("drop.x,X,;drop.y,Y,;drop.1,Z,true", json!([])),
    ] {
        let plan = plan_products("id,name,requires_code", rows, &stored);
        assert_eq!(warned_rows(&plan, "sale page shows only 500"), warned, "{rows}");
    }
}

#[test]
fn wix_photos_that_are_file_names_are_skipped() {
    let plan = plan_import(
        "handleId,fieldType,name,productImageUrl,sku,price,inventory\n\
         p1,Product,Tee,22e53e_1~mv2.jpg;22e53e_2~mv2.jpg,t,5,3\n\
         p2,Product,Cap,https://img.example/a.jpg;https://img.example/b.jpg,c,5,3",
    );

    assert_eq!(plan["invalid"], json!([]));
    assert_eq!(planned_values(&plan, "/product/image_url"), json!([null, "https://img.example/a.jpg"]));
    assert_eq!(warned_rows(&plan, "the image is not imported"), json!([2]));

    let url = "https://img.example/fetch;https://shop.example/a.jpg";
    let other = plan_import(format!("sku,name,price,stock,image_url\nt,Tee,5,3,{url}"));
    assert_eq!(planned_values(&other, "/product/image_url"), json!([url]));
}
