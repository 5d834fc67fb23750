//! Checks that our PostgreSQL client accepts and refuses the same servers as libpq does for each `sslmode`.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use sinks::postgres::Sink;

use super::server::PostgresServer;
use super::test_shard::TestShard;
use super::{assert_error, new_sink};

/// Writes `NAME.crt` and `NAME.key`. Without an `issuer`, the certificate is a self-signed CA.
fn issue_certificate(
    server: &PostgresServer,
    name: &str,
    host: &str,
    issuer: Option<&Issuer<KeyPair>>,
) -> Issuer<'static, KeyPair> {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new([host.to_owned()]).expect("a valid host");
    params.distinguished_name.push(DnType::CommonName, name);
    let certificate = match issuer {
        Some(issuer) => params.signed_by(&key, issuer),
        None => {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.self_signed(&key)
        }
    };
    server.write_file(&format!("data/{name}.crt"), &certificate.expect("a certificate").pem());
    server.write_file(&format!("data/{name}.key"), &key.serialize_pem());
    Issuer::new(params, key)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn certificate_verification_follows_sslmode() {
    let mut server = PostgresServer::start().await;
    let (url, data_dir) = (server.url(), server.path("data").display().to_string());
    let connect_with_url_query = async |query: &str| {
        TestShard::new(0)
            .resume_delivery(&new_sink(&format!("{url}?{}", query.replace('$', &data_dir))))
            .await
    };
    assert_error(connect_with_url_query("sslmode=require").await, &["does not support TLS", "check sslmode"]);
    assert_error(
        connect_with_url_query("channel_binding=require").await,
        &["channel binding", "channel_binding in"],
    );
    let missing_root_cert_url =
        format!("{url}?sslmode=verify-ca&sslrootcert={data_dir}/none.crt").parse().expect("a valid URL");
    assert_error(Sink::new(&missing_root_cert_url).map(drop), &["cannot read sslrootcert", "none.crt"]);

    let ca = issue_certificate(&server, "ca", "ca.invalid", None);
    issue_certificate(&server, "self", "127.0.0.1", None);
    for (name, host) in [("right", "127.0.0.1"), ("wrong", "db.invalid"), ("shop", "shop.invalid")] {
        issue_certificate(&server, name, host, Some(&ca));
    }
    let hba_rule = "hostssl shop shop 127.0.0.1/32 scram-sha-256";
    server.write_file("data/pg_hba.conf", hba_rule);
    server.restart(&["ssl=on", "ssl_cert_file=wrong.crt", "ssl_key_file=wrong.key"]).await;
    for query in ["", "sslmode=require&channel_binding=require", "sslmode=verify-ca&sslrootcert=$/ca.crt"] {
        assert_eq!(connect_with_url_query(query).await, Ok(0), "{query}");
    }
    assert_error(connect_with_url_query("sslmode=disable").await, &["no encryption", "pg_hba.conf"]);
    assert_error(
        connect_with_url_query("sslmode=require&sslrootcert=$/self.crt").await,
        &["UnknownIssuer", "sslrootcert"],
    );
    assert_error(
        connect_with_url_query("sslmode=verify-full&sslrootcert=$/ca.crt").await,
        &["not valid for name"],
    );

    server.restart(&["ssl=on", "ssl_cert_file=self.crt", "ssl_key_file=self.key"]).await;
    assert_eq!(connect_with_url_query("sslmode=verify-full&sslrootcert=$/self.crt").await, Ok(0));
    assert_error(
        connect_with_url_query("sslmode=verify-full&sslrootcert=$/ca.crt").await,
        &["invalid peer certificate"],
    );

    server.write_file("data/pg_hba.conf", &format!("{hba_rule} clientcert=verify-full"));
    server
        .restart(&["ssl=on", "ssl_cert_file=right.crt", "ssl_key_file=right.key", "ssl_ca_file=ca.crt"])
        .await;
    let verify_full_query = "sslmode=verify-full&sslrootcert=$/ca.crt";
    assert_error(connect_with_url_query(verify_full_query).await, &["requires a valid client certificate"]);
    assert_eq!(
        connect_with_url_query(&format!("{verify_full_query}&sslcert=$/shop.crt&sslkey=$/shop.key")).await,
        Ok(0)
    );
    assert_error(connect_with_url_query("sslmode=verify-full").await, &["UnknownIssuer"]);
}
