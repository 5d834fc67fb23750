//! Tests failures while events are written to PostgreSQL. Each error must say how to fix the failure, and no
//! event may be lost.

use futures_util::future::try_join_all;
use sinks::postgres::Error;

use super::server::{PASSWORD, PostgresServer, query_as_text};
use super::test_shard::TestShard;
use super::{assert_error, new_sink, start_shard_and_sink};

const COUNT_ORDERS_SQL: &str = "SELECT count(*) FROM flashsale.orders";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_stopped_server_and_a_wrong_password() {
    let mut server = PostgresServer::start().await;
    let (mut shard, sink) = start_shard_and_sink(&server).await;
    shard.buy("shoe", "ann");
    query_as_text(&server.connect_as_admin().await, "ALTER ROLE shop PASSWORD 'changed'").await;
    server.stop();
    assert!(shard.deliver(&sink).await.is_err(), "the pooled connection is closed");
    assert_error(shard.deliver(&sink).await, &["cannot reach PostgreSQL at 127.0.0.1", "server is running"]);

    server.restart(&[]).await;
    assert_error(
        shard.deliver(&sink).await,
        &["password authentication failed", "correct the role's password"],
    );
    let admin = server.connect_as_admin().await;
    query_as_text(&admin, &format!("ALTER ROLE shop PASSWORD '{PASSWORD}'")).await;
    assert_eq!(shard.deliver(&sink).await, Ok(()));
    assert_eq!(query_as_text(&admin, COUNT_ORDERS_SQL).await, "1");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_dropped_table_or_schema() {
    let server = PostgresServer::start().await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    let missing_table_error_fragments = ["flashsale.orders", "sink replay NAME --from oldest"];
    shard.buy("shoe", "ann");
    query_as_text(&admin, "ALTER TABLE flashsale.orders RENAME TO elsewhere").await;
    assert_error(shard.deliver(&sink).await, &missing_table_error_fragments);
    query_as_text(&admin, "ALTER TABLE flashsale.elsewhere RENAME TO orders").await;
    assert_eq!(shard.deliver(&sink).await, Ok(()));

    shard.buy("shoe", "bob");
    query_as_text(&admin, "DROP TABLE flashsale.orders CASCADE").await;
    assert_error(shard.deliver(&sink).await, &missing_table_error_fragments);
    assert_error(shard.resume_delivery(&sink).await, &missing_table_error_fragments);
    shard.replay(&sink, 0).await.expect("the table is re-created");
    assert_eq!(query_as_text(&admin, "SELECT sold FROM flashsale.stock").await, "4");

    assert_eq!(shard.verify_delivery_position(&sink).await, Ok(()));
    query_as_text(&admin, "UPDATE flashsale.cursors SET sequence = sequence - 1").await;
    assert_eq!(shard.verify_delivery_position(&sink).await, Err(Error::CursorMoved));

    shard.buy("shoe", "cy");
    query_as_text(&admin, "DROP SCHEMA flashsale CASCADE").await;
    assert_eq!(shard.deliver(&sink).await, Err(Error::CursorMoved));
    shard.resume_delivery(&sink).await.expect("a backfill");
    assert_eq!(query_as_text(&admin, COUNT_ORDERS_SQL).await, "3");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_full_disk() {
    if cluster::SmallDisk::should_skip_test() {
        return;
    }

    let mut server = PostgresServer::start().await;
    server.has_small_disk = true;
    server.restart(&[]).await;
    let ((mut shard, sink), admin) = (start_shard_and_sink(&server).await, server.connect_as_admin().await);
    query_as_text(&admin, &format!("CREATE TABLESPACE small LOCATION '{}'", server.path("small").display()))
        .await;
    query_as_text(&admin, "ALTER TABLE flashsale.orders SET TABLESPACE small").await;
    query_as_text(&admin, "CREATE TABLE filler (number bigint) TABLESPACE small").await;
    let fill = admin.batch_execute("INSERT INTO filler SELECT generate_series(1, 1000000)").await;
    assert!(fill.is_err(), "the disk is small");
    (0..500).for_each(|buyer| _ = shard.buy("shoe", &format!("buyer-{buyer}")));
    assert_error(shard.deliver(&sink).await, &["No space left", "free or add disk space"]);
    assert_eq!(query_as_text(&admin, "SELECT count(*) FROM flashsale.reservations").await, "0");

    query_as_text(&admin, "DROP TABLE filler").await;
    assert_eq!(shard.deliver(&sink).await, Ok(()));
    assert_eq!(query_as_text(&admin, COUNT_ORDERS_SQL).await, "500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sink_migrates_precreated_schema_once_and_refuses_unsupported_databases() {
    let server = PostgresServer::start().await;
    let (sink, admin) = (new_sink(&server.url()), server.connect_as_admin().await);
    let mut shards = [0, 1, 2, 3].map(TestShard::new);
    query_as_text(&admin, "ALTER DATABASE shop OWNER TO admin").await;
    assert_error(
        shards[0].resume_delivery(&sink).await,
        &["permission denied", "CREATE SCHEMA flashsale AUTHORIZATION"],
    );
    query_as_text(&admin, "CREATE SCHEMA flashsale AUTHORIZATION shop").await;
    try_join_all(shards.iter_mut().map(|shard| shard.resume_delivery(&sink)))
        .await
        .expect("all shards resume at once");
    assert_eq!(query_as_text(&admin, "SELECT max(version) FROM flashsale.migrations").await, "6");

    query_as_text(&admin, "INSERT INTO flashsale.migrations VALUES (99)").await;
    shards[0].put_product("shoe");
    assert_error(shards[0].deliver(&sink).await, &["version 99", "upgrade flashsale"]);
    assert_error(shards[0].resume_delivery(&sink).await, &["version 99", "upgrade flashsale"]);

    query_as_text(&admin, "CREATE DATABASE latin OWNER shop ENCODING 'LATIN1' TEMPLATE template0").await;
    let latin1_sink = new_sink(&format!("{}?dbname=latin", server.url()));
    assert_error(shards[0].resume_delivery(&latin1_sink).await, &["LATIN1", "ENCODING 'UTF8'"]);
}
