//! Tests that the PostgreSQL sink applies each event to its tables exactly once.

use cluster::wait_until;
use engine::access::{AccessCommand, AccessMode, JoinRequest, QueueSettings};
use engine::command::{AdjustStock, Refund, RefundLines, ReturnUnits};
use engine::exchange::ExchangeUnits;
use engine::sale::{SaleSettings, SetSale};
use engine::view::{Dispute, DisputeView};
use engine::{
    AdjustmentId, Command, DurationMillis, EditReservation, Event, EventPayload, ExtraChargeKind,
    ExtraChargeLine, Metadata, OmittedIfDefault, RefundId, ReturnId, UnixMillis,
};
use sinks::postgres::Error;

use super::server::{PostgresServer, query_as_text};
use super::test_shard::parse;
use super::{WAIT_TIMEOUT, new_sink, start_shard_and_sink};

const UNDO_MIGRATIONS_FROM_3: &str = "DELETE FROM flashsale.migrations WHERE version >= 3;
    ALTER TABLE flashsale.orders DROP do_not_ship CASCADE, DROP tax_country, DROP exchanges CASCADE;
    ALTER TABLE flashsale.orders DROP included_tax_amount, DROP tax_rate, DROP code_set, DROP sale_cancelled CASCADE;
    ALTER TABLE flashsale.refunds DROP lines";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn events_of_every_type_update_their_rows() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let order = shard.buy("shoe", "ann");
    let reservation = shard.reserve("shoe", "o'hara\\", "'); \"\\u0000\" \u{1}\n👟");
    let charges = Some(Some(vec![ExtraChargeLine { kind: ExtraChargeKind::Discount, amount: -50 }]));
    shard.apply(Command::EditReservation(Box::new(EditReservation {
        reservation,
        charges,
        ..Default::default()
    })));
    shard.apply(Command::Refund(Refund {
        id: RefundId(order.0),
        order,
        amount: Some(300),
        restock: false,
        lines: Default::default(),
        extension: Default::default(),
    }));
    shard.apply(Command::ReturnUnits(ReturnUnits {
        id: ReturnId(order.0),
        order,
        quantity: 1,
        product: Default::default(),
        extension: Default::default(),
    }));
    let (id, product) = (AdjustmentId(order.0), parse("shoe"));
    shard.apply(Command::AdjustStock(AdjustStock { id, product, delta: -999_990, reason: parse("count") }));
    shard.deliver(&sink).await.expect("one batch is written");

    let orders_sql =
        "SELECT id, buyer_id, amount, currency, status, capture, refunded_amount, returned_quantity,
        metadata, created_at AT TIME ZONE 'UTC', sequence FROM flashsale.orders";
    assert_eq!(
        query_as_text(&admin, orders_sql).await,
        format!(
            r#"{order}|ann|2000|eur|partially_refunded|external|300|1|{{"note": "gift"}}|2030-01-01 00:00:00.123|9"#
        )
    );
    let reservations_sql =
        "SELECT buyer_id, status, order_id, metadata->>'note', charges->0->>'type', charges->0->'amount'
        FROM flashsale.reservations ORDER BY id";
    assert_eq!(
        query_as_text(&admin, reservations_sql).await,
        format!("ann|paid|{order}|gift|NULL|NULL\no'hara\\|held|NULL|'); \"\\u0000\" \u{1}\n👟|discount|-50")
    );
    let refunds_sql = "SELECT order_id, amount, restock, status, source FROM flashsale.refunds";
    assert_eq!(query_as_text(&admin, refunds_sql).await, format!("{order}|300|f|succeeded|api"));
    assert_eq!(query_as_text(&admin, "SELECT * FROM flashsale.stock").await, "shoe|10|7|2|1");
    // If a product's stock is split over several shards, `total_stock` can lag behind the product's
    // reservations and orders. The SQL view `flashsale.stock` must still show counts that add up.
    for (total, expected) in [(2, "shoe|2|0|1|1"), (0, "shoe|0|0|0|0")] {
        query_as_text(&admin, &format!("UPDATE flashsale.products SET total_stock = {total}")).await;
        assert_eq!(query_as_text(&admin, "SELECT * FROM flashsale.stock").await, expected);
    }

    let Some(EventPayload::Return(returned)) = shard.events.iter().rev().nth(1).map(|event| &event.payload)
    else {
        panic!("the return precedes the adjustment");
    };
    let dispute = Dispute {
        id: parse("dp_1"),
        status: parse("needs_response"),
        reason: parse("fraudulent"),
        amount: 700,
        evidence_due_by: Some(UnixMillis::NEVER),
        created_at: UnixMillis(0),
    };
    let mut order = returned.order.clone();
    order.dispute = OmittedIfDefault(Some(Box::new(dispute.clone())));
    order.extension.marks.is_test_mode = true;
    let payload = EventPayload::Dispute(Box::new(DisputeView { dispute, order }));
    shard.events.push(Event {
        sequence: shard.delivery_position.sequence + 1,
        occurred_at: UnixMillis(0),
        restore_id: engine::OmittedIfDefault(0),
        payload,
    });
    shard.deliver(&sink).await.expect("the dispute is written");
    let disputes_sql =
        "SELECT dispute_status, dispute_amount, dispute_evidence_due_by > '9999-01-01' FROM flashsale.orders";
    assert_eq!(query_as_text(&admin, disputes_sql).await, "needs_response|700|t");
    let packing_sql =
        "SELECT do_not_ship, lines -> 0 -> 'quantity_to_ship', (SELECT count(*) FROM flashsale.packing_list)
        FROM flashsale.orders";
    assert_eq!(query_as_text(&admin, packing_sql).await, "test_mode, dispute|0|0");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn order_placed_without_a_sku_follows_its_product_as_in_the_api() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let skus = async || query_as_text(&admin, "SELECT buyer_id, sku FROM flashsale.orders ORDER BY 1").await;
    shard.buy("shoe", "ann");
    shard.deliver(&sink).await.expect("written");
    assert_eq!(skus().await, "ann|NULL");
    shard.put_product_with_sku("shoe", Some("A"));
    shard.buy("shoe", "bob");
    shard.deliver(&sink).await.expect("written");
    assert_eq!(skus().await, "ann|A\nbob|A");
    shard.put_product_with_sku("shoe", Some("B"));
    shard.deliver(&sink).await.expect_err("a backfill is needed");
    shard.resume_delivery(&sink).await.expect("the sink backfills");
    assert_eq!(skus().await, "ann|B\nbob|A");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn lines_cover_carts_and_the_rows_of_schema_1() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    shard.buy("shoe", "ann");
    shard.deliver(&sink).await.expect("written");
    let downgrade = "DROP VIEW flashsale.order_lines CASCADE; DELETE FROM flashsale.migrations WHERE version > 1;
        ALTER TABLE flashsale.orders DROP lines CASCADE; ALTER TABLE flashsale.reservations DROP lines CASCADE;
        ALTER TABLE flashsale.products DROP article, DROP requires_code";
    admin.batch_execute(UNDO_MIGRATIONS_FROM_3).await.expect("the schema is that of 0.3.0");
    admin.batch_execute(downgrade).await.expect("the schema is that of 0.2.0");
    shard.resume_delivery(&sink).await.expect("the sink migrates");

    shard.put_product_with_sku("shoe.lace", Some("L"));
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    shard.apply(Command::SetSale(Box::new(SetSale { group: parse("shoe"), settings, if_revision: 0 })));
    let (paid, _) =
        (shard.reserve_cart("shoe", "shoe.lace", "bob"), shard.reserve_cart("shoe", "shoe.lace", "cy"));
    let order = shard.confirm(paid);
    let product = OmittedIfDefault(Some(parse("shoe.lace")));
    shard.apply(Command::ReturnUnits(ReturnUnits {
        id: ReturnId(order.0),
        order,
        product,
        quantity: 1,
        extension: Default::default(),
    }));
    shard.deliver(&sink).await.expect("written");
    let lines_sql =
        "SELECT line, product_id, sku, quantity, returned_quantity, unit_amount FROM flashsale.order_lines
        ORDER BY order_id, line";
    assert_eq!(
        query_as_text(&admin, lines_sql).await,
        "0|shoe|NULL|2|0|1000\n0|shoe|NULL|1|0|1000\n1|shoe.lace|L|1|1|1000"
    );
    let stock_sql = "SELECT product_id, held, sold FROM flashsale.stock ORDER BY 1";
    assert_eq!(query_as_text(&admin, stock_sql).await, "shoe|1|3\nshoe.lace|1|0");
    let packing_sql =
        "SELECT product_id, quantity_to_ship FROM flashsale.packing_list ORDER BY order_id, line";
    assert_eq!(query_as_text(&admin, packing_sql).await, "shoe|2\nshoe|1");

    let lines =
        OmittedIfDefault(Some(Box::new(RefundLines { units: vec![(parse("shoe"), 1)], amount_step: 1 })));
    shard.apply(Command::Refund(Refund {
        id: RefundId(order.0),
        order,
        lines,
        amount: None,
        restock: false,
        extension: Default::default(),
    }));
    shard.deliver(&sink).await.expect("written");
    assert_eq!(query_as_text(&admin, packing_sql).await, "shoe|2");
    let refund_sql = "SELECT amount, lines -> 0 ->> 'product_id' FROM flashsale.refunds";
    assert_eq!(query_as_text(&admin, refund_sql).await, "1000|shoe");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn packing_list_omits_refunded_orders_and_cancelled_sales_also_in_rows_of_schema_2() {
    let server = PostgresServer::start().await;
    let (mut shard, sink) = start_shard_and_sink(&server).await;
    let admin = server.connect_as_admin().await;
    shard.put_product("cap");
    shard.buy("cap", "ann");
    shard.buy("shoe", "bob");
    let order = shard.buy("shoe", "cy");
    shard.apply(Command::Refund(Refund {
        id: RefundId(order.0),
        order,
        amount: None,
        restock: false,
        lines: Default::default(),
        extension: Default::default(),
    }));
    shard.apply(Command::CancelSale(parse("cap")));
    shard.deliver(&sink).await.expect("written");
    let packing_sql = "SELECT product_id, quantity_to_ship FROM flashsale.packing_list
        WHERE do_not_ship IS NULL";
    assert_eq!(query_as_text(&admin, packing_sql).await, "shoe|2");

    admin.batch_execute(UNDO_MIGRATIONS_FROM_3).await.expect("the schema is that of 0.3.0");
    shard.resume_delivery(&sink).await.expect("the sink migrates");
    assert_eq!(query_as_text(&admin, packing_sql).await, "shoe|2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn exchange_changes_what_to_ship_and_leaves_the_old_unit_sold() {
    let server = PostgresServer::start().await;
    let (mut shard, sink) = start_shard_and_sink(&server).await;
    let admin = server.connect_as_admin().await;
    shard.put_product("shoe.big");
    let order = shard.buy("shoe", "ann");
    let exchange = ExchangeUnits { order, from: None, to: parse("shoe.big"), quantity: 2, restock: false };
    shard.apply(Command::ExchangeUnits(Box::new(exchange)));
    shard.deliver(&sink).await.expect("written");

    let packing_sql = "SELECT product_id, quantity_to_ship FROM flashsale.packing_list";
    assert_eq!(query_as_text(&admin, packing_sql).await, "shoe.big|2");
    let stock_sql = "SELECT product_id, sold FROM flashsale.stock ORDER BY 1";
    assert_eq!(query_as_text(&admin, stock_sql).await, "shoe|2\nshoe.big|2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn cursor_advances_past_event_that_writes_no_row() {
    let server = PostgresServer::start().await;
    let (mut shard, sink) = start_shard_and_sink(&server).await;
    shard.deliver(&sink).await.expect("earlier events are written");
    let queue_mode = AccessMode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(60),
        opens_at: None,
        max_waiting: 1,
        paused: false,
        message: None,
    });
    shard.apply(Command::Access(Box::new(AccessCommand::SetMode {
        group: parse("shoe"),
        mode: queue_mode,
        force: false,
    })));
    shard.apply(Command::Access(Box::new(AccessCommand::Join(
        parse("ann"),
        JoinRequest::Queue(parse("shoe")),
    ))));
    let [Event { sequence, payload: EventPayload::Access(_), .. }] = *shard.pending_events() else {
        panic!("the admission is the only new event");
    };
    shard.deliver(&sink).await.expect("a batch without rows is written");
    let cursor =
        query_as_text(&server.connect_as_admin().await, "SELECT max(sequence) FROM flashsale.cursors").await;
    assert_eq!(cursor, sequence.to_string());
}

/// Every text type that the sink stores must reject NUL. PostgreSQL cannot store NUL, so a batch that
/// contained one would fail on every retry.
#[test]
fn no_stored_text_can_contain_nul() {
    for (key, value) in [("a\0", "b"), ("a", "b\0")] {
        assert!(Metadata::new([(key.to_owned(), value.to_owned())].into()).is_err());
    }
    macro_rules! assert_refuses_nul {
        ($($name:ident),+) => { $(assert!(engine::$name::new("a\0").is_err(), stringify!($name));)+ };
    }
    assert_refuses_nul!(
        ProductId,
        ProductName,
        Sku,
        LongText,
        ImageUrl,
        BuyerId,
        MerchantReference,
        PaymentReference
    );
    assert_refuses_nul!(ProviderErrorCode, DisputeId, DisputeCode);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_one_of_two_leaders_applies_a_batch_even_if_one_freezes() {
    let server = PostgresServer::start().await;
    let ((mut shard, old_leader_sink), new_leader_sink, admin) =
        (start_shard_and_sink(&server).await, new_sink(&server.url()), server.connect_as_admin().await);
    let record_writes_sql = "CREATE TABLE writes (id uuid); GRANT ALL ON writes TO shop;
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO writes VALUES (NEW.id); RETURN NEW; END';
        CREATE TRIGGER record AFTER INSERT OR UPDATE ON flashsale.orders FOR EACH ROW EXECUTE FUNCTION record()";
    query_as_text(&admin, record_writes_sql).await;
    shard.resume_delivery(&new_leader_sink).await.expect("the sink resumes");
    for round in 0..10 {
        shard.buy("shoe", &format!("buyer-{round}"));
        let write = |sink| {
            sinks::postgres::Sink::write(
                sink,
                &shard.writer_identity,
                shard.delivery_position,
                shard.pending_events(),
            )
        };
        let results = tokio::join!(write(&old_leader_sink), write(&new_leader_sink));
        assert!(matches!(results, (Ok(()), Err(Error::CursorMoved)) | (Err(Error::CursorMoved), Ok(()))));
        // Write the committed batch again, as a leader does when it never learned whether its commit
        // succeeded.
        assert_eq!(shard.deliver(&old_leader_sink).await, Err(Error::CursorMoved));
        assert_eq!(shard.resume_delivery(&old_leader_sink).await, Ok(shard.events.len() as u64));
    }

    shard.buy("shoe", "last");
    query_as_text(&admin, "BEGIN; LOCK flashsale.orders").await;
    let mut frozen_write = Box::pin(old_leader_sink.write(
        &shard.writer_identity,
        shard.delivery_position,
        shard.pending_events(),
    ));
    let is_waiting =
        async || query_as_text(&admin, "SELECT count(*) FROM pg_locks WHERE NOT granted").await == "1";
    tokio::select! {
        result = &mut frozen_write => panic!("the table is locked: {result:?}"),
        () = wait_until("the old leader has locked the cursor", WAIT_TIMEOUT, is_waiting) => {}
    }
    query_as_text(&admin, "COMMIT").await;
    assert_eq!(
        new_leader_sink.write(&shard.writer_identity, shard.delivery_position, shard.pending_events()).await,
        Ok(())
    );
    assert!(frozen_write.await.is_err());
    assert_eq!(query_as_text(&admin, "SELECT count(*), count(DISTINCT id) FROM writes").await, "11|11");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn buyer_erasure_clears_earlier_rows_and_survives_replay() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    shard.buy("shoe", "ann");
    shard.buy("shoe", "bob");
    shard.deliver(&sink).await.expect("the orders are written");
    shard.buy("shoe", "ann");
    shard.apply(Command::ArchiveProduct(parse("shoe")));
    shard.apply(Command::EraseBuyer(parse("ann")));
    shard.put_product("hat");
    shard.buy("hat", "ann");
    for _ in 0..2 {
        shard.deliver(&sink).await.expect("the erasure is written");
        for table in ["orders", "reservations"] {
            let sql =
                format!("SELECT buyer_id, metadata->>'note', amount FROM flashsale.{table} ORDER BY id");
            let expected = "[erased]|NULL|2000\nbob|gift|2000\n[erased]|NULL|2000\nann|gift|2000";
            assert_eq!(query_as_text(&admin, &sql).await, expected);
        }
        assert_eq!(shard.replay(&sink, 1).await, Ok(1));
    }
    sink.write(&shard.writer_identity, shard.delivery_position, &shard.pending_events()[..4])
        .await
        .expect("old events are accepted");
    assert_eq!(query_as_text(&admin, "SELECT DISTINCT status FROM flashsale.reservations").await, "paid");
}
