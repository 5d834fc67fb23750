//! Tests that a shop's columns for price, stock, visibility and variants are read, or else stop the import.

use super::*;
use crate::StockMeaning;

/// Returns the values at `pointer` in the products that `file` creates, all of whose rows must be valid.
#[track_caller]
pub(super) fn created(file: &str, options: ParseOptions, pointer: &str) -> Value {
    let plan = try_plan_import(file, options, &[]).expect("a plan");
    assert_eq!(plan["invalid"], json!([]), "{file}");
    planned_values(&plan, &format!("/product{pointer}"))
}

#[track_caller]
pub(super) fn assert_stops(file: &str, options: ParseOptions, remedy: &str) {
    let error = try_plan_import(file, options, &[]).expect_err(file).to_string();
    assert!(error.contains(remedy), "{error}");
}

#[track_caller]
pub(super) fn assert_warns(plan: &Value, header: &str) {
    let mut warnings = plan["warnings"].as_object().expect("warnings").keys();
    assert!(warnings.any(|warning| warning.contains(&format!("\"{header}"))), "{header}: {plan}");
}

pub(super) fn with_columns(mappings: &[&str], ignored: &[&str]) -> ParseOptions {
    ParseOptions {
        mapped_columns: mappings.iter().map(|text| crate::parse_mapping(text).expect("a mapping")).collect(),
        ignored_columns: ignored.iter().map(|&header| header.to_owned()).collect(),
        ..euro_parse_options()
    }
}

pub(super) fn at_locations(names: &[&str]) -> ParseOptions {
    ParseOptions { locations: names.iter().map(|&name| name.to_owned()).collect(), ..euro_parse_options() }
}

fn opening(time: &str) -> ParseOptions {
    ParseOptions { default_opens_at: time.parse().ok(), ..euro_parse_options() }
}

#[test]
fn only_units_that_can_be_sold_become_stock() {
    let current = "Unavailable (not editable),Committed (not editable),Available (not editable),On hand (current),On hand (new)";
    for (headers, cells, stock) in [
        ("Unavailable,Committed,Available,On hand", "1,6,3,10", 3),
        ("Unavailable,Committed,Available,On hand", "0,9,1,10", 1),
        (current, "1,6,3,10,", 3),
        (current, "1,6,3,10,20", 13),
        (current, "not stocked,not stocked,not stocked,not stocked,", 0),
        ("Committed,On hand", "6,10", 4),
        ("Stock,Available", "3,3", 3),
        ("Stock,Availability", "10,https://schema.org/OutOfStock", 0),
        ("Stock,Availability", "10,Discontinued", 0),
        ("Stock,Available", "10,1", 10),
        ("Stock,Available", "10,in May", 10),
        ("Stock,Available", "10,no", 0),
        ("Qty (pcs),Quantity (product.metafields.custom.quantity)", "5,12", 5),
        ("qty,is_in_stock", "5,0", 0),
    ] {
        let file = format!("Handle,Title,SKU,Price,{headers}\na,A,a,5,{cells}");
        assert_eq!(created(&file, euro_parse_options(), "/stock"), json!([stock]), "{file}");
    }
    for (headers, cells, column, cause) in [
        ("Unavailable,Committed,Available,On hand", "1,6,3,20", "Available", "--ignore \\\"Available"),
        ("Stock,Reserved", "10,6", "Stock", "--map \\\"Stock=on_hand"),
        ("Stock,On hand", "30,5", "Stock", "--ignore"),
        ("Stock,Reserved", "10,yes", "Reserved", "--ignore"),
        ("Committed,On hand", "11,10", "On hand", "committed"),
        ("In stock", "12", "In stock", "--map"),
        ("Quantity (product.metafields.custom.quantity)", "12", "stock", "missing"),
    ] {
        assert_first_invalid_row(
            &plan_import(format!("Handle,Title,SKU,Price,{headers}\na,A,a,5,{cells}")),
            2,
            column,
            cause,
        );
    }
}

#[test]
fn inventory_export_sets_an_existing_products_stock() {
    let file = "Handle,Title,SKU,Location,Unavailable,Committed,Available,On hand\nshoe,A,a,Shop,1,6,3,10";
    let options = ParseOptions { stock_meaning: Some(StockMeaning::OnHand), ..ParseOptions::default() };
    let plan = try_plan_import(file, options, &[import_planning::existing_product("shoe.a", "open")])
        .expect("a plan");
    assert_eq!(planned_values(&plan, "/adjustment/on_hand"), json!([3]));
}

#[test]
fn several_locations_need_a_choice() {
    let file = "Handle,Title,Option1 Value,Price,Location,Available\n\
        a,A,S,5,Shop,1\na,A,S,5,Depot,20\na,A,S,5,Outlet,300\na,A,M,5,Shop,4\na,A,M,5,Depot,not stocked";
    assert_stops(file, euro_parse_options(), r#""Depot", "Outlet", "Shop"; pass --location"#);
    assert_stops(file, at_locations(&["Attic"]), "no location \"Attic\"");
    assert_eq!(created(file, at_locations(&["depot"]), "/stock"), json!([20, 0]));
    assert_eq!(created(file, at_locations(&["Shop", "Depot"]), "/stock"), json!([21, 4]));

    let column_each = "Handle,Title,Price,HS Code,COO,Shop,Depot\na,A,5,,,1,20";
    assert_stops(column_each, euro_parse_options(), r#""Shop", "Depot"; pass --location"#);
    assert_eq!(created(column_each, at_locations(&["Depot"]), "/stock"), json!([20]));
    assert_eq!(created(column_each, at_locations(&["Depot", "Shop"]), "/stock"), json!([21]));
    for (row, column, cause) in
        [("5,Depot,-2", "Location", "row 3 is invalid"), ("6,Depot,2", "Price", "another price")]
    {
        let file = format!("SKU,Name,Price,Location,Stock\na,A,5,Shop,1\na,A,{row}");
        let plan = try_plan_import(file, at_locations(&["Shop", "Depot"]), &[]).expect("a plan");
        assert_eq!(plan["products"], json!([]));
        assert_first_invalid_row(&plan, 2, column, cause);
    }
    let shelves = "sku,name,price,stock,location\na,A,5,1,Shelf 1\nb,B,5,2,Shelf 2";
    assert_eq!(created(shelves, euro_parse_options(), "/stock"), json!([1, 2]));
}

#[test]
fn price_is_the_one_at_the_opening() {
    let file = "Type,SKU,Name,Stock,Regular price,Sale price,Date sale price starts,Date sale price ends\n\
        simple,a,A,1,50,30,2031-01-15,2031-01-16";
    for (time, amount) in [
        ("", 5000),
        ("2031-01-14T22:59:59Z", 5000),
        ("2031-01-14T23:00:00Z", 3000),
        ("2031-01-16T22:59:59Z", 3000),
        ("2031-01-16T23:00:00Z", 5000),
    ] {
        assert_eq!(created(file, opening(time), "/price/amount"), json!([amount]), "{time}");
    }
    let ends_first = "sku,name,stock,price,sale price,sale ends,opens_at\na,A,1,50,30,2030-12-31,2031-01-15";
    assert_eq!(created(ends_first, euro_parse_options(), "/price/amount"), json!([5000]));

    let april_or_july = "Type,sku,name,stock,regular price,sale price,sale ends,opens_at\nsimple,a,A,1,50,30,7/4/31,2031-05-01";
    assert_first_invalid_row(&plan_import(april_or_july), 2, "sale ends", "ambiguous");

    // The product opens on 2031-01-01, whatever the option says.
    let file = "sku,price,sale price,sale starts\na,900,700,2031-01-01T00:00Z";
    let options = ParseOptions { default_currency: None, ..opening("2030-07-01T00:00:00Z") };
    let plan = try_plan_import(file, options, &[import_planning::existing_product("a", "scheduled")])
        .expect("a plan");
    assert_eq!(planned_values(&plan, "/patch/price/amount"), json!([700]));
}

#[test]
fn sale_price_is_read_in_every_layout() {
    for (headers, cells, amount) in [
        ("price,sale price", "50,30", 3000),
        ("regular price,sale price,group", "50,30,tee", 3000),
        ("Price,Sale Price", "50,0.00", 5000),
        ("Regular price,Sale Price", "50,0", 5000),
        ("Price,Sale Price", "50,N/A", 5000),
        ("price,sale price,sale end date", "50,30,2020-01-05", 5000),
        ("price,special_price,special_price_to_date", "50,30,7/4/16", 5000),
        ("price,special_price,special_price_from_date,special_price_to_date", "50,30,11/3/20,1/16/77", 3000),
        ("Price,Sale Price", "50,60", 5000),
        ("Price,Sale Price,On Sale", "50,30,No", 5000),
        ("Handle,Variant Price,Sale price", "a,50,30", 3000),
    ] {
        let file = format!("sku,name,stock,{headers}\na,A,1,{cells}");
        assert_eq!(created(&file, euro_parse_options(), "/price/amount"), json!([amount]), "{file}");
    }
}

#[test]
fn woocommerce_variations_are_named_by_their_attributes() {
    let plan = plan_import(
        "ID,Type,Name,Stock,Regular price,Parent,Attribute 1 name,Attribute 1 value(s),Attribute 2 name,Attribute 2 value(s)\n\
        100,variable,Red Wing,,,,Color,\"Red, Black\",Size,\"S, M\"\n\
        101,variation,Red Wing,1,5,id:100,Color,Red,Size,S\n\
        102,variation,\"Red Wing - Black, M\",1,5,id:100,Color,Black,Size,M\n\
        103,variation,Red Wing - Red,1,5,id:100,Color,Red,Size,",
    );
    assert_eq!(planned_values(&plan, "/product/name"), json!(["Red Wing - Red / S", "Red Wing - Black, M"]));
    assert_eq!(plan["products"][0]["id"].as_str().map(|id| id.ends_with(".id-101-fc08ae33")), Some(true));
    assert_first_invalid_row(&plan, 5, "Stock", "every Size shares one stock");
}

#[test]
fn translated_woocommerce_headers_are_read() {
    let rows = "variable,cap,Cap,1,,,,,,\"S, M\"\nvariation,cap-s,Cap,0,4,30,50,2031-01-01,cap,S";
    for headers in [
        "Type,UGS,Nom,Publié,Stock,Tarif promo,Tarif régulier,Date de fin de promo,Parent,Valeur(s) de l’attribut 1 ",
        "Typ,Artikelnummer,Name,Veröffentlicht,Bestand,Angebotspreis,Regulärer Preis,\"Datum, an dem Angebotspreis endet\",\
         Übergeordnetes Produkt,Attribut 1 Wert(e)",
        "Tipo,SKU,Nombre,Publicado,Inventario,Precio rebajado,Precio normal,Día en que termina el precio rebajado,Superior,\
         Valor(es) del atributo 1",
    ] {
        let plan = plan_import(format!("{headers}\n{rows}"));
        let expected = json!({
            "sku": "cap-s", "name": "Cap - S", "stock": 4, "price": {"amount": 3000, "currency": "eur"},
            "payment": "provider", "draft": true, "position": 100, "opens_at": null, "max_per_buyer_in_group": null,
        });
        assert_eq!(planned_values(&plan, "/product"), json!([expected]), "{plan}");
        assert_eq!(plan["ignored_columns"], json!([]));
    }
}

#[test]
fn magento_export_keeps_status_price_and_variants() {
    let file = "sku,store_view_code,product_type,name,description,product_online,visibility,price,special_price,qty,\
        configurable_variations\n\
        mug,,simple,Mug,<p>Big &amp; <b>red</b></p>,2,\"Catalog, Search\",40.0000,25.0000,7.0000,\n\
        mug,de,simple,Tasse,,,,,,,\n\
        tee-s,,simple,Tee S,,1,Not Visible Individually,20,,3,\n\
        tee,,configurable,Tee,Soft,1,\"Catalog, Search\",,,0,\"sku=tee-s,size=S\"\n\
        part,,simple,Part,,1,Not Visible Individually,5,,9,";
    let plan = plan_import(file);
    assert_eq!(planned_values(&plan, "/id"), json!(["mug", "tee.tee-s", "part"]), "{plan}");
    assert_eq!(planned_values(&plan, "/product/draft"), json!([true, null, true]));
    assert_eq!(planned_values(&plan, "/product/price/amount"), json!([2500, 2000, 500]));
    assert_eq!(planned_values(&plan, "/product/description"), json!(["Big & red", "Soft", null]));
}

#[test]
fn other_shops_are_read_as_plain_sheets() {
    let file = "Title,Description,SKU,Option Value 1,Price,Stock,Visible\nTee,<p>Soft</p>,t1,S,5,1,No\n,,t2,M,5,2,\nCap,a <b> c,c1,,5,3,Yes";
    let plan = plan_import(file);
    assert_eq!(planned_values(&plan, "/id"), json!(["Tee.t1", "Tee.t2", "c1"]));
    assert_eq!(planned_values(&plan, "/product/name"), json!(["Tee - S", "Tee - M", "Cap"]));
    assert_eq!(planned_values(&plan, "/product/draft"), json!([true, true, null]));
    assert_eq!(planned_values(&plan, "/product/description"), json!(["Soft", "Soft", "a <b> c"]));
    let named = plan_import("name,sku,Option1 Value,price,stock,hidden\nTee S,a,S,5,1,yes\nTee M,b,M,5,1,no");
    assert_eq!(planned_values(&named, "/id"), json!(["a", "b"]));
    assert_eq!(planned_values(&named, "/product/name"), json!(["Tee S", "Tee M"]));
    assert_eq!(planned_values(&named, "/product/draft"), json!([true, null]));
}

#[test]
fn column_that_would_change_the_sale_must_be_mapped_or_ignored() {
    for (header, value, harmless) in [
        ("discountValue", "10", "0.0"),
        ("Discount percent", "20%", ""),
        ("Parent SKU", "tee", ""),
        ("Item Type", "SKU", "Product"),
        ("Enabled", "no", "1"),
        ("Lager", "5", "1"),
        ("Promo until", "2020-01-05", "soon"),
    ] {
        let file =
            |value| format!("sku,name,price,sale price,stock,published,{header}\na,A,60,50,1,true,{value}");
        assert_stops(&file(value), euro_parse_options(), &format!("--ignore \"{header}\""));
        assert_eq!(created(&file(value), with_columns(&[], &[header]), "/price/amount"), json!([5000]));
        assert_eq!(created(&file(harmless), euro_parse_options(), "/price/amount"), json!([5000]));
    }
    assert_stops(
        "sku,name,Preis,Quantity (per box)\na,A,5,12",
        euro_parse_options(),
        "may or may not be the stock",
    );
    let two_prices = "Type,sku,name,stock,regular price,price\nsimple,a,A,1,50,30";
    assert_stops(two_prices, euro_parse_options(), "--map \"price=FIELD\"");
    assert_eq!(created(two_prices, with_columns(&["price=sale_price"], &[]), "/price/amount"), json!([3000]));
}

#[test]
fn invalid_cell_of_a_plain_sheet_is_an_error_that_names_its_column() {
    for (headers, cells, column, remedy) in [
        ("stock,On hand", "50,5", "stock", "--ignore"),
        ("stock,Reserved", "50,6", "stock", "=on_hand"),
        ("stock,Reserved", "50,for Jo", "Reserved", "--ignore"),
        ("stock,Visibility", "50,members", "Visibility", "--ignore"),
        ("stock,Archived", "50,2029-01-01", "Archived", "--ignore"),
        ("stock,Image link", "50,a.jpg", "Image link", "--ignore"),
        ("stock,Sale price", "50,ask Jo", "Sale price", "--ignore"),
        ("stock,Sale price,Sale ends", "50,4,Easter", "Sale ends", "--ignore"),
        ("stock,published", "1,maybe", "published", "true or false"),
        ("Lager", "Berlin", "Lager", "not a number"),
        ("In stock", "12", "In stock", "--map"),
    ] {
        assert_first_invalid_row(
            &plan_import(format!("sku,name,price,{headers}\na,A,5,{cells}")),
            2,
            column,
            remedy,
        );
    }
    assert_stops("sku,name,price,Stock (A),Stock (B)\na,A,5,1,2", euro_parse_options(), "may or may not be");
}

#[test]
fn ids_can_come_from_the_sku_alone() {
    let file = "sku,name,price,stock,Option1 Value,group\nA,Tee,5,1,S,\nB,Tee,5,1,M,\nC,Cap,5,1,M,cap";
    let options = ParseOptions { sku_ids: true, ..euro_parse_options() };
    assert_eq!(planned_values(&plan_import(file), "/id"), json!(["Tee.A", "Tee.B", "cap.C"]));
    let plan = try_plan_import(file, options.clone(), &[]).expect("a plan");
    assert_eq!(planned_values(&plan, "/id"), json!(["A", "B", "cap.C"]));
    assert_eq!(planned_values(&plan, "/product/name"), json!(["Tee - S", "Tee - M", "Cap - M"]));
    assert_stops(SHOPIFY_CSV, options, "remove --sku-ids");
}

#[test]
fn title_row_or_worksheet_that_resembles_products_is_skipped() {
    let titled = "ID,7,Location,Berlin\nsku,name,price,stock\na,A,5,1";
    assert_eq!(created(titled, euro_parse_options(), "/stock"), json!([1]));
    let worksheet = |rows: [&str; 2]| {
        let cell = |text| format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#);
        rows.map(|row| format!("<row>{}</row>", String::from_iter(row.split(' ').map(cell)))).concat()
    };
    let shelves = worksheet(["SKU Location", "a Attic"]);
    let plan = plan_import(build_workbook(&[&shelves, &worksheet(["sku name price stock", "a A 5 1"])]));
    assert_eq!(planned_values(&plan, "/product/stock"), json!([1]));
    assert_warns(&plan, "S0");
}

#[test]
fn mapping_names_unknown_columns() {
    let file = "Winter list\n#;Vare;Pris (EUR);Antall;Farge\n7;Lue;19,90;4;rød";
    let Err(Error::Columns(message, columns)) = try_plan_import(file, euro_parse_options(), &[]) else {
        panic!("the headers are unknown")
    };
    assert_eq!((message.code(), columns.len(), &*columns[1].header), (Some("mapping_needed"), 5, "Vare"));
    assert!(message.to_string().contains("--map") && !message.for_api().contains("--"), "{message}");

    let mappings = ["#=sku", "vare=name", "Pris (EUR) = price", "Antall=stock", "Farge=metadata.color"];
    let expected = json!({
        "sku": "7", "name": "Lue", "stock": 4, "price": {"amount": 1990, "currency": "eur"}, "payment": "provider",
        "metadata": {"color": "rød"}, "opens_at": null, "max_per_buyer_in_group": null,
    });
    assert_eq!(created(file, with_columns(&mappings, &[]), ""), json!([expected]));
    for (mapping, ignored, cause) in [
        ("Cost=price", "name", "no column \"Cost\""),
        ("price=cost", "name", "not a field"),
        ("price=stock", "Price", "twice"),
    ] {
        assert_stops("sku,name,price\na,A,1", with_columns(&[mapping], &[ignored]), cause);
    }
}

#[test]
fn likely_mistakes_get_a_warning_that_names_the_effect() {
    let warnings = |zone, rows: &str| {
        let options =
            ParseOptions { timezone: crate::time::parse_zone(zone).ok(), ..opening("2030-07-01T00:00:00Z") };
        let plan = try_plan_import(format!("name,price,stock,sku,group,closes_at\n{rows}"), options, &[]);
        plan.expect("a plan")["warnings"].to_string()
    };
    assert!(warnings("UTC", "A,1,1,a,cap,\nB,1,1,b,Cap,").contains("cap and Cap are different groups"));
    assert!(warnings("UTC", "A,1,1,a,,2031-07-01").contains("last day is lost"));
    assert!(
        warnings("est", "A,1,1,a,,2031-07-01 10:00")
            .contains("an hour later on the clocks of America/New_York")
    );
    assert!(warnings("Etc/GMT+2", "A,1,1,a,,2031-07-01 10:00").contains("is UTC-02"));
    for (zone, time) in
        [("EST", "2031-01-01 00:00"), ("EST", "2031-07-01T10:00-04:00"), ("UTC", "July 1 2031 12 am")]
    {
        assert_eq!(warnings(zone, &format!("A,1,1,a,,{time}")), "{}", "{time}");
    }
    let warning = |id: &str| crate::buyers::decimal_ids_warning(&[id.to_owned()]);
    assert!(warning("1042.0").is_some_and(|text| text.contains("does not admit the buyer 1042;")));
    assert_eq!([warning("1042"), warning("v1.0"), warning("10.5")], [None, None, None]);
}
