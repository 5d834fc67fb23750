//! Tests the `flashsale product` subcommands `put`, `update`, `adjust`, `pause`, `resume` and `schedule`.

use std::time::Duration;

use serde_json::json;

use crate::cli::catalog::CliFixture;

const PRODUCT_FLAGS: &str = "--name Bell --price 99 --currency EUR --stock 5 --payment external";

#[tokio::test]
async fn flags_accept_duration_units_local_times_and_any_sku() {
    let fixture = &CliFixture::start(1).await;
    fixture.run_expecting(
        &format!("product put bell {PRODUCT_FLAGS} --hold-seconds 5m --opens-at 2130-01-01T10:00:00+01:00"),
        0,
        "0.99 EUR",
    );
    let product = fixture.run_json("product show bell");
    assert_eq!(product["price"], json!({"amount": 99, "currency": "eur"}));
    assert_eq!(product["hold_seconds"], 300);
    assert_eq!(product["opens_at"], "2130-01-01T09:00:00.000Z");
    assert_eq!(fixture.run_json("product update bell --hold-seconds 10m")["hold_seconds"], 600);

    let set_local_time = "product update bell --timezone Europe/Berlin --opens-at";
    fixture.run_expecting(&format!("{set_local_time} '2130-07-01 10:00'"), 0, "2130-07-01T08:00:00.000Z");
    fixture.run_expecting(&format!("{set_local_time} '2030-03-31 02:30'"), 2, "does not exist");
    fixture.run_expecting(&format!("{set_local_time} '2030-10-27 02:30'"), 2, "occurs twice");
    fixture.run_expecting("product update bell --opens-at '2130-07-01 10:00'", 2, "--timezone");
    fixture.run_expecting("product update bell --currency eru", 0, "eru is not an ISO 4217 currency");

    for (n, sku) in
        ["Bell - Brass - 22/25", "Größe-M", "gid://shopify/ProductVariant/7"].into_iter().enumerate()
    {
        fixture.run_expecting(&format!("product put b{n}.x {PRODUCT_FLAGS} --sku '{sku}'"), 0, "created");
        for filter in [&format!("--sku '{sku}'"), &format!("--group b{n}")] {
            let is_listed = || async move {
                let table = fixture.run(&format!("product list {filter}")).stdout;
                table.lines().count() == 2 && table.contains(sku) && table.contains("0.99 EUR")
            };
            cluster::wait_until("only that product is listed", Duration::from_secs(30), is_listed).await;
        }
    }
    fixture.run_expecting("product list --sku Gro\u{308}ße-M", 0, "b1.x");
}

#[tokio::test]
async fn update_keeps_other_fields_and_put_reports_what_it_resets() {
    let fixture = CliFixture::start(1).await;
    fixture.run_json(&format!("product put bell {PRODUCT_FLAGS} --sku B --description Loud --metadata a=1 --metadata b=2 --opens-at 2130-01-01T09:00:00Z"));
    fixture.run_expecting("product update bell --price 150", 0, "changed price: 0.99 EUR -> 1.50 EUR");
    let product = fixture.run_json("product update bell --metadata a= --metadata c=3 --clear description");
    assert_eq!(
        json!([product["status"], product["description"], product["metadata"]]),
        json!(["scheduled", null, {"b": "2", "c": "3"}])
    );
    fixture.run_expecting("product update bell", 2, "nothing to update");
    fixture.run_expecting("product update bell --sku C --clear sku", 2, "conflicts");

    fixture.run_json("product update bell --hold-seconds 60");
    let cli_output =
        fixture.run_expecting(&format!("product put bell {PRODUCT_FLAGS}"), 0, "changed hold_seconds");
    assert!(
        !cli_output.stdout.contains("changed opens_at") && !cli_output.stdout.contains("changed sku"),
        "{}",
        cli_output.stdout
    );
    fixture.run_expecting(&format!("product put bell {PRODUCT_FLAGS}"), 0, "nothing changed");
}

#[tokio::test]
async fn product_put_accepts_edited_output_of_product_show() {
    let fixture = CliFixture::start(1).await;
    fixture.run_json(&format!("product put bell {PRODUCT_FLAGS} --sku B --paused"));
    let show = || fixture.run_json("product show bell").to_string();
    let encodings: [fn(String) -> Vec<u8>; 3] = [
        String::into_bytes,
        |text| format!("\u{feff}{text}").into_bytes(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for ((old, new), encode) in
        [("Bell", "Horn"), ("Horn", "Gong"), ("Gong", "Bell")].into_iter().zip(encodings)
    {
        let file = fixture.write_file(encode(show().replace(old, new)));
        let product = fixture.run_json(&format!("product put bell --file {file}"));
        assert_eq!([&product["name"], &product["sku"], &product["status"]], [new, "B", "paused"]);
    }
    let product_json = show();
    fixture.run_expecting(
        &format!("product put bell --price 1 --file {}", fixture.write_file(product_json)),
        2,
        "cannot be used with",
    );
}

#[tokio::test]
async fn group_flag_changes_every_product_in_the_group_and_preconditions_are_enforced() {
    let fixture = CliFixture::start(1).await;
    let ids = ["bell.s", "bell.m", "bells"];
    for id in ids {
        fixture.run_json(&format!("product put {id} {PRODUCT_FLAGS}"));
    }
    for (command, status) in [
        ("pause", "paused"),
        ("resume", "open"),
        ("schedule --opens-at 2130-01-01 --timezone UTC", "scheduled"),
        ("schedule --opens-at now", "open"),
    ] {
        fixture.run_expecting(&format!("product {command} --group bell"), 0, "2 of 2 products changed");
        assert_eq!(
            ids.map(|id| fixture.run_json(&format!("product show {id}"))["status"].take()),
            [status, status, "open"]
        );
    }
    fixture.run_expecting("product adjust bells --reason count --total 8 --if-match 1", 0, "+3 units");
    fixture.run_expecting("product adjust bells --reason count --on-hand 6 --expected-sold 0", 0, "-2 units");
    fixture.run_expecting("product adjust bells --reason count --on-hand 9 --expected-sold 1", 1, "412");
    fixture.run_expecting("product adjust bells --reason count --on-hand 9", 2, "--expected-sold");
    for command in [
        "pause",
        "resume",
        "archive",
        "update --price 1",
        "schedule --closes-at never",
        "adjust --delta 1 --reason count",
    ] {
        fixture.run_expecting(&format!("product {command} bells --if-match 99"), 1, "412");
    }
    fixture.run_expecting("product pause bells --if-match \u{201c}1\u{201d}", 2, "in double quotes");
    fixture.run_expecting("product pause --group bell --if-match 1", 2, "--if-match");
}

#[tokio::test]
async fn put_rejects_file_that_is_outdated_or_for_another_product() {
    let fixture = CliFixture::start(1).await;
    let product_json = fixture.run_json(&format!("product put bell {PRODUCT_FLAGS} --sku B")).to_string();
    fixture.run_json(&format!("product put horn {PRODUCT_FLAGS} --sku H"));
    let file = fixture.write_file(&product_json);
    fixture.run_expecting(&format!("product put horn --file {file}"), 2, "horn already exists");
    fixture.run_expecting(&format!("product put horn --if-match 1 --file {file}"), 2, "horn already exists");
    assert_eq!(fixture.run_json("product show horn")["sku"], "H");

    fixture.run_json("product schedule bell --opens-at 2130-01-01T00:00:00Z");
    fixture.run_expecting(&format!("product put bell --file {file}"), 2, "has revision 1, but bell is at 2");
    assert_eq!(fixture.run_json("product show bell")["status"], "scheduled");
    assert_eq!(fixture.run_json(&format!("product put bell --if-match * --file {file}"))["status"], "open");

    let open_product_json = fixture.run_json("product show bell").to_string();
    let file = fixture.write_file(open_product_json.replace("\"open\"", "\"paused\""));
    for id in ["bell", "copy"] {
        assert_eq!(fixture.run_json(&format!("product put {id} --file {file}"))["status"], "paused");
    }
    let file = fixture
        .write_file(fixture.run_json("product show bell").to_string().replace("\"paused\"", "\"open\""));
    fixture.run_expecting(&format!("product put bell --file {file}"), 0, "bell stays paused");
}

#[tokio::test]
async fn checkout_settings_change_only_when_given() {
    let fixture = CliFixture::start(1).await;
    let settings = || {
        let product = fixture.run_json("product show bell");
        json!([product["buyer_can_edit"], product["require_charges"]])
    };
    fixture.run_expecting(
        &format!("product put bell {PRODUCT_FLAGS} --sku B --buyer-can-edit"),
        0,
        "allowed for buyers",
    );
    fixture.run_expecting(
        "product update bell --require-charges yes",
        0,
        "changed require_charges: false -> true",
    );
    fixture.run_json(&format!("product put bell {PRODUCT_FLAGS}"));
    let import = |file: &str| format!("product import {}", fixture.write_file(file));
    fixture.run_expecting(&import("sku,description,buyer_can_edit\nB,Loud,"), 0, "1 updated");
    assert_eq!(settings(), json!([true, true]));

    fixture.run_json("product update bell --buyer-can-edit=false");
    assert_eq!(settings(), json!([false, true]));
    fixture.run_expecting(&import("sku,Buyer can edit,require_charges\nB,yes,no"), 0, "1 updated");
    assert_eq!(settings(), json!([true, false]));
}

#[tokio::test]
async fn only_external_payment_allows_holds_of_two_weeks() {
    let fixture = CliFixture::start(1).await;
    fixture.run_expecting(
        &format!("product put bell {PRODUCT_FLAGS} --sku B --hold-seconds 14d"),
        0,
        "1209600 s",
    );
    fixture.run_expecting("product update bell --hold-seconds 15d", 2, "hold_seconds");
    let import = |file: &str| format!("product import {}", fixture.write_file(file));
    fixture.run_expecting(&import("sku,hold_seconds\nB,10d"), 0, "1 updated");
    fixture.run_expecting(&import("sku,payment\nB,none"), 2, "at most 86400 unless the payment is external");
}

#[tokio::test]
async fn waitlist_settings_change_only_when_given() {
    let fixture = CliFixture::start(1).await;
    let settings = || {
        let product = fixture.run_json("product show bell");
        json!([product["waitlist"], product["offer_seconds"]])
    };
    fixture.run_expecting(
        &format!("product put bell {PRODUCT_FLAGS} --sku B --waitlist --offer-seconds 1h"),
        0,
        "3600 s",
    );
    fixture.run_json(&format!("product put bell {PRODUCT_FLAGS}"));
    let import = |file: &str| format!("product import {}", fixture.write_file(file));
    fixture.run_expecting(&import("sku,description,waitlist\nB,Loud,"), 0, "1 updated");
    fixture.run_expecting(&import("sku,waitlist,offer_seconds\nB,yes,60m"), 0, "1 unchanged");
    let exported = fixture.run_json("product show bell").to_string();
    assert_eq!(settings(), json!([true, 3_600]));

    fixture.run_json("product update bell --waitlist false --clear offer-seconds");
    assert_eq!(settings(), json!([false, null]));
    fixture.run_expecting(&import(&exported), 0, "1 updated");
    assert_eq!(settings(), json!([true, 3_600]));
}
