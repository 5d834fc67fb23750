//! Tests that migrations leave a shop's own objects alone, and that orders arrive meanwhile.

use std::fs;

use engine::command::Refund;
use engine::{Command, RefundId};
use sinks::postgres::{Error, Sink};
use tokio_postgres::Client;

use super::server::{PostgresServer, query_as_text};
use super::test_shard::{TestShard, parse};
use super::{assert_error, new_sink};

const VERSION: &str = "SELECT max(version) FROM migrations";
/// The names that share a namespace with a shop's tables and columns.
const NAMES: &str =
    "SELECT relname FROM pg_class WHERE relnamespace = 'flashsale'::regnamespace AND relname !~ '_pkey'
    UNION SELECT table_name || '.' || column_name FROM information_schema.columns
    WHERE table_schema = 'flashsale' AND table_name IN ('products', 'reservations', 'orders', 'refunds')";

/// Returns each migration as the releases up to 0.4.0 run it.
fn migrations() -> Vec<String> {
    let files = fs::read_dir("sinks/src/postgres/migrations").expect("a directory");
    let mut paths = Vec::from_iter(files.map(|file| file.expect("a file").path()));
    paths.sort();
    let scripts = paths.iter().map(|path| fs::read_to_string(path).expect("a file"));
    (1..)
        .zip(scripts)
        .map(|(version, sql)| format!("{sql} INSERT INTO migrations VALUES ({version});"))
        .collect()
}

struct Shop {
    db: Client,
    sink: Sink,
    shard: TestShard,
    server: PostgresServer,
}

impl Shop {
    async fn start() -> Shop {
        let server = PostgresServer::start().await;
        Shop {
            db: server.connect_as_shop().await,
            sink: new_sink(&server.url()),
            shard: TestShard::new(0),
            server,
        }
    }

    async fn sql(&self, sql: &str) -> String {
        query_as_text(&self.db, sql).await
    }

    async fn reset_to(&mut self, version: usize) {
        let empty = "DROP SCHEMA IF EXISTS flashsale CASCADE; CREATE SCHEMA flashsale; SET search_path = flashsale;
            CREATE TABLE migrations (version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now());";
        self.sql(&format!("{empty}{}", migrations()[..version].concat())).await;
        self.shard = TestShard::new(0);
    }

    /// Writes to every table by events and by a replay.
    async fn sell_with_warning(&mut self, cause: &str) {
        let Shop { shard, sink, .. } = self;
        shard.resume_delivery(sink).await.expect(cause);
        shard.put_product_with_sku("shoe", Some("S"));
        shard.buy("shoe", "ann");
        let order = shard.buy("shoe", "bob");
        let refund = Refund {
            id: RefundId(order.0),
            order,
            amount: None,
            restock: true,
            lines: Default::default(),
            extension: Default::default(),
        };
        shard.apply(Command::Refund(refund));
        shard.apply(Command::ArchiveProduct(parse("shoe")));
        shard.apply(Command::EraseBuyer(parse("ann")));
        shard.deliver(sink).await.expect(cause);
        assert_eq!(self.sql("SELECT buyer_id FROM orders ORDER BY id").await, "[erased]\nbob", "{cause}");

        self.shard.replay(&self.sink, 0).await.expect(cause);
        let warning = self.sink.check("reports").await.expect(cause).concat();
        assert!(warning.contains(cause) && warning.contains("replay reports"), "{cause}: {warning}");
    }

    async fn assert_replay_completes_the_schema(&mut self) {
        self.shard.replay(&self.sink, 0).await.expect("a backfill");
        assert_eq!(self.sink.check("reports").await, Ok(Vec::new()));
        assert_eq!(self.sql(VERSION).await, migrations().len().to_string());
        assert_eq!(self.sql("SELECT count(lines) FROM orders").await, "2");
        assert_eq!(self.sql("SELECT quantity_to_ship, sold FROM packing_list, stock").await, "2|2");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_name_that_a_migration_adds_can_be_the_shops() {
    let mut shop = Shop::start().await;
    for (version, migration) in migrations().iter().enumerate().skip(1) {
        shop.reset_to(version).await;
        let old_names = shop.sql(NAMES).await;
        let names = shop.sql(&format!("{migration} {NAMES}")).await;
        for name in names.lines().filter(|name| old_names.lines().all(|old| old != *name)) {
            let [create, rename, select] = match name.split_once('.') {
                Some((table, column)) => [
                    format!("ALTER TABLE {table} ADD {column} text DEFAULT 'mine'"),
                    format!("ALTER TABLE {table} RENAME {column} TO custom_a"),
                    format!("SELECT DISTINCT custom_a FROM {table}"),
                ],
                None => [
                    format!("CREATE VIEW {name} AS SELECT 'mine' FROM stock"),
                    format!("ALTER VIEW {name} RENAME TO custom_a"),
                    "TABLE custom_a".to_owned(),
                ],
            };
            shop.reset_to(version).await;
            shop.sql(&create).await;
            shop.sell_with_warning(&format!("flashsale.{name} ")).await;
            assert_eq!(shop.sql(VERSION).await, version.to_string(), "older nodes can still write");

            shop.sql(&rename).await;
            shop.assert_replay_completes_the_schema().await;
            assert_eq!(shop.sql(&select).await, "mine", "{name}");
            assert!(shop.sql(NAMES).await.lines().any(|found| found == name), "{name}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn adding_do_not_ship_backfills_only_shards_that_can_have_a_reason() {
    let mut shop = Shop::start().await;
    for (change, sequence_count) in
        [("capture = 'captured'", "1"), ("capture = 'pending'", "0"), ("dispute_id = 'dp'", "0")]
    {
        shop.reset_to(3).await;
        shop.sql("ALTER TABLE orders ADD do_not_ship text").await;
        shop.sell_with_warning("orders.do_not_ship").await;

        shop.sql(&format!("ALTER TABLE orders DROP do_not_ship; UPDATE orders SET {change}")).await;
        let migrate_and_count = format!("{} SELECT count(sequence) FROM cursors", migrations()[3]);
        assert_eq!(shop.sql(&migrate_and_count).await, sequence_count, "{change}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rollback_of_the_changelog_leaves_a_schema_that_migrates_again() {
    let changelog = fs::read_to_string("CHANGELOG.md").expect("a file");
    let (_, rest) = changelog.split_once("```sql").expect("a script");
    let (script, _) = rest.split_once("```").expect("the script's end");
    let mut shop = Shop::start().await;
    shop.reset_to(migrations().len()).await;
    shop.sql(script).await;
    assert_eq!(shop.sql(VERSION).await, "4");

    shop.shard.resume_delivery(&shop.sink).await.expect("the sink migrates");
    assert_eq!(shop.sink.check("reports").await, Ok(Vec::new()));
    assert_eq!(shop.sql(VERSION).await, migrations().len().to_string());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn other_obstacles_are_named_and_stop_no_order() {
    let mut shop = Shop::start().await;
    let own_stock = "CREATE OR REPLACE VIEW stock AS SELECT id AS product_id, revision AS total,
        revision AS available, revision AS held, revision AS sold FROM products";
    for (version, obstacle, cause, remedy) in [
        (0, "CREATE TABLE stock ()", "flashsale.stock", "DROP TABLE stock"),
        (0, "CREATE SEQUENCE orders_by_buyer", "orders_by_buyer", "DROP SEQUENCE orders_by_buyer"),
        (1, own_stock, "flashsale.stock", "ALTER VIEW stock RENAME TO custom_a"),
        (
            1,
            "ALTER TABLE orders ADD CONSTRAINT orders_by_line UNIQUE (id)",
            "orders_by_line",
            "ALTER INDEX orders_by_line RENAME TO custom_a",
        ),
        (1, "ALTER TABLE orders ADD number text", "\"number\"", "ALTER TABLE orders DROP number"),
        (2, "CREATE TYPE packing_list AS ENUM ()", "packing_list", "DROP TYPE packing_list"),
    ] {
        shop.reset_to(version).await;
        shop.sql(obstacle).await;
        shop.sell_with_warning(cause).await;
        shop.sql(remedy).await;
        shop.assert_replay_completes_the_schema().await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn column_that_0_4_0_took_over_is_no_longer_written() {
    let mut shop = Shop::start().await;
    for (table, column, definition) in [
        ("orders", "tax_rate", "numeric DEFAULT 7"),
        ("orders", "code_set", "integer DEFAULT 7"),
        ("orders", "included_tax_amount", "bigint GENERATED ALWAYS AS (7) STORED"),
        ("refunds", "lines", "jsonb DEFAULT '7'"),
    ] {
        shop.reset_to(2).await;
        shop.sql(&format!("ALTER TABLE {table} ADD {column} {definition}; {}", migrations()[2])).await;
        shop.sell_with_warning(&format!("{table}.{column}")).await;

        shop.sql(&format!("ALTER TABLE {table} RENAME {column} TO custom_a")).await;
        shop.assert_replay_completes_the_schema().await;
        assert_eq!(
            shop.sql(&format!("SELECT DISTINCT ON (1) custom_a, {column} IS DISTINCT FROM '7' FROM {table}"))
                .await,
            "7|t"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn role_that_cannot_migrate_writes_the_old_columns_and_catches_up_later() {
    let mut shop = Shop::start().await;
    let admin = shop.server.connect_as_admin().await;
    shop.reset_to(1).await;
    let restrict = "REASSIGN OWNED BY shop TO admin; GRANT USAGE ON SCHEMA flashsale TO shop;
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA flashsale TO shop";
    query_as_text(&admin, restrict).await;
    shop.sell_with_warning("make the sink's role the owner").await;

    // Another node migrates. Without an archived product, the migration itself would start no backfill.
    query_as_text(&admin, "GRANT admin TO shop; UPDATE flashsale.products SET status = 'open'").await;
    TestShard::new(1).resume_delivery(&new_sink(&shop.server.url())).await.expect("a migration");
    assert_eq!(shop.shard.verify_delivery_position(&shop.sink).await, Err(Error::CursorMoved));
    shop.shard.resume_delivery(&shop.sink).await.expect("a backfill");
    assert_eq!(shop.sql("SELECT count(lines) FROM orders").await, "2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn creating_or_recreating_tables_takes_nothing_over() {
    let mut shop = Shop::start().await;
    for table in ["orders", "migrations"] {
        shop.reset_to(0).await;
        shop.sql(&format!("DROP TABLE migrations; CREATE TABLE {table} (version text)")).await;
        assert_error(shop.shard.resume_delivery(&shop.sink).await, &[table, "rename yours"]);
    }

    shop.reset_to(migrations().len()).await;
    shop.sql("DROP VIEW packing_list; CREATE VIEW packing_list AS SELECT 'mine'").await;
    for table in ["refunds", "migrations"] {
        shop.sql(&format!("DROP TABLE {table}")).await;
        shop.shard.replay(&shop.sink, 0).await.expect("the table is re-created");
        assert_eq!(shop.sink.check("reports").await, Ok(Vec::new()));
        assert_eq!(shop.sql("TABLE packing_list").await, "mine");
    }
}
