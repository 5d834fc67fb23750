//! The temporary product that the load test `flashsale rehearse --copy` sells instead of the real one.

use std::time::{Duration, SystemTime};

use api_model::request::{AccessModeBody, PriceBody, ProductBody};
use api_model::{AccessModeJson, ProductJson};
use cli::admin_client::{self, ApiClient, ApiRequest};
use cli::output;
use engine::PaymentMode;
use engine::access::AccessModeKind;

use super::Error;

/// Time from the test's planned end until the copy's sale closes. The closing time takes the copy off sale
/// even if the test fails to archive it.
const CLOSE_MARGIN: Duration = Duration::from_secs(600);

/// A product that is on sale immediately, with the price, stock and limits of the original product.
pub(super) struct ProductCopy {
    /// The copy's id. It is random and has no dot, so that the copy cannot share a per-buyer limit with the
    /// original. Products can share such a limit if their ids match up to the first dot.
    pub(super) id: String,
    create_request_body: ProductBody,
}

impl ProductCopy {
    /// Reads the original product and prepares the copy without creating it.
    pub(super) async fn prepare(
        api: &ApiClient,
        product: &str,
        duration: Duration,
        will_pay: bool,
    ) -> Result<ProductCopy, Error> {
        let original: ProductJson =
            api.call(ApiRequest::get(admin_client::product_path(product, ""))).await?.json()?;
        if will_pay && original.payment != PaymentMode::Provider {
            return Err(Error::NotPayable {
                product: product.to_owned(),
                payment_mode: original.payment.to_string(),
            });
        }

        let closes_at = SystemTime::now() + duration + CLOSE_MARGIN;
        // No SKU or metadata, so that a warehouse cannot mistake the copy for the real product.
        let create_request_body = ProductBody {
            name: Some("Rehearsal (not for sale)".to_owned()),
            price: Some(PriceBody::new(original.price.amount, &original.price.currency)),
            stock: Some(original.current_stock.available),
            max_per_buyer: Some(Some(original.max_per_buyer)),
            max_per_buyer_in_group: original.max_per_buyer_in_group.map(Some),
            lanes: Some(original.lanes),
            hold_seconds: Some(original.hold_seconds),
            closes_at: Some(Some(api_model::whole_seconds_text(closes_at))),
            // Real buyers can see the copy. Unless the test pays, use the "external" mode, in which only the
            // merchant can confirm a payment, so that real buyers cannot pay for the copy.
            payment: Some(if will_pay { PaymentMode::Provider } else { PaymentMode::External }.into()),
            ..ProductBody::default()
        };
        Ok(ProductCopy { id: format!("rehearsal-{}", uuid::Uuid::new_v4().simple()), create_request_body })
    }

    pub(super) async fn create(&self, api: &ApiClient) -> Result<(), admin_client::Error> {
        api.call(ApiRequest::put(admin_client::product_path(&self.id, ""), &self.create_request_body))
            .await
            .map(drop)
    }

    /// Delays the copy's opening, and gives it the queue of `original` if that has one. Returns whether it has.
    pub(super) async fn schedule(
        &self,
        api: &ApiClient,
        original: &str,
        opens_at: SystemTime,
    ) -> Result<bool, admin_client::Error> {
        let access_path =
            |product: &str| format!("/v1/groups/{}/access", product.split('.').next().unwrap_or(product));
        let access: AccessModeJson = api.call(ApiRequest::get(access_path(original))).await?.json()?;
        let body = &self.create_request_body;
        let opens_at = api_model::system_time_text(opens_at);

        let Some(queue) = access.queue else {
            let change = ProductBody { opens_at: Some(Some(opens_at)), ..ProductBody::default() };
            return api
                .call(ApiRequest::patch(admin_client::product_path(&self.id, ""), change))
                .await
                .map(|_| false);
        };

        // A buyer who does not pay keeps their slot, so every unit then needs one.
        let units = body.stock.filter(|_| body.payment != Some(PaymentMode::Provider.into())).unwrap_or(0);
        let slots_min = u32::try_from(units).unwrap_or(u32::MAX).min(1_000_000);
        let settings = AccessModeBody {
            mode: AccessModeKind::Queue.into(),
            opens_at: Some(Some(opens_at)),
            max_active: Some(queue.max_active.max(slots_min)),
            admit_per_minute: queue.admit_per_minute,
            admission_seconds: Some(queue.admission_seconds),
            ..AccessModeBody::default()
        };
        api.call(ApiRequest::put(access_path(&self.id), settings)).await.map(|_| true)
    }

    /// Archives the copy, if it was created.
    pub(super) async fn archive(&self, api: &ApiClient) -> Result<(), admin_client::Error> {
        match api.call(ApiRequest::post_empty(admin_client::product_path(&self.id, "/archive"))).await {
            Err(admin_client::Error::Refused { status: 404, .. }) => Ok(()),
            archived => archived.map(|_| output::print_note(format_args!("archived the copy {}", self.id))),
        }
    }
}
