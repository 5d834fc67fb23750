//! Tests backfill: a sink that has missed events copies the shard's current state instead.

use engine::command::Refund;
use engine::{Command, RefundId};
use sinks::postgres::Error;

use super::server::{Server, query};
use super::shop::{Shop, text};
use super::{assert_error, connect, open_shop};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_sink_copies_memory_and_archive_and_restarts_after_a_failure() {
    let server = Server::start().await;
    let (mut shop, sink, admin) = (Shop::new(0), connect(&server.url()), server.admin().await);
    for product in ["old", "new"] {
        shop.put_product(product);
        let orders = Vec::from_iter((0..2_500).map(|buyer| shop.buy(product, &format!("{product}-{buyer}"))));
        let order = orders[0];
        shop.apply(Command::Refund(Refund { id: RefundId(order.0), order, amount: None, restock: true }));
        if product == "old" {
            shop.apply(Command::ArchiveProduct(text(product)));
            shop.pass_days();
            shop.archive_orders();
        }
    }
    shop.apply(Command::EraseBuyer(text("old-7")));
    assert_eq!(shop.archive.len(), 2);
    let (number, file) = shop.archive.pop_last().expect("a file");
    assert_error(shop.resume(&sink).await, &["the file is missing"]);
    assert_eq!(shop.deliver(&sink).await, Err(Error::CursorMoved));

    shop.archive.insert(number, file);
    assert_eq!(shop.resume(&sink).await, Ok(shop.events.len() as u64));
    shop.hold("new", "late", "gift");
    shop.deliver(&sink).await.expect("events follow the backfill");
    let counts = "SELECT count(*), count(*) FILTER (WHERE buyer_id = '[erased]'),
        (SELECT count(*) FROM flashsale.refunds), (SELECT count(*) FROM flashsale.reservations) FROM flashsale.orders";
    assert_eq!(query(&admin, counts).await, "5000|1|2|2501");
    let stock = "SELECT product_id, held, sold FROM flashsale.stock ORDER BY 1";
    assert_eq!(query(&admin, stock).await, "new|2|4998\nold|0|4998");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn missed_events_end_holds_and_erase_buyers_and_a_stale_leader_cannot_undo_that() {
    let server = Server::start().await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    let mut stale = Shop::new(0);
    stale.put_product("shoe");
    // Create enough earlier holds that the sink's scan for erased buyers needs more than one page to reach
    // the holds of Bob and Ann.
    let [_, paid] = [&mut stale, &mut shop].map(|shop| {
        (0..10_000).for_each(|buyer| _ = shop.hold("shoe", &format!("buyer-{buyer}"), "gift"));
        shop.hold("shoe", "bob", "gift");
        shop.hold("shoe", "ann", "gift")
    });
    shop.deliver(&sink).await.expect("the holds are written");
    stale.position = shop.position;
    let order = shop.confirm(paid);
    shop.apply(Command::ArchiveProduct(text("shoe")));
    shop.pass_days();
    shop.apply(Command::EraseBuyer(text("ann")));
    shop.put_product("hat");

    let after_gap = &shop.events[shop.events.len() - 1..];
    assert_eq!(sink.write(&shop.writer, shop.position, after_gap).await, Err(Error::CursorMoved));
    assert_eq!(shop.resume(&sink).await, Ok(shop.events.len() as u64));
    assert_error(stale.resume(&sink).await, &["newer events than this node"]);
    assert_error(stale.replay(&sink, 0).await, &["newer events than this node"]);
    let holds = "SELECT buyer_id, metadata->>'note', status, order_id FROM flashsale.reservations
        WHERE buyer_id NOT LIKE 'buyer-%' OR status <> 'expired' ORDER BY id";
    assert_eq!(query(&admin, holds).await, format!("bob|gift|expired|NULL\n[erased]|NULL|paid|{order}"));

    // A replay that skips events triggers a backfill, so the rows are still up to date.
    shop.buy("hat", "cy");
    shop.replay(&sink, shop.events.len() as u64).await.expect("a backfill");
    assert_eq!(query(&admin, "SELECT buyer_id FROM flashsale.orders ORDER BY id").await, "[erased]\ncy");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restored_cluster_takes_over_and_other_writers_are_refused() {
    let server = Server::start().await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    let mut restored = Shop::new(0);
    restored.put_product("shoe");
    restored.buy("shoe", "ann");
    shop.buy("shoe", "ann");
    shop.buy("shoe", "after-backup");
    shop.apply(Command::ArchiveProduct(text("shoe")));
    shop.apply(Command::EraseBuyer(text("ann")));
    shop.deliver(&sink).await.expect("the events are written");

    let mut other = Shop::new(1);
    other.writer.sink = "second".into();
    assert_error(other.resume(&sink).await, &["belongs to the sink reports", "its own database"]);
    other.writer.origin = "second".into();
    assert_error(other.resume(&sink).await, &["belongs to another cluster", "use another database"]);

    restored.writer.cluster = "restored".into();
    assert_eq!(restored.resume(&sink).await, Ok(4));
    let orders = "SELECT buyer_id, metadata->>'note', cluster FROM flashsale.orders ORDER BY id";
    assert_eq!(query(&admin, orders).await, "[erased]|NULL|restored\nafter-backup|gift|main");
    let products = "SELECT status, sold FROM flashsale.products JOIN flashsale.stock ON id = product_id";
    assert_eq!(query(&admin, products).await, "open|2");
    shop.put_product("hat");
    assert_eq!(shop.deliver(&sink).await, Err(Error::CursorMoved));
    assert_error(shop.resume(&sink).await, &["taken over by the restored cluster restored"]);
}
