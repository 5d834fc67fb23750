//! Tests the backfill of the PostgreSQL sink. The sink normally writes a shard's events to a database. If it
//! has missed events, it runs a backfill, which copies the shard's current state instead.

use engine::command::{RecordLoss, Refund};
use engine::{Command, RefundId};
use sinks::postgres::Error;

use super::server::{PostgresServer, query_as_text};
use super::test_shard::{TestShard, parse};
use super::{assert_error, new_sink, start_shard_and_sink};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn backfill_copies_live_and_archived_orders_and_can_be_retried() {
    let server = PostgresServer::start().await;
    let (mut shard, sink, admin) =
        (TestShard::new(0), new_sink(&server.url()), server.connect_as_admin().await);
    for product in ["old", "new"] {
        shard.put_product(product);
        let orders =
            Vec::from_iter((0..2_500).map(|buyer| shard.buy(product, &format!("{product}-{buyer}"))));
        let order = orders[0];
        shard.apply(Command::Refund(Refund {
            id: RefundId(order.0),
            order,
            amount: None,
            restock: true,
            lines: Default::default(),
            extension: Default::default(),
        }));
        if product == "old" {
            shard.apply(Command::ArchiveProduct(parse(product)));
            shard.advance_eight_days();
            shard.archive_orders();
        }
    }
    shard.apply(Command::EraseBuyer(parse("old-7")));
    assert_eq!(shard.orders_by_archive_file.len(), 2);
    let (number, file) = shard.orders_by_archive_file.pop_last().expect("a file");
    assert_error(shard.resume_delivery(&sink).await, &["the file is missing"]);
    assert_eq!(shard.deliver(&sink).await, Err(Error::CursorMoved));

    shard.orders_by_archive_file.insert(number, file);
    assert_eq!(shard.resume_delivery(&sink).await, Ok(shard.events.len() as u64));
    shard.reserve("new", "late", "gift");
    shard.deliver(&sink).await.expect("events follow the backfill");
    let counts = "SELECT count(*), count(*) FILTER (WHERE buyer_id = '[erased]'),
        (SELECT count(*) FROM flashsale.refunds), (SELECT count(*) FROM flashsale.reservations) FROM flashsale.orders";
    assert_eq!(query_as_text(&admin, counts).await, "5000|1|2|2501");
    let stock = "SELECT product_id, held, sold FROM flashsale.stock ORDER BY 1";
    assert_eq!(query_as_text(&admin, stock).await, "new|2|4998\nold|0|4998");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn backfill_applies_missed_changes_and_refuses_a_stale_leader() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let mut stale_leader = TestShard::new(0);
    stale_leader.put_product("shoe");
    // The backfill reads the stored reservations page by page to find erased buyers. Create enough
    // reservations that those of Bob and Ann are not on the first page.
    let [_, anns_reservation] = [&mut stale_leader, &mut shard].map(|shard| {
        (0..10_000).for_each(|buyer| _ = shard.reserve("shoe", &format!("buyer-{buyer}"), "gift"));
        shard.reserve("shoe", "bob", "gift");
        shard.reserve("shoe", "ann", "gift")
    });
    shard.deliver(&sink).await.expect("the holds are written");
    stale_leader.delivery_position = shard.delivery_position;
    let order = shard.confirm(anns_reservation);
    shard.apply(Command::ArchiveProduct(parse("shoe")));
    shard.advance_eight_days();
    shard.apply(Command::EraseBuyer(parse("ann")));
    shard.put_product("hat");

    let after_gap = &shard.events[shard.events.len() - 1..];
    assert_eq!(
        sink.write(&shard.writer_identity, shard.delivery_position, after_gap).await,
        Err(Error::CursorMoved)
    );
    assert_eq!(shard.resume_delivery(&sink).await, Ok(shard.events.len() as u64));
    assert_error(stale_leader.resume_delivery(&sink).await, &["newer events than this node"]);
    assert_error(stale_leader.replay(&sink, 0).await, &["newer events than this node"]);
    let holds = "SELECT buyer_id, metadata->>'note', status, order_id FROM flashsale.reservations
        WHERE buyer_id NOT LIKE 'buyer-%' OR status <> 'expired' ORDER BY id";
    assert_eq!(
        query_as_text(&admin, holds).await,
        format!("bob|gift|expired|NULL\n[erased]|NULL|paid|{order}")
    );

    // Create an order, and move the sink's position past the order's events. The skipped events trigger a
    // backfill, so the order still reaches the database.
    shard.buy("hat", "cy");
    shard.replay(&sink, shard.events.len() as u64).await.expect("a backfill");
    assert_eq!(
        query_as_text(&admin, "SELECT buyer_id FROM flashsale.orders ORDER BY id").await,
        "[erased]\ncy"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restored_cluster_takes_over_and_other_writers_are_refused() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let mut restored_shard = TestShard::new(0);
    restored_shard.put_product("shoe");
    restored_shard.buy("shoe", "ann");
    shard.buy("shoe", "ann");
    shard.buy("shoe", "after-backup");
    shard.apply(Command::ArchiveProduct(parse("shoe")));
    shard.apply(Command::EraseBuyer(parse("ann")));
    shard.deliver(&sink).await.expect("the events are written");

    let mut foreign_shard = TestShard::new(1);
    foreign_shard.writer_identity.sink_name = "second".into();
    assert_error(
        foreign_shard.resume_delivery(&sink).await,
        &["belongs to the sink reports", "its own database"],
    );
    foreign_shard.writer_identity.cluster_creation_id = "second".into();
    assert_error(
        foreign_shard.resume_delivery(&sink).await,
        &["belongs to another cluster", "use another database"],
    );

    restored_shard.writer_identity.cluster_name = "restored".into();
    assert_eq!(restored_shard.resume_delivery(&sink).await, Ok(4));
    let orders = "SELECT buyer_id, metadata->>'note', cluster FROM flashsale.orders ORDER BY id";
    assert_eq!(query_as_text(&admin, orders).await, "[erased]|NULL|restored\nafter-backup|gift|main");
    let products = "SELECT status, sold FROM flashsale.products JOIN flashsale.stock ON id = product_id";
    assert_eq!(query_as_text(&admin, products).await, "open|2");
    shard.put_product("hat");
    assert_eq!(shard.deliver(&sink).await, Err(Error::CursorMoved));
    assert_error(shard.resume_delivery(&sink).await, &["taken over by the restored cluster restored"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn loss_replaces_the_rows_of_lost_events_although_the_database_is_ahead() {
    let server = PostgresServer::start().await;
    let ((mut before, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let mut after = TestShard::new(0);
    after.put_product("shoe");
    for shard in [&mut before, &mut after] {
        shard.buy("shoe", "ann");
    }
    let intact_through = after.events.len() as u64;
    for buyer in ["bob", "ben", "bea"] {
        before.buy("shoe", buyer);
    }
    before.deliver(&sink).await.expect("the orders are written");

    // Cat's order gets the id of Bob's, and replaces its row.
    after.buy("shoe", "cat");
    assert_error(after.resume_delivery(&sink).await, &["newer events"]);
    after.apply(Command::RecordLoss(RecordLoss { id: 7, intact_through }));
    assert_eq!(after.resume_delivery(&sink).await, Ok(after.events.len() as u64));
    after.deliver(&sink).await.expect("events follow the backfill");

    let orders = "SELECT buyer_id, cluster FROM flashsale.orders ORDER BY 1";
    assert_eq!(query_as_text(&admin, orders).await, "ann|main\nbea|main/lost\nben|main/lost\ncat|main");
    assert_eq!(query_as_text(&admin, "SELECT sold FROM flashsale.stock").await, "4");
}
