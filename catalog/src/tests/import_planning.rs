//! Tests the planning of a product import: deriving ids, validating rows and updating existing products.

use super::*;
use crate::StockMeaning;

/// A product with the SKU `a`, 2 units held and 3 sold.
pub(super) fn existing_product(id: &str, status: &str) -> ProductJson {
    let product = json!({
        "id": id, "sku": "a", "name": "A", "price": {"amount": 500, "currency": "jpy"}, "status": status,
        "payment": "provider", "max_per_buyer": 1, "hold_seconds": 600, "revision": 7, "metadata": {"k": "v"},
        "opens_at": (status == "scheduled").then_some("2031-01-01T00:00:00.000Z"),
        "current_stock": {"total": 10, "available": 5, "held": 2, "sold": 3},
    });
    serde_json::from_value(product).expect("a product")
}

fn plan_reimport(file: &str, status: &str, options: ParseOptions) -> Value {
    try_plan_import(file, options, &[existing_product("shoe.a", status)]).expect("a plan")
}

#[track_caller]
fn assert_warns(plan: &Value, fragment: &str) {
    assert!(plan["warnings"].to_string().contains(fragment), "{plan}");
}

#[test]
fn derived_product_ids_do_not_depend_on_other_rows() {
    let ids = |skus: &[&str]| {
        planned_values(&plan_import(format!("sku,name,price,stock\n{},A,1,1", skus.join(",A,1,1\n"))), "/id")
    };
    assert_eq!(
        ids(&["404.068.14", "404.290.14", "404-068-14"]),
        json!(["404-068-14-cf233ad6f3a8", "404-290-14-3c671fcf1568", "404-068-14"])
    );
    assert_eq!(ids(&["404-068-14", "404.068.14"]), json!(["404-068-14", "404-068-14-cf233ad6f3a8"]));
    assert_eq!(ids(&["a", "b", "a"]), json!(["b"]));
    assert_eq!(ids(&["404.068.14", "404-068-14-cf233ad6f3a8"]), json!([]));
}

#[test]
fn rows_that_the_server_would_reject_are_invalid() {
    for (field, value, cause) in [
        ("currency", "kpw", "does not support"),
        ("max_per_buyer", "1000000", "at most 199999"),
        ("max_per_buyer", "0", "from 1"),
        ("hold_seconds", "2d", "86400 unless the payment is external"),
        ("hold_seconds", "15d", "1209600"),
        ("offer_seconds", "2d", "86400 unless the payment is external"),
        ("lanes", "2", "at most 1, the cluster's number of shards"),
        ("waitlist", "maybe", "true or false"),
        ("buyer_can_edit", "maybe", "true or false"),
        ("closes_at", "2030-01-01", "after the opening"),
        ("closes_at", "01/02/2032", "ambiguous"),
        ("image_url", "a.jpg", "http"),
        ("id", "a/b", "characters"),
        ("payment", "cash", "payment mode"),
        ("metadata", &json!({"k": "x".repeat(501)}).to_string(), "500"),
    ] {
        let file = format!("sku,name,price,stock,opens_at,{field}\na,A,5,1,2031-01-01,{value}");
        assert_first_invalid_row(&plan_import(file), 2, field, cause);
    }
    assert_first_invalid_row(
        &plan_import("sku,name,price,stock\na,A,0.10,1"),
        2,
        "price",
        "cannot charge 0.10 EUR",
    );
    assert_first_invalid_row(&plan_import("sku,name,price\na,A,1"), 2, "stock", "--stock");
}

#[test]
fn full_shard_rejects_new_products() {
    let products: Vec<_> =
        (1..engine::limits::PRODUCTS_PER_SHARD).map(|n| existing_product(&n.to_string(), "open")).collect();
    let plan = try_plan_import("sku,name,price,stock\nb,B,1,1\nc,C,1,1", euro_parse_options(), &products)
        .expect("a plan");
    assert_first_invalid_row(&plan, 3, "id", "full");
}

#[test]
fn reimport_applies_only_filled_cells_and_keeps_stock() {
    let plan = plan_reimport(
        "sku,name,price,stock,metadata.Color\na,,600,99,red",
        "scheduled",
        ParseOptions { keeps_stock: true, ..ParseOptions::default() },
    );
    let patch = json!({"price": {"amount": 600, "currency": "jpy"}, "metadata": {"k": "v", "Color": "red"}});
    assert_eq!(planned_values(&plan, "/id"), json!(["shoe.a"]));
    assert_eq!(
        (planned_values(&plan, "/patch"), planned_values(&plan, "/adjustment")),
        (json!([patch]), json!([null]))
    );
}

#[test]
fn a_reimport_never_starts_a_sale() {
    let plan = plan_reimport("sku,published\na,true", "paused", euro_parse_options());
    assert_eq!(planned_values(&plan, "/action"), json!(["unchanged"]));
    assert_warns(&plan, "stays paused");

    let options = ParseOptions { default_opens_at: "2030-01-01T00:00Z".parse().ok(), ..euro_parse_options() };
    let plan = plan_reimport("sku,opens_at\na,", "scheduled", options);
    assert_eq!(planned_values(&plan, "/action"), json!(["unchanged"]));
    assert_warns(&plan, "only to new products");

    for file in ["sku,opens_at\na,2030-01-01", "\n{\"sku\": \"a\", \"opens_at\": null}"] {
        assert_first_invalid_row(
            &plan_reimport(file, "scheduled", euro_parse_options()),
            2,
            "opens_at",
            "would open the sale",
        );
    }
    assert_warns(
        &plan_reimport("sku,opens_at\na,2032-01-01", "scheduled", euro_parse_options()),
        "rescheduled",
    );

    // A new variant without `opens_at` waits for its sale, and one with `null` does not.
    let opening_of_new_variant = |status| {
        let plan = plan_reimport("group,sku,name,price,stock\nshoe,b,B,1,1", status, euro_parse_options());
        let product = &planned_values(&plan, "/product")[0];
        (product.get("opens_at").cloned(), product["paused"] == true)
    };
    assert_eq!(
        ["scheduled", "open", "closed"].map(opening_of_new_variant),
        [(None, false), (Some(json!(null)), false), (Some(json!(null)), true)]
    );
}

#[test]
fn catalog_sets_the_stock_on_request() {
    let set_stock = |cells: &str, meaning| {
        let options = ParseOptions { stock_meaning: Some(meaning), ..euro_parse_options() };
        let header = if cells.contains(',') { "sku,stock,expected_sold" } else { "sku,stock" };
        plan_reimport(&format!("{header}\na,{cells}"), "open", options)
    };
    assert_eq!(planned_values(&set_stock("5", StockMeaning::Total), "/adjustment/total"), json!([5]));
    assert_eq!(
        planned_values(&set_stock("2", StockMeaning::OnHand), "/adjustment/expected_sold"),
        json!([3])
    );
    assert_eq!(planned_values(&set_stock("7", StockMeaning::OnHand), "/action"), json!(["unchanged"]));
    assert_warns(&set_stock("4", StockMeaning::Total), "shortfall");
    assert_first_invalid_row(&set_stock("20,", StockMeaning::OnHand), 2, "expected_sold", "fill in");
    assert_first_invalid_row(&set_stock("20,1", StockMeaning::Total), 2, "expected_sold", "3 units are sold");
    assert_eq!(planned_values(&set_stock("10,1", StockMeaning::Total), "/action"), json!(["unchanged"]));
}

#[test]
fn row_is_invalid_if_its_product_is_archived_mismatched_or_ambiguous() {
    let file = "sku,price\na,600";
    assert_first_invalid_row(&plan_reimport(file, "archived", ParseOptions::default()), 2, "sku", "archived");
    assert_first_invalid_row(
        &plan_reimport(file, "open", euro_parse_options()),
        2,
        "currency",
        "priced in JPY",
    );
    assert_first_invalid_row(
        &plan_reimport("id,sku\nshoe.a,b", "open", euro_parse_options()),
        2,
        "sku",
        "has the SKU",
    );
    let plan_with_duplicate_sku = |status| {
        try_plan_import(
            file,
            ParseOptions::default(),
            &[existing_product("x", status), existing_product("y", "open")],
        )
        .expect("a plan")
    };
    assert_first_invalid_row(&plan_with_duplicate_sku("open"), 2, "sku", "both have this SKU");
    assert_eq!(planned_values(&plan_with_duplicate_sku("archived"), "/id"), json!(["y"]));
}

#[test]
fn sku_equal_to_a_product_id_updates_it_only_if_names_do_not_conflict() {
    let import = |file| {
        let product = ProductJson { sku: None, ..existing_product("mug", "open") };
        try_plan_import(file, ParseOptions::default(), &[product]).expect("a plan")
    };
    assert_first_invalid_row(&import("sku,name\nmug,Other"), 2, "sku", "belongs to");
    assert_warns(&import("sku,price\nmug,600"), "gets this SKU");
    assert_eq!(planned_values(&import("sku,name\nmug,A"), "/patch"), json!([{"sku": "mug"}]));
    assert_eq!(planned_values(&import("id,sku,name\nmug,mug,Other"), "/patch/name"), json!(["Other"]));
}

#[test]
fn lanes_of_an_existing_product_cannot_change() {
    let plan =
        |lanes| plan_reimport(&format!("sku,name,lanes\na,A,{lanes}"), "open", ParseOptions::default());
    assert_first_invalid_row(&plan(2), 2, "lanes", "cannot be changed");
    assert_eq!(plan(1)["invalid"], json!([]));
}

#[test]
fn import_into_one_group_keeps_articles() {
    let options = || ParseOptions { group: Some("drop".to_owned()), ..euro_parse_options() };
    let file = "sku,name,price,stock,group\nS,Tee S,20,1,Tee\nM,Tee M,20,1,Tee\nCAP,Cap,9,1,\n";
    let plan = try_plan_import(file, options(), &[]).expect("a readable file");
    assert_eq!(planned_values(&plan, "/id"), json!(["drop.Tee_S", "drop.Tee_M", "drop.CAP"]));
    assert_eq!(planned_values(&plan, "/product/article"), json!(["Tee", "Tee", null]));
    let plan =
        try_plan_import("id,name,price,stock\ntee.s,Tee,20,1\n", options(), &[]).expect("a readable file");
    assert_first_invalid_row(&plan, 2, "id", "is not in the group drop");
    let exported =
        r#"{"id": "a.b", "name": "A", "price": 1, "stock": 1, "article": "T", "requires_code": true}"#;
    let product = &plan_import(exported)["products"][0]["product"];
    assert_eq!(json!([product["article"], product["requires_code"]]), json!(["T", true]));
}

#[test]
fn same_sheet_with_another_group_is_a_second_sale() {
    let import = |group: Option<&str>, ids: &[&str]| {
        let options = ParseOptions { group: group.map(str::to_owned), ..ParseOptions::default() };
        let products = Vec::from_iter(ids.iter().map(|id| existing_product(id, "open")));
        try_plan_import("sku,name,price,currency,stock\na,A,600,JPY,10", options, &products).expect("a plan")
    };
    for (group, ids, id, action) in [
        (Some("sat"), &["fri.a"][..], "sat.a", "create"),
        (Some("sat"), &["fri.a", "sat.a"], "sat.a", "update"),
        (None, &["fri.a", "a"], "a", "update"),
    ] {
        let plan = import(group, ids);
        assert_eq!(planned_values(&plan, "/id"), json!([id]));
        assert_eq!(planned_values(&plan, "/action"), json!([action]));
        assert_warns(&plan, "the group fri also sells this SKU");
    }
    assert_first_invalid_row(&import(None, &["fri.a", "sat.a"]), 2, "sku", "--group");
}

#[test]
fn price_below_the_providers_minimum_needs_carts() {
    let file = "sku,name,price,stock\nadult,Adult,30,5\ninfant,Infant,0,5\n";
    assert_first_invalid_row(&plan_import(file), 3, "price", "group that has carts");
    let options = ParseOptions { group: Some("with-carts".to_owned()), ..euro_parse_options() };
    assert_eq!(try_plan_import(file, options, &[]).expect("readable")["invalid"], json!([]));
}

fn plan_drop(rows: &str, products: &[ProductJson]) -> serde_json::Value {
    let options =
        ParseOptions { group: Some("drop".to_owned()), default_stock: Some(1), ..ParseOptions::default() };
    let rows = String::from_iter(rows.split(';').map(|row| format!("{row},500,JPY\n")));
    try_plan_import(format!("group,sku,name,price,currency\n{rows}"), options, products).expect("a plan")
}

#[test]
fn new_articles_are_titled_by_their_names_and_keep_the_files_order() {
    for (rows, titles) in [
        (
            "hoodie,m,Aurora Hoodie – M;hoodie,l,Aurora Hoodie – L;cap,c,Aurora Cap",
            ["Aurora Hoodie", "Aurora Hoodie", "Aurora Cap"],
        ),
        ("tee,m,Logo Tee M;tee,l,Logo Tee L;Wool hat,c,Hat – grey", ["Logo Tee", "Logo Tee", "Wool hat"]),
        ("tee,m,Size M;tee,l,Size L;cap,c,Aurora – Cap", ["Tee", "Tee", "Aurora – Cap"]),
        (
            "a-1,r,Wool Scarf Red;a-1,b,Wool Scarf Blue;kappe,c,Aurora Cap",
            ["Wool Scarf", "Wool Scarf", "Aurora Cap"],
        ),
        ("logo-tee,s,Black / S;logo-tee,m,Black / M;sock,a,Sock size 10", ["Logo tee", "Logo tee", "Sock"]),
        ("tee-m,m,Tee – M;tee-m,l,Tee – L;tee-w,s,Tee – S", ["tee-m", "tee-m", "tee-w"]),
    ] {
        let plan = plan_drop(rows, &[]);
        assert_eq!(planned_values(&plan, "/product/article"), json!(titles));
        assert_eq!(planned_values(&plan, "/product/position"), json!([100, 200, 300]));
    }
}

#[test]
fn added_variant_joins_its_article_and_changes_no_other() {
    for (title, position, inserted, appended) in
        [("Logo Tee", Some(200), Some(100), Some(300)), ("tee", None, None, None)]
    {
        let stored = [ProductJson {
            article: Some(title.to_owned()),
            position,
            ..existing_product("drop.tee_a", "open")
        }];
        let plan = plan_drop("tee,b,New Tee – XS;tee,a,A", &stored);
        assert_eq!(planned_values(&plan, "/action"), json!(["create", "unchanged"]));
        assert_eq!(planned_values(&plan, "/product/position"), json!([inserted, null]));
        let product = &plan_drop("tee,b,New Tee – XL", &stored)["products"][0]["product"];
        assert_eq!(json!([product["article"], product["position"]]), json!([title, appended]));
    }
}
