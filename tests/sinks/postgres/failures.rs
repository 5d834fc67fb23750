//! Each failure gives an error with a remedy, and no event is lost.

use futures_util::future::try_join_all;
use sinks::postgres::Error;

use super::server::{PASSWORD, Server, query};
use super::shop::Shop;
use super::{assert_error, connect, open_shop};

const COUNT_ORDERS: &str = "SELECT count(*) FROM flashsale.orders";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_stopped_server_and_a_wrong_password() {
    let mut server = Server::start().await;
    let (mut shop, sink) = open_shop(&server).await;
    shop.buy("shoe", "ann");
    query(&server.admin().await, "ALTER ROLE shop PASSWORD 'changed'").await;
    server.stop();
    assert!(shop.deliver(&sink).await.is_err(), "the pooled connection is closed");
    assert_error(shop.deliver(&sink).await, &["cannot reach PostgreSQL at 127.0.0.1", "server is running"]);

    server.restart(&[]).await;
    assert_error(
        shop.deliver(&sink).await,
        &["password authentication failed", "correct the role's password"],
    );
    let admin = server.admin().await;
    query(&admin, &format!("ALTER ROLE shop PASSWORD '{PASSWORD}'")).await;
    assert_eq!(shop.deliver(&sink).await, Ok(()));
    assert_eq!(query(&admin, COUNT_ORDERS).await, "1");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_dropped_table_or_schema() {
    let server = Server::start().await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    let expected = ["flashsale.orders", "sink replay NAME --from oldest"];
    shop.buy("shoe", "ann");
    query(&admin, "ALTER TABLE flashsale.orders RENAME TO elsewhere").await;
    assert_error(shop.deliver(&sink).await, &expected);
    query(&admin, "ALTER TABLE flashsale.elsewhere RENAME TO orders").await;
    assert_eq!(shop.deliver(&sink).await, Ok(()));

    shop.buy("shoe", "bob");
    query(&admin, "DROP TABLE flashsale.orders CASCADE").await;
    assert_error(shop.deliver(&sink).await, &expected);
    assert_error(shop.resume(&sink).await, &expected);
    shop.replay(&sink, 0).await.expect("the table is re-created");
    assert_eq!(query(&admin, "SELECT sold FROM flashsale.stock").await, "4");

    assert_eq!(shop.verify(&sink).await, Ok(()));
    query(&admin, "UPDATE flashsale.cursors SET sequence = sequence - 1").await;
    assert_eq!(shop.verify(&sink).await, Err(Error::CursorMoved));

    shop.buy("shoe", "cy");
    query(&admin, "DROP SCHEMA flashsale CASCADE").await;
    assert_eq!(shop.deliver(&sink).await, Err(Error::CursorMoved));
    shop.resume(&sink).await.expect("a backfill");
    assert_eq!(query(&admin, COUNT_ORDERS).await, "3");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn recovers_from_a_full_disk() {
    let mut server = Server::start().await;
    server.has_small_disk = true;
    server.restart(&[]).await;
    let ((mut shop, sink), admin) = (open_shop(&server).await, server.admin().await);
    query(&admin, &format!("CREATE TABLESPACE small LOCATION '{}'", server.path("small").display())).await;
    query(&admin, "ALTER TABLE flashsale.orders SET TABLESPACE small").await;
    query(&admin, "CREATE TABLE filler (number bigint) TABLESPACE small").await;
    let fill = admin.batch_execute("INSERT INTO filler SELECT generate_series(1, 1000000)").await;
    assert!(fill.is_err(), "the disk is small");
    (0..500).for_each(|buyer| _ = shop.buy("shoe", &format!("buyer-{buyer}")));
    assert_error(shop.deliver(&sink).await, &["No space left", "free or add disk space"]);
    assert_eq!(query(&admin, "SELECT count(*) FROM flashsale.reservations").await, "0");

    query(&admin, "DROP TABLE filler").await;
    assert_eq!(shop.deliver(&sink).await, Ok(()));
    assert_eq!(query(&admin, COUNT_ORDERS).await, "500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn migrates_once_without_the_create_privilege_and_refuses_a_newer_schema() {
    let server = Server::start().await;
    let (sink, admin) = (connect(&server.url()), server.admin().await);
    let mut shops = [0, 1, 2, 3].map(Shop::new);
    query(&admin, "ALTER DATABASE shop OWNER TO admin").await;
    assert_error(
        shops[0].resume(&sink).await,
        &["permission denied", "CREATE SCHEMA flashsale AUTHORIZATION"],
    );
    query(&admin, "CREATE SCHEMA flashsale AUTHORIZATION shop").await;
    try_join_all(shops.iter_mut().map(|shop| shop.resume(&sink))).await.expect("all shards resume at once");
    assert_eq!(query(&admin, "SELECT version FROM flashsale.migrations").await, "1");

    query(&admin, "INSERT INTO flashsale.migrations VALUES (99)").await;
    shops[0].put_product("shoe");
    assert_error(shops[0].deliver(&sink).await, &["version 99", "upgrade flashsale"]);
    assert_error(shops[0].resume(&sink).await, &["version 99", "upgrade flashsale"]);

    query(&admin, "CREATE DATABASE latin OWNER shop ENCODING 'LATIN1' TEMPLATE template0").await;
    let latin = connect(&format!("{}?dbname=latin", server.url()));
    assert_error(shops[0].resume(&latin).await, &["LATIN1", "ENCODING 'UTF8'"]);
}
