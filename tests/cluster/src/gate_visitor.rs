//! A visitor of a gate, as its proxy presents them to the nodes.

use std::io;

use crate::{RawConnection, raw_request};

/// The gate of a default [`GateVisitor`].
pub const GATE_PATH: &str = "/v1/gates/site";

#[derive(Clone, Debug)]
pub struct GateVisitor {
    gate_path: String,
    pub cookie: String,
}

impl Default for GateVisitor {
    fn default() -> GateVisitor {
        GateVisitor { gate_path: GATE_PATH.to_owned(), cookie: String::new() }
    }
}

impl GateVisitor {
    pub fn new(gate: &str, cookie: &str) -> GateVisitor {
        GateVisitor { gate_path: format!("/v1/gates/{gate}"), cookie: cookie.to_owned() }
    }

    /// Takes a cookie, and then a pass if there is room. Returns whether there was.
    pub async fn enter(&mut self, connection: &mut RawConnection) -> io::Result<bool> {
        self.send(connection, "GET", "/_flashsale/wait").await?;
        Ok(self.send(connection, "GET", "/_flashsale/wait").await? == 302)
    }

    /// Returns what the proxy sends when the visitor asks the site for `uri`.
    pub fn request(&self, method: &str, uri: &str) -> String {
        self.request_with_body(method, uri, "")
    }

    fn request_with_body(&self, method: &str, uri: &str, json_body: &str) -> String {
        let cookie = format!("cookie: {}\r\n", self.cookie);
        if uri.starts_with("/_flashsale/") {
            return raw_request(
                method,
                &format!("{}{uri}", self.gate_path),
                &(cookie + "challenge-solution: token\r\n"),
                json_body,
            );
        }
        let headers = format!(
            "{cookie}x-forwarded-uri: {uri}\r\nx-forwarded-method: {method}\r\nx-forwarded-proto: https\r\n\
             x-forwarded-host: shop.example\r\nx-forwarded-for: 192.0.2.1\r\n"
        );
        raw_request("GET", &format!("{}/check", self.gate_path), &headers, "")
    }

    pub async fn send(&mut self, connection: &mut RawConnection, method: &str, uri: &str) -> io::Result<u16> {
        self.exchange(connection, self.request(method, uri)).await
    }

    /// Asks for a place. The body can have an access code.
    pub async fn join(&mut self, connection: &mut RawConnection, json_body: &str) -> io::Result<u16> {
        self.exchange(connection, self.request_with_body("POST", "/_flashsale/place", json_body)).await
    }

    async fn exchange(&mut self, connection: &mut RawConnection, request: String) -> io::Result<u16> {
        let status = connection.send(request.as_bytes()).await?;
        if let Some((cookie, _)) = connection.header("set-cookie").and_then(|it| it.split_once(';')) {
            self.cookie = cookie.to_owned();
        }
        Ok(status)
    }
}
