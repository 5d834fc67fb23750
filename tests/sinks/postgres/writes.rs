//! Events become rows, exactly once.

use cluster::until;
use engine::access::{AccessCommand, JoinRequest, Mode, QueueSettings};
use engine::command::{AdjustStock, Refund, ReturnUnits};
use engine::view::{Dispute, DisputeView};
use engine::{
    AdjustmentId, ChargeKind, ChargeLine, Command, EditReservation, Event, EventPayload, Extension,
    LogDuration, LogTime, Metadata, RefundId, ReturnId,
};
use sinks::postgres::Error;

use super::server::{Server, query};
use super::shop::text;
use super::{WAIT_TIMEOUT, connect, open_shop};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn events_of_every_type_update_their_rows() {
    let server = Server::start().await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    let order = shop.buy("shoe", "ann");
    let reservation = shop.hold("shoe", "o'hara\\", "'); \"\\u0000\" \u{1}\n👟");
    let charges = Some(Some(vec![ChargeLine { kind: ChargeKind::Discount, amount: -50 }]));
    shop.apply(Command::EditReservation(Box::new(EditReservation {
        reservation,
        charges,
        ..Default::default()
    })));
    shop.apply(Command::Refund(Refund { id: RefundId(order.0), order, amount: Some(300), restock: false }));
    shop.apply(Command::ReturnUnits(ReturnUnits { id: ReturnId(order.0), order, quantity: 1 }));
    let (id, product) = (AdjustmentId(order.0), text("shoe"));
    shop.apply(Command::AdjustStock(AdjustStock { id, product, delta: -999_990, reason: text("count") }));
    shop.deliver(&sink).await.expect("one batch is written");

    let orders = "SELECT id, buyer_id, amount, currency, status, capture, refunded_amount, returned_quantity,
        metadata, created_at AT TIME ZONE 'UTC', sequence FROM flashsale.orders";
    assert_eq!(
        query(&admin, orders).await,
        format!(
            r#"{order}|ann|2000|eur|partially_refunded|external|300|1|{{"note": "gift"}}|2030-01-01 00:00:00.123|9"#
        )
    );
    let holds =
        "SELECT buyer_id, status, order_id, metadata->>'note', charges->0->>'type', charges->0->'amount'
        FROM flashsale.reservations ORDER BY id";
    assert_eq!(
        query(&admin, holds).await,
        format!("ann|paid|{order}|gift|NULL|NULL\no'hara\\|held|NULL|'); \"\\u0000\" \u{1}\n👟|discount|-50")
    );
    let refunds = "SELECT order_id, amount, restock, status, source FROM flashsale.refunds";
    assert_eq!(query(&admin, refunds).await, format!("{order}|300|f|succeeded|api"));
    assert_eq!(query(&admin, "SELECT * FROM flashsale.stock").await, "shoe|10|7|2|1");
    // If a product's stock is split over shards (lanes), its stored total can be older than its holds and
    // orders. The view must still show counts that add up.
    for (total, expected) in [(2, "shoe|2|0|1|1"), (0, "shoe|0|0|0|0")] {
        query(&admin, &format!("UPDATE flashsale.products SET total_stock = {total}")).await;
        assert_eq!(query(&admin, "SELECT * FROM flashsale.stock").await, expected);
    }

    let Some(EventPayload::Return(returned)) = shop.events.iter().rev().nth(1).map(|event| &event.payload)
    else {
        panic!("the return precedes the adjustment");
    };
    let dispute = Dispute {
        id: text("dp_1"),
        status: text("needs_response"),
        reason: text("fraudulent"),
        amount: 700,
        evidence_due_by: Some(LogTime::NEVER),
        created_at: LogTime(0),
    };
    let mut order = returned.order.clone();
    order.dispute = Extension(Some(Box::new(dispute.clone())));
    let payload = EventPayload::Dispute(Box::new(DisputeView { dispute, order }));
    shop.events.push(Event { sequence: shop.position.sequence + 1, occurred_at: LogTime(0), payload });
    shop.deliver(&sink).await.expect("the dispute is written");
    let disputes =
        "SELECT dispute_status, dispute_amount, dispute_evidence_due_by > '9999-01-01' FROM flashsale.orders";
    assert_eq!(query(&admin, disputes).await, "needs_response|700|t");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn cursor_passes_an_admission() {
    let server = Server::start().await;
    let (mut shop, sink) = open_shop(&server).await;
    shop.deliver(&sink).await.expect("earlier events are written");
    let mode = Mode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission: LogDuration::from_secs(60),
        opens_at: None,
        max_waiting: 1,
        paused: false,
        message: None,
    });
    shop.apply(Command::Access(Box::new(AccessCommand::SetMode { group: text("shoe"), mode, force: false })));
    shop.apply(Command::Access(Box::new(AccessCommand::Join(text("ann"), JoinRequest::Queue(text("shoe"))))));
    let [Event { sequence, payload: EventPayload::Access(_), .. }] = *shop.pending_events() else {
        panic!("the admission is the only new event");
    };
    shop.deliver(&sink).await.expect("a batch without rows is written");
    let cursor = query(&server.admin().await, "SELECT max(sequence) FROM flashsale.cursors").await;
    assert_eq!(cursor, sequence.to_string());
}

/// No text type that the sink stores accepts NUL, because PostgreSQL would refuse the batch on every retry.
#[test]
fn no_stored_text_can_contain_nul() {
    for (key, value) in [("a\0", "b"), ("a", "b\0")] {
        assert!(Metadata::new([(key.to_owned(), value.to_owned())].into()).is_err());
    }
    macro_rules! assert_refuses_nul {
        ($($name:ident),+) => { $(assert!(engine::$name::new("a\0").is_err(), stringify!($name));)+ };
    }
    assert_refuses_nul!(ProductId, Name, Sku, LongText, ImageUrl, BuyerId, Reference, PaymentReference);
    assert_refuses_nul!(DeclineCode, DisputeId, DisputeCode);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_one_of_two_leaders_applies_a_batch_even_if_one_freezes() {
    let server = Server::start().await;
    let ((mut shop, old), new, admin) =
        (open_shop(&server).await, connect(&server.url()), server.admin().await);
    let count_updates = "CREATE TABLE writes (id uuid); GRANT ALL ON writes TO shop;
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO writes VALUES (NEW.id); RETURN NEW; END';
        CREATE TRIGGER record AFTER INSERT OR UPDATE ON flashsale.orders FOR EACH ROW EXECUTE FUNCTION record()";
    query(&admin, count_updates).await;
    for round in 0..10 {
        shop.buy("shoe", &format!("buyer-{round}"));
        let write =
            |sink| sinks::postgres::Sink::write(sink, &shop.writer, shop.position, shop.pending_events());
        let results = tokio::join!(write(&old), write(&new));
        assert!(matches!(results, (Ok(()), Err(Error::CursorMoved)) | (Err(Error::CursorMoved), Ok(()))));
        // Write the committed batch again, as a leader does when it never learned whether its commit
        // succeeded.
        assert_eq!(shop.deliver(&old).await, Err(Error::CursorMoved));
        assert_eq!(shop.resume(&old).await, Ok(shop.events.len() as u64));
    }

    shop.buy("shoe", "last");
    query(&admin, "BEGIN; LOCK flashsale.orders").await;
    let mut frozen = Box::pin(old.write(&shop.writer, shop.position, shop.pending_events()));
    let is_waiting = async || query(&admin, "SELECT count(*) FROM pg_locks WHERE NOT granted").await == "1";
    tokio::select! {
        result = &mut frozen => panic!("the table is locked: {result:?}"),
        () = until("the old leader has locked the cursor", WAIT_TIMEOUT, is_waiting) => {}
    }
    query(&admin, "COMMIT").await;
    assert_eq!(new.write(&shop.writer, shop.position, shop.pending_events()).await, Ok(()));
    assert!(frozen.await.is_err());
    assert_eq!(query(&admin, "SELECT count(*), count(DISTINCT id) FROM writes").await, "11|11");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_erasure_clears_earlier_rows_and_a_replay_does_not_undo_it() {
    let server = Server::start().await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    shop.buy("shoe", "ann");
    shop.buy("shoe", "bob");
    shop.deliver(&sink).await.expect("the orders are written");
    shop.buy("shoe", "ann");
    shop.apply(Command::ArchiveProduct(text("shoe")));
    shop.apply(Command::EraseBuyer(text("ann")));
    shop.put_product("hat");
    shop.buy("hat", "ann");
    for _ in 0..2 {
        shop.deliver(&sink).await.expect("the erasure is written");
        for table in ["orders", "reservations"] {
            let sql =
                format!("SELECT buyer_id, metadata->>'note', amount FROM flashsale.{table} ORDER BY id");
            let expected = "[erased]|NULL|2000\nbob|gift|2000\n[erased]|NULL|2000\nann|gift|2000";
            assert_eq!(query(&admin, &sql).await, expected);
        }
        assert_eq!(shop.replay(&sink, 1).await, Ok(1));
    }
    sink.write(&shop.writer, shop.position, &shop.pending_events()[..4])
        .await
        .expect("old events are accepted");
    assert_eq!(query(&admin, "SELECT DISTINCT status FROM flashsale.reservations").await, "paid");
}
