//! Identifies the sender of a request about a reservation. The sender is either the buyer or the shop (the
//! merchant's backend or an operator).

use axum::http::HeaderMap;
use engine::{BuyerId, ScopedIdempotencyKey};

use crate::handler::accounts::Owned;
use crate::handler::api_request::{ApiRequest, Authorized};
use crate::handler::context::HandlerContext;
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{ResponseAudience, Role};

/// An authorized buyer, the shop, or the shop acting for a buyer.
pub(crate) struct BuyerOrShop {
    /// The buyer that must own the reservation. `None` if the shop acts on its own behalf.
    pub(crate) buyer: Option<BuyerId>,
    shop_role: Option<Role>,
}

impl BuyerOrShop {
    pub(crate) fn authorize(
        request: &ApiRequest,
        object: Owned,
    ) -> impl Future<Output = Authorized<BuyerOrShop>> {
        // The future cannot borrow the whole request, whose body is not `Sync`.
        let authorized = request.authorize_buyer_or_service();
        let ApiRequest { headers, deadline, .. } = request;
        async move {
            let (context, buyer) = authorized?;
            let buyer = context.as_optional_owner((headers, *deadline), object, buyer).await?;
            let shop_role = shop_role(&context, headers);
            Ok((context, BuyerOrShop { buyer, shop_role }))
        }
    }

    /// Returns the buyer if they sent the request themselves, not through the shop's backend.
    pub(crate) fn direct_buyer(&self) -> Option<&BuyerId> {
        self.buyer.as_ref().filter(|_| self.shop_role.is_none())
    }

    pub(crate) fn response_audience(&self) -> ResponseAudience {
        ResponseAudience::for_buyer(self.buyer.as_ref())
    }

    /// Scopes an optional idempotency key to the buyer or, if there is no buyer, to the shop's role.
    pub(crate) fn scoped_key(
        &self,
        key: Option<IdempotencyKey>,
        route: String,
    ) -> Option<ScopedIdempotencyKey> {
        let principal = self.buyer.as_deref().or(self.shop_role.map(Role::idempotency_namespace))?;
        Some(key?.into_scoped(principal, route))
    }
}

/// Returns the caller's role if the caller has a `service` or `admin` token. Such a caller is the shop, even
/// if it names a buyer in the `Buyer-Id` header.
pub(super) fn shop_role(context: &HandlerContext, headers: &HeaderMap) -> Option<Role> {
    context.authenticator.authorize_role(headers, Role::Service).ok().map(|operator| operator.role)
}
