//! Helpers for the end-to-end catalog tests. Those tests parse a product file and check the plan for
//! importing it.

mod counts;
mod doubtful_columns;
mod file_parsing;
mod frozen_guesses;
mod import_planning;
mod locations_and_variants;
mod recounts;
mod shop_columns;
mod warnings;

use std::io::{Cursor, Write};
use std::num::NonZeroU16;

use api_model::ProductJson;
use serde_json::{Value, json};

use crate::{Catalog, ClusterState, Error, ImportPlan, ParseOptions};

const SHOPIFY_CSV: &str = include_str!("../../examples/shopify-products.csv");

fn euro_parse_options() -> ParseOptions {
    ParseOptions {
        default_currency: Some("EUR".to_owned()),
        timezone: crate::time::parse_zone("Europe/Berlin").ok(),
        ..ParseOptions::default()
    }
}

/// Plans the import of `file` into a cluster that already has `products`, and returns the plan as JSON. The
/// current time is fixed at 2030-06-15.
fn try_plan_import(
    file: impl AsRef<[u8]>,
    options: ParseOptions,
    products: &[ProductJson],
) -> Result<Value, Error> {
    try_plan(file.as_ref(), options, products).map(|plan| json!(plan))
}

fn try_plan(file: &[u8], options: ParseOptions, products: &[ProductJson]) -> Result<ImportPlan, Error> {
    let charge_limits = |currency: engine::Currency| {
        (currency.to_string() != "kpw").then_some(engine::AmountLimits { min: 50, max: 99_999_999, step: 1 })
    };
    let has_carts = options.group.as_deref() == Some("with-carts");
    let catalog = Catalog::parse(file, options, "2030-06-15T12:00:00Z".parse().expect("a time"))?;
    catalog.plan(ClusterState {
        products,
        shard_count: NonZeroU16::MIN,
        has_carts,
        charge_limits: Some(charge_limits),
    })
}

fn plan_import(file: impl AsRef<[u8]>) -> Value {
    try_plan_import(file, euro_parse_options(), &[]).expect("a readable file")
}

/// Collects the value at the JSON `pointer` from each entry in the plan's `products`.
fn planned_values(plan: &Value, pointer: &str) -> Value {
    plan["products"].as_array().expect("steps").iter().map(|step| json!(step.pointer(pointer))).collect()
}

#[track_caller]
fn assert_first_invalid_row(plan: &Value, row: usize, column: &str, message_fragment: &str) {
    let issue = &plan["invalid"][0];
    assert_eq!((&issue["row"], issue["column"].as_str().unwrap_or("")), (&json!(row), column), "{plan}");
    assert!(issue["message"].to_string().contains(message_fragment), "{issue}");
}

/// Returns the rows of the warnings that contain `fragment`.
fn warned_rows(plan: &Value, fragment: &str) -> Value {
    let warnings = plan["warnings"].as_object().expect("warnings").iter();
    let matching = warnings.filter(|(message, _)| message.contains(fragment));
    matching.flat_map(|(_, rows)| rows.as_array().expect("rows").clone()).collect()
}

/// Builds an XLSX file with the worksheets `S0`, `S1`, and so on. Each entry of `sheets` is the XML of one
/// worksheet's rows. Cell style 1 is a date.
fn build_workbook(sheets: &[&str]) -> Vec<u8> {
    const RELATIONSHIPS_NAMESPACE: &str =
        "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, xml: &str| {
        archive.start_file(name, zip::write::SimpleFileOptions::default()).expect("an entry");
        archive.write_all(xml.as_bytes()).expect("written");
    };
    let (mut sheets_xml, mut relationships_xml) = (String::new(), String::new());
    for (n, rows) in sheets.iter().enumerate() {
        add(
            &format!("xl/worksheets/{n}.xml"),
            &format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        );
        sheets_xml += &format!(r#"<sheet name="S{n}" sheetId="{n}" r:id="r{n}"/>"#);
        relationships_xml += &format!(
            r#"<Relationship Id="r{n}" Type="{RELATIONSHIPS_NAMESPACE}/worksheet" Target="worksheets/{n}.xml"/>"#
        );
    }
    add(
        "_rels/.rels",
        &format!(
            r#"<Relationships><Relationship Id="r" Type="{RELATIONSHIPS_NAMESPACE}/officeDocument" Target="xl/workbook.xml"/></Relationships>"#
        ),
    );
    add(
        "xl/workbook.xml",
        &format!(r#"<workbook xmlns:r="{RELATIONSHIPS_NAMESPACE}"><sheets>{sheets_xml}</sheets></workbook>"#),
    );
    add("xl/_rels/workbook.xml.rels", &format!("<Relationships>{relationships_xml}</Relationships>"));
    add(
        "xl/styles.xml",
        r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/></cellXfs></styleSheet>"#,
    );
    archive.finish().expect("an archive").into_inner()
}
