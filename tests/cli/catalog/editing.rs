//! `product put`, `update`, `adjust`, `pause`, `resume` and `schedule`.

use std::time::Duration;

use serde_json::json;

use crate::catalog::Shop;

const FIELDS: &str = "--name Bell --price 99 --currency EUR --stock 5 --payment external";

#[tokio::test]
async fn input_is_accepted_as_merchants_write_it() {
    let shop = &Shop::start(1).await;
    shop.expect(
        &format!("product put bell {FIELDS} --hold-seconds 5m --opens-at 2130-01-01T10:00:00+01:00"),
        0,
        "0.99 EUR",
    );
    let product = shop.json("product show bell");
    assert_eq!(product["price"], json!({"amount": 99, "currency": "eur"}));
    assert_eq!(product["hold_seconds"], 300);
    assert_eq!(product["opens_at"], "2130-01-01T09:00:00.000Z");
    assert_eq!(shop.json("product update bell --hold-seconds 10m")["hold_seconds"], 600);

    let set_local_time = "product update bell --timezone Europe/Berlin --opens-at";
    shop.expect(&format!("{set_local_time} '2130-07-01 10:00'"), 0, "2130-07-01T08:00:00.000Z");
    shop.expect(&format!("{set_local_time} '2030-03-31 02:30'"), 2, "does not exist");
    shop.expect(&format!("{set_local_time} '2030-10-27 02:30'"), 2, "occurs twice");
    shop.expect("product update bell --opens-at '2130-07-01 10:00'", 2, "--timezone");
    shop.expect("product update bell --currency eru", 0, "eru is not an ISO 4217 currency");

    for (n, sku) in
        ["Bell - Brass - 22/25", "Größe-M", "gid://shopify/ProductVariant/7"].into_iter().enumerate()
    {
        shop.expect(&format!("product put b{n}.x {FIELDS} --sku '{sku}'"), 0, "created");
        for filter in [&format!("--sku '{sku}'"), &format!("--group b{n}")] {
            let is_listed = || async move {
                let table = shop.run(&format!("product list {filter}")).stdout;
                table.lines().count() == 2 && table.contains(sku) && table.contains("0.99 EUR")
            };
            cluster::until("only that product is listed", Duration::from_secs(30), is_listed).await;
        }
    }
    shop.expect("product list --sku Gro\u{308}ße-M", 0, "b1.x");
}

#[tokio::test]
async fn update_keeps_other_fields_and_put_reports_what_it_resets() {
    let shop = Shop::start(1).await;
    shop.json(&format!("product put bell {FIELDS} --sku B --description Loud --metadata a=1 --metadata b=2 --opens-at 2130-01-01T09:00:00Z"));
    shop.expect("product update bell --price 150", 0, "changed price: 0.99 EUR -> 1.50 EUR");
    let product = shop.json("product update bell --metadata a= --metadata c=3 --clear description");
    assert_eq!(
        json!([product["status"], product["description"], product["metadata"]]),
        json!(["scheduled", null, {"b": "2", "c": "3"}])
    );
    shop.expect("product update bell", 2, "nothing to update");
    shop.expect("product update bell --sku C --clear sku", 2, "conflicts");

    let run = shop.expect(
        &format!("product put bell {FIELDS}"),
        0,
        "was scheduled for 2130-01-01T09:00:00Z and is now open",
    );
    assert!(run.stdout.contains("changed opens_at") && !run.stdout.contains("changed sku"), "{}", run.stdout);
    shop.expect(&format!("product put bell {FIELDS}"), 0, "nothing changed");
}

#[tokio::test]
async fn a_shown_product_can_be_edited_and_put() {
    let shop = Shop::start(1).await;
    shop.json(&format!("product put bell {FIELDS} --sku B --paused"));
    let show = || shop.json("product show bell").to_string();
    let encodings: [fn(String) -> Vec<u8>; 3] = [
        String::into_bytes,
        |text| format!("\u{feff}{text}").into_bytes(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for ((old, new), encode) in
        [("Bell", "Horn"), ("Horn", "Gong"), ("Gong", "Bell")].into_iter().zip(encodings)
    {
        let file = shop.write_file(encode(show().replace(old, new)));
        let product = shop.json(&format!("product put bell --file {file}"));
        assert_eq!([&product["name"], &product["sku"], &product["status"]], [new, "B", "paused"]);
    }
    let shown = show();
    shop.expect(
        &format!("product put bell --price 1 --file {}", shop.write_file(shown)),
        2,
        "cannot be used with",
    );
}

#[tokio::test]
async fn groups_change_together_and_preconditions_are_enforced() {
    let shop = Shop::start(1).await;
    let ids = ["bell.s", "bell.m", "bells"];
    for id in ids {
        shop.json(&format!("product put {id} {FIELDS}"));
    }
    for (command, status) in [
        ("pause", "paused"),
        ("resume", "open"),
        ("schedule --opens-at 2130-01-01 --timezone UTC", "scheduled"),
        ("schedule --opens-at now", "open"),
    ] {
        shop.expect(&format!("product {command} --group bell"), 0, "2 of 2 products changed");
        assert_eq!(
            ids.map(|id| shop.json(&format!("product show {id}"))["status"].take()),
            [status, status, "open"]
        );
    }
    shop.expect("product adjust bells --reason count --total 8 --if-match 1", 0, "+3 units");
    shop.expect("product adjust bells --reason count --on-hand 6 --expected-sold 0", 0, "-2 units");
    shop.expect("product adjust bells --reason count --on-hand 9 --expected-sold 1", 1, "412");
    shop.expect("product adjust bells --reason count --on-hand 9", 2, "--expected-sold");
    for command in [
        "pause",
        "resume",
        "archive",
        "update --price 1",
        "schedule --closes-at never",
        "adjust --delta 1 --reason count",
    ] {
        shop.expect(&format!("product {command} bells --if-match 99"), 1, "412");
    }
    shop.expect("product pause --group bell --if-match 1", 2, "--if-match");
}

#[tokio::test]
async fn a_shown_product_cannot_undo_an_edit_or_overwrite_another_product() {
    let shop = Shop::start(1).await;
    let shown = shop.json(&format!("product put bell {FIELDS} --sku B")).to_string();
    shop.json(&format!("product put horn {FIELDS} --sku H"));
    let file = shop.write_file(&shown);
    shop.expect(&format!("product put horn --file {file}"), 2, "horn already exists");
    shop.expect(&format!("product put horn --if-match 1 --file {file}"), 2, "horn already exists");
    assert_eq!(shop.json("product show horn")["sku"], "H");

    shop.json("product schedule bell --opens-at 2130-01-01T00:00:00Z");
    shop.expect(&format!("product put bell --file {file}"), 2, "has revision 1, but bell is at 2");
    assert_eq!(shop.json("product show bell")["status"], "scheduled");
    assert_eq!(shop.json(&format!("product put bell --if-match * --file {file}"))["status"], "open");

    let open = shop.json("product show bell").to_string();
    let file = shop.write_file(open.replace("\"open\"", "\"paused\""));
    for id in ["bell", "copy"] {
        assert_eq!(shop.json(&format!("product put {id} --file {file}"))["status"], "paused");
    }
    let file = shop.write_file(shop.json("product show bell").to_string().replace("\"paused\"", "\"open\""));
    shop.expect(&format!("product put bell --file {file}"), 0, "bell stays paused");
}

#[tokio::test]
async fn checkout_settings_change_only_when_given() {
    let shop = Shop::start(1).await;
    let settings = || {
        let product = shop.json("product show bell");
        json!([product["buyer_can_edit"], product["require_charges"]])
    };
    shop.expect(&format!("product put bell {FIELDS} --sku B --buyer-can-edit"), 0, "allowed for buyers");
    shop.expect("product update bell --require-charges yes", 0, "changed require_charges: false -> true");
    shop.json(&format!("product put bell {FIELDS}"));
    let import = |file: &str| format!("product import {}", shop.write_file(file));
    shop.expect(&import("sku,description,buyer_can_edit\nB,Loud,"), 0, "1 updated");
    assert_eq!(settings(), json!([true, true]));

    shop.json("product update bell --buyer-can-edit=false");
    assert_eq!(settings(), json!([false, true]));
    shop.expect(&import("sku,Buyer can edit,require_charges\nB,yes,no"), 0, "1 updated");
    assert_eq!(settings(), json!([true, false]));
}

#[tokio::test]
async fn only_external_payment_allows_holds_of_two_weeks() {
    let shop = Shop::start(1).await;
    shop.expect(&format!("product put bell {FIELDS} --sku B --hold-seconds 14d"), 0, "1209600 s");
    shop.expect("product update bell --hold-seconds 15d", 2, "hold_seconds");
    let import = |file: &str| format!("product import {}", shop.write_file(file));
    shop.expect(&import("sku,hold_seconds\nB,10d"), 0, "1 updated");
    shop.expect(&import("sku,payment\nB,none"), 2, "at most 86400 unless the payment is external");
}

#[tokio::test]
async fn waitlist_settings_change_only_when_given() {
    let shop = Shop::start(1).await;
    let settings = || {
        let product = shop.json("product show bell");
        json!([product["waitlist"], product["offer_seconds"]])
    };
    shop.expect(&format!("product put bell {FIELDS} --sku B --waitlist --offer-seconds 1h"), 0, "3600 s");
    shop.json(&format!("product put bell {FIELDS}"));
    let import = |file: &str| format!("product import {}", shop.write_file(file));
    shop.expect(&import("sku,description,waitlist\nB,Loud,"), 0, "1 updated");
    shop.expect(&import("sku,waitlist,offer_seconds\nB,yes,60m"), 0, "1 unchanged");
    let exported = shop.json("product show bell").to_string();
    assert_eq!(settings(), json!([true, 3_600]));

    shop.json("product update bell --waitlist false --clear offer-seconds");
    assert_eq!(settings(), json!([false, null]));
    shop.expect(&import(&exported), 0, "1 updated");
    assert_eq!(settings(), json!([true, 3_600]));
}
