//! Builds the SQL statements that write events to PostgreSQL. Each statement writes many rows of one table,
//! and has one array parameter for each column.
//!
//! PostgreSQL cannot store NUL in text. This module need not check for it, because the `engine` crate's text
//! and metadata types reject NUL, even during decoding.
//!
//! A migration may be waiting, so a statement must consult [`Omitted`] for anything that the first one does not create.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use engine::{BuyerId, Event, EventPayload, ShardId, UnixMillis};
use tokio_postgres::types::Type;

use super::connection::{Statement, to_bigint};
use super::schema::Omitted;
use super::tables::{Column, TableRow};

/// The tables whose rows contain a buyer's id and metadata.
pub(super) const TABLES_WITH_BUYER_DATA: [&str; 2] = ["reservations", "orders"];
/// The latest time that is stored: the end of the year 9999. Later times are clamped to it, because
/// PostgreSQL cannot represent the largest `UnixMillis` values.
const TIME_MAX: UnixMillis = UnixMillis(253_402_300_799_999);

/// Returns the statements that apply `events`, in order.
pub(super) fn statements_for_events(
    cluster_name: &str,
    shard: ShardId,
    omitted: &Omitted,
    events: &[Event],
) -> Vec<Statement> {
    // An event carries the whole state of its object, so only the last event for each row is written.
    let mut products = BTreeMap::new();
    let mut reservations = BTreeMap::new();
    let mut orders = BTreeMap::new();
    let mut refunds = BTreeMap::new();
    let mut stock_totals = BTreeMap::<&str, _>::new();
    let mut erasures = BTreeMap::<&str, _>::new();
    for &Event { sequence, ref payload, .. } in events {
        match payload {
            EventPayload::Product(view) => _ = products.insert(&view.id, (sequence, &**view)),
            EventPayload::Adjustment(view) => {
                _ = stock_totals.insert(&view.product, (sequence, view.stock.counted_total()))
            }
            EventPayload::Reservation(view) => _ = reservations.insert(view.id, (sequence, &**view)),
            EventPayload::Order(view)
            | EventPayload::Withdrawal(view)
            | EventPayload::OrderCorrection(view)
            | EventPayload::SaleCancellation(view) => _ = orders.insert(view.id, (sequence, &**view)),
            EventPayload::Dispute(view) => _ = orders.insert(view.order.id, (sequence, &view.order)),
            EventPayload::Return(view) => _ = orders.insert(view.order.id, (sequence, &view.order)),
            EventPayload::Refund(view) => _ = refunds.insert(view.id, (sequence, &**view)),
            EventPayload::Erasure(buyer) => _ = erasures.insert(buyer, sequence),
            // Queues, waitlists and draws have no tables. If a waitlist or draw creates a reservation, that
            // reservation has its own event.
            EventPayload::Access(_) => {}
            EventPayload::WaitCancellation(..)
            | EventPayload::ConfirmationRequest(_)
            | EventPayload::Loss(_) => {}
        }
    }

    let products_with_sku =
        products.values().filter(|(_, view)| view.details.sku.is_some()).map(|(_, view)| &view.id);
    let orders_without_sku =
        orders.values().filter(|(_, view)| view.sku.is_none()).map(|(_, view)| view.id.to_string());
    let sku_statements = [
        missing_sku_statement("product_id = ANY($1)", products_with_sku.map(ToString::to_string)),
        // The product's event can come first if the order is in a lane on another shard.
        missing_sku_statement("id = ANY($1::uuid[])", orders_without_sku),
    ];

    let write_statements = [
        upsert_statement(cluster_name, shard, omitted, products.into_values()),
        total_stock_statement(&stock_totals),
        upsert_statement(cluster_name, shard, omitted, reservations.into_values()),
        upsert_statement(cluster_name, shard, omitted, orders.into_values()),
        upsert_statement(cluster_name, shard, omitted, refunds.into_values()),
    ];
    let erasure_statements =
        TABLES_WITH_BUYER_DATA.map(|table| erasure_statement(table, cluster_name, shard, &erasures));
    write_statements.into_iter().chain(sku_statements).chain(erasure_statements).flatten().collect()
}

/// Returns a statement that gives orders without a SKU that of their product, as the API does.
fn missing_sku_statement(condition: &str, ids: impl Iterator<Item = String>) -> Option<Statement> {
    let ids = Vec::from_iter(ids);
    (!ids.is_empty()).then(|| {
        Statement::new(format!(
            "UPDATE flashsale.orders AS stored SET sku = product.sku FROM flashsale.products AS product
            WHERE stored.{condition} AND stored.sku IS NULL AND product.id = stored.product_id AND product.sku IS NOT NULL"
        ))
        .bind(ids, Type::TEXT_ARRAY)
    })
}

/// Returns a query that has a row if `events` replace a SKU that stored orders have. The orders that were placed
/// under it keep it, and the older ones follow their product. Only the shard's state tells them apart.
pub(super) fn replaced_sku_query(cluster_name: &str, events: &[Event]) -> Option<Statement> {
    let products = events.iter().filter_map(|event| match &event.payload {
        EventPayload::Product(view) => Some((to_bigint(event.sequence), view)),
        _ => None,
    });
    let (sequences, (ids, skus)): (Vec<_>, (Vec<_>, Vec<_>)) = products
        .map(|(sequence, view)| {
            (sequence, (view.id.to_string(), view.details.sku.as_deref().map(str::to_owned)))
        })
        .unzip();
    let query = "SELECT 1 FROM unnest($2, $3, $4) AS event (id, sequence, sku)
        JOIN flashsale.products AS product ON product.id = event.id AND product.sku IS DISTINCT FROM event.sku
        JOIN flashsale.orders AS stored ON stored.product_id = product.id AND stored.sku = product.sku
        WHERE product.cluster = $1 AND product.sequence < event.sequence LIMIT 1";
    (!ids.is_empty()).then(|| {
        let statement = Statement::new(query).bind_text(cluster_name).bind(ids, Type::TEXT_ARRAY);
        statement.bind(sequences, Type::INT8_ARRAY).bind(skus, Type::TEXT_ARRAY)
    })
}

/// Returns a statement that writes `rows`, or `None` if there are no rows. Each item is an event's sequence
/// number and the object's state after that event. The objects must have distinct ids. A stored row from a
/// later event is kept, so that replaying old events cannot overwrite it.
pub(super) fn upsert_statement<'a, R: TableRow>(
    cluster_name: &str,
    shard: ShardId,
    omitted: &Omitted,
    rows: impl Iterator<Item = (u64, &'a R)>,
) -> Option<Statement> {
    let (sequences, views): (Vec<i64>, Vec<&R>) =
        rows.map(|(sequence, view)| (to_bigint(sequence), view)).unzip();
    if views.is_empty() || omitted.contains(R::TABLE_NAME) {
        return None;
    }

    let is_written =
        |column: &&Column<R>| !omitted.contains(&*format!("{}.{}", R::TABLE_NAME, column.name()));
    let columns = Vec::from_iter(R::COLUMNS.iter().filter(is_written));
    let mut statement = Statement::new(upsert_sql(&columns))
        .bind_text(cluster_name)
        .bind_number(shard.0)
        .bind(sequences, Type::INT8_ARRAY);
    for column in columns {
        let views = views.iter().copied();
        statement = match column {
            Column::Text(_, value) => statement
                .bind(Vec::from_iter(views.map(|view| value(view).map(str::to_owned))), Type::TEXT_ARRAY),
            Column::Cast(_, _, value) => statement.bind(Vec::from_iter(views.map(value)), Type::TEXT_ARRAY),
            Column::Number(_, value) => {
                statement.bind(Vec::from_iter(views.map(|view| value(view).map(to_bigint))), Type::INT8_ARRAY)
            }
            Column::Time(_, value) => {
                let times = views.map(|view| value(view).map(to_system_time));
                statement.bind(Vec::from_iter(times), Type::TIMESTAMPTZ_ARRAY)
            }
        };
    }
    Some(statement)
}

fn upsert_sql<R: TableRow>(columns: &[&Column<R>]) -> String {
    let mut names = String::new();
    let mut values = String::new();
    let mut updates = String::new();
    for (parameter, column) in (4..).zip(columns) {
        let name = column.name();
        let cast = match column {
            Column::Cast(_, sql_type, _) => format!("::{sql_type}"),
            _ => String::new(),
        };
        names += &format!(", {name}");
        values += &format!(", unnest(${parameter}){cast}");

        // Never overwrite the data of an erased buyer. A cluster that was restored from an older backup may
        // not know of the erasure, and would otherwise write the buyer's data back.
        updates += &if TABLES_WITH_BUYER_DATA.contains(&R::TABLE_NAME)
            && matches!(name, "buyer_id" | "metadata")
        {
            let erased = BuyerId::erased();
            format!(
                ", {name} = CASE stored.buyer_id WHEN '{erased}' THEN stored.{name} ELSE excluded.{name} END"
            )
        } else {
            format!(", {name} = excluded.{name}")
        };
    }

    format!(
        "INSERT INTO flashsale.{} AS stored (cluster, shard, sequence{names}) SELECT $1, $2, unnest($3){values}
        ON CONFLICT (id) DO UPDATE SET cluster = $1, shard = $2, sequence = excluded.sequence{updates}
        WHERE stored.sequence <= excluded.sequence OR stored.cluster <> $1",
        R::TABLE_NAME
    )
}

/// Returns a statement that updates the total stock of products. `stock_totals` maps each product id to the
/// sequence number of its last stock adjustment and the total after that adjustment.
fn total_stock_statement(stock_totals: &BTreeMap<&str, (u64, u64)>) -> Option<Statement> {
    let update =
        "UPDATE flashsale.products AS stored SET total_stock = adjusted.total, sequence = adjusted.sequence
        FROM unnest($1, $2, $3) AS adjusted (id, sequence, total)
        WHERE stored.id = adjusted.id AND stored.sequence <= adjusted.sequence";
    (!stock_totals.is_empty()).then(|| {
        Statement::new(update)
            .bind(Vec::from_iter(stock_totals.keys().map(|&id| id.to_owned())), Type::TEXT_ARRAY)
            .bind(
                Vec::from_iter(stock_totals.values().map(|&(sequence, _)| to_bigint(sequence))),
                Type::INT8_ARRAY,
            )
            .bind(Vec::from_iter(stock_totals.values().map(|&(_, total)| to_bigint(total))), Type::INT8_ARRAY)
    })
}

/// Returns a statement that removes erased buyers' ids and metadata from `table`. `erasures` maps each buyer
/// to the sequence number of the erasure event, and only rows from earlier events are cleared. A row with
/// another `cluster` value was written before a restore from backup. Its sequence number is not comparable,
/// so it always counts as earlier.
pub(super) fn erasure_statement(
    table: &str,
    cluster_name: &str,
    shard: ShardId,
    erasures: &BTreeMap<&str, u64>,
) -> Option<Statement> {
    (!erasures.is_empty()).then(|| {
        Statement::new(format!(
            "UPDATE flashsale.{table} AS stored SET buyer_id = '{}', metadata = '{{}}',
                sequence = CASE stored.cluster WHEN $1 THEN erasure.sequence ELSE stored.sequence END
            FROM unnest($3, $4) AS erasure (buyer_id, sequence)
            WHERE stored.buyer_id = erasure.buyer_id AND stored.shard = $2
                AND (stored.sequence < erasure.sequence OR stored.cluster <> $1)",
            BuyerId::erased()
        ))
        .bind_text(cluster_name)
        .bind_number(shard.0)
        .bind(Vec::from_iter(erasures.keys().map(|&buyer| buyer.to_owned())), Type::TEXT_ARRAY)
        .bind(Vec::from_iter(erasures.values().copied().map(to_bigint)), Type::INT8_ARRAY)
    })
}

fn to_system_time(time: UnixMillis) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.min(TIME_MAX).0)
}
