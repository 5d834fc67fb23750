//! Compares what the importer makes of generated files with the recorded results. See `guesses/README.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::{env, fs};

use super::*;
use crate::{StockMeaning, buyers, codes};

const WARNING: &str = "warning ";

/// One line for each product, refusal and kind of warning.
type Outcome = Vec<String>;

#[test]
fn guesses_are_the_recorded_ones() {
    let outcomes = Vec::from_iter(cases().into_iter().map(|case| (run(&case), case)));
    if env::var_os("RECORD_GUESSES").is_some() {
        let entries = outcomes.iter().map(|(outcome, case)| format_entry(case, outcome));
        fs::write(path("results.txt"), String::from_iter(entries)).expect("a writable file");
    }
    let mut recorded = parse_entries(&read("results.txt"));

    let mut faults = Vec::new();
    for (outcome, case) in &outcomes {
        let expected = recorded.remove(case).unwrap_or_else(|| panic!("repeated or not recorded: {case}"));
        if *outcome != expected {
            faults.push(format_entry(case, outcome) + &format_entry("but expected", &expected));
        }
    }
    faults.extend(recorded.keys().map(|case| format!("not in cases.txt: {case}")));

    assert!(faults.is_empty(), "see catalog/guesses/README.md\n\n{}", faults.join("\n"));
}

#[test]
fn second_import_of_a_sheet_changes_nothing() {
    for text in cases() {
        let case = Case::parse(&text);
        let Ok(first) = case.plan(&[]) else { continue };
        let created = items(&first["products"]).map(|step| {
            let mut fields = step["product"].clone();
            fields["id"] = step["id"].clone();
            live_product(&fields)
        });

        let second = case.plan(&Vec::from_iter(created)).expect(&text);
        assert!(items(&second["products"]).all(|step| step["action"] == "unchanged"), "{text}\n{second}");
    }
}

fn path(name: &str) -> String {
    format!("{}/guesses/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).expect(name)
}

fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn cases() -> Vec<String> {
    content_lines(&read("cases.txt")).flat_map(expand).collect()
}

/// Returns every combination of the alternatives, which are written `<<a~b>>`.
fn expand(template: &str) -> Vec<String> {
    let Some((start, rest)) = template.split_once("<<") else { return vec![template.to_owned()] };
    let (choices, end) = rest.split_once(">>").expect(template);
    choices.split('~').flat_map(|choice| expand(&format!("{start}{choice}{end}"))).collect()
}

fn format_entry(case: &str, outcome: &Outcome) -> String {
    format!("{case}\n  {}\n", outcome.join("\n  "))
}

fn parse_entries(text: &str) -> BTreeMap<String, Outcome> {
    let lines = Vec::from_iter(content_lines(text));
    let entries = lines.chunk_by(|_, next| next.starts_with("  "));
    let outcome = |lines: &[&str]| lines.iter().map(|line| line.trim_start().to_owned()).collect();
    entries.map(|entry| (entry[0].to_owned(), outcome(&entry[1..]))).collect()
}

#[derive(Default)]
struct Case<'a> {
    kind: &'a str,
    file: Vec<u8>,
    options: ParseOptions,
    column: Option<&'a str>,
    products: Vec<ProductJson>,
}

impl<'a> Case<'a> {
    fn parse(text: &'a str) -> Case<'a> {
        let mut parts = text.split(" :: ");
        let mut command = parts.next().expect(text).split(" --");
        let file = parts.next().expect(text).replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t");
        let mut case = Case {
            kind: command.next().expect(text),
            file: file.clone().into_bytes(),
            products: parts.map(|json| live_product(&serde_json::from_str(json).expect(text))).collect(),
            ..Case::default()
        };

        let options = &mut case.options;
        options.default_currency = Some("EUR".to_owned());
        for flag in command {
            match flag.split_once(' ').unwrap_or((flag, "")) {
                ("column", name) => case.column = Some(name),
                ("currency", code) => options.default_currency = Some(code.to_owned()),
                ("decimal-separator", mark) => options.decimal_separator = mark.chars().next(),
                ("encoding", name) => options.encoding = Some(name.to_owned()),
                ("group", name) => options.group = Some(name.to_owned()),
                ("ignore", header) => options.ignored_columns.push(header.to_owned()),
                ("location", name) => options.locations.push(name.to_owned()),
                ("map", pair) => options.mapped_columns.push(crate::parse_mapping(pair).expect(text)),
                ("no-currency", "") => options.default_currency = None,
                ("opens-at", time) => options.default_opens_at = Some(time.parse().expect(text)),
                ("payment", mode) => options.default_payment_mode = Some(mode.to_owned()),
                ("saved-as", format) => case.file = save_as(&file, format),
                ("sheet", name) => options.sheet = Some(name.to_owned()),
                ("sku-ids", "") => options.sku_ids = true,
                ("stock", units) => options.default_stock = Some(units.parse().expect(text)),
                ("stock-is", "on-hand") => options.stock_meaning = Some(StockMeaning::OnHand),
                ("stock-is", "total") => options.stock_meaning = Some(StockMeaning::Total),
                ("timezone", name) => options.timezone = Some(crate::time::parse_zone(name).expect(text)),
                _ => panic!("unknown flag --{flag}"),
            }
        }
        case
    }

    fn plan(&self, products: &[ProductJson]) -> Result<Value, Error> {
        try_plan_import(&self.file, self.options.clone(), products)
    }
}

impl Case<'_> {
    fn text(&self) -> String {
        crate::text::decode(&self.file, None).expect("a list is text").0.into_owned()
    }
}

fn save_as(text: &str, format: &str) -> Vec<u8> {
    let cell = |text: &str| match text.parse::<f64>() {
        Ok(_) => format!("<c><v>{text}</v></c>"),
        Err(_) => format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#),
    };
    let row = |line: &str| format!("<row>{}</row>", String::from_iter(line.split(',').map(cell)));
    match format {
        "xlsx" => {
            let sheets = Vec::from_iter(text.split("\n\n").map(|it| String::from_iter(it.lines().map(row))));
            build_workbook(&Vec::from_iter(sheets.iter().map(String::as_str)))
        }
        "utf-16" => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        "tabs" => text.replace(',', "\t").into_bytes(),
        ";" | "|" => text.replace(',', format).into_bytes(),
        label => encoding_rs::Encoding::for_label(label.as_bytes()).expect(label).encode(text).0.into_owned(),
    }
}

fn live_product(fields: &Value) -> ProductJson {
    let stock = fields["stock"].as_u64().unwrap_or(3);
    let mut product = json!({
        "name": "Tee", "price": {"amount": 500, "currency": "eur"}, "payment": "provider", "max_per_buyer": 1,
        "hold_seconds": 600, "revision": 1, "status": if fields["paused"] == true { "paused" } else { "open" },
        "current_stock": {"total": stock, "available": stock, "held": 0, "sold": 0},
    });
    for (field, value) in fields.as_object().expect("fields") {
        product[field] = value.clone();
    }
    serde_json::from_value(product).expect("a product")
}

fn run(text: &str) -> Outcome {
    let case = Case::parse(text);
    let list = match case.kind {
        "sheet" => return run_sheet(&case),
        "buyers" => buyers::parse_file(&case.text(), &buyers::BUYER_IDS, case.column).map(|ids| (ids, false)),
        "codes" => codes::parse_file(&case.text(), case.column)
            .map(|list| (list.codes, !list.notes.is_empty() || !list.column_warnings.is_empty())),
        kind => panic!("unknown kind {kind}"),
    };
    match list {
        Ok((entries, false)) => vec![entries.join(" ")],
        Ok((entries, true)) => vec![entries.join(" "), format!("{WARNING}-")],
        Err(buyers::Error::InvalidRow(row, _)) => vec![format!("refused row {row}")],
        Err(_) => vec!["refused".to_owned()],
    }
}

fn run_sheet(case: &Case<'_>) -> Outcome {
    let plan = match try_plan(&case.file, case.options.clone(), &case.products) {
        Ok(plan) => plan,
        Err(error) => return vec![format!("refused {}", error.message().code().unwrap_or("-"))],
    };
    let report = plan.report;

    let fields = Vec::from_iter(report.columns.iter().map(|column| column.field.as_deref().unwrap_or("-")));
    let mut lines = vec![format!("{} {}", compact(&json!(report.layout)), fields.join(","))];
    for step in items(&json!(plan.products)) {
        let parts = ["row", "action", "id", "product", "patch", "adjustment"].map(|key| &step[key]);
        lines.push(Vec::from_iter(parts.into_iter().filter(|part| !part.is_null()).map(compact)).join(" "));
    }
    for error in &report.invalid {
        let column = error.column.as_deref().unwrap_or("-");
        lines.push(format!("{} invalid {column} {}", error.row, error.code.unwrap_or("-")));
    }
    let codes = BTreeSet::from_iter(report.warnings.keys().map(|warning| warning.code().unwrap_or("-")));
    lines.extend(codes.iter().map(|code| format!("{WARNING}{code}")));
    lines
}

/// Writes JSON without quotes. The order of keys would otherwise depend on a feature of `serde_json`.
fn compact(value: &Value) -> String {
    let mut value = value.clone();
    value.sort_all_objects();
    value.to_string().replace('"', "")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().expect("a list").iter()
}
