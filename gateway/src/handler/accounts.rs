//! Finds the buyer id under which the holder of a JWT takes part in a sale (ADR 42).
//!
//! The authenticator returns the id that the configuration prefers. These steps replace it by another id of the same
//! person, so their callers must have authenticated the request.

use std::time::Instant;

use axum::http::HeaderMap;
use engine::account::{Account, AccountLink};
use engine::{
    BuyerId, Command, ConflictingStatus, DurationMillis, Feature, GroupId, OrderId, ProductId, Query,
    Refusal, ReservationId, ShardId, ShardResponse, UnixMillis,
};

use super::context::{HandlerContext, with_deadline};
use crate::http::header::Headers;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};
use crate::http::time;

/// A link that ends sooner is renewed, so that it outlasts the request that relies on it.
const LINK_MARGIN: DurationMillis = DurationMillis::from_secs(3_600);

/// An account, and the shard that has its link.
pub(crate) struct SaleAccount {
    pub(crate) account: Account,
    pub(crate) shard: ShardId,
}

/// A reservation or an order.
#[derive(Clone, Copy)]
pub(crate) enum Owned {
    Reservation(ReservationId),
    Order(OrderId),
}

pub(crate) fn expect_link(response: ShardResponse) -> Result<AccountLink, Problem> {
    match response {
        ShardResponse::Account(link) => Ok(*link),
        other => Err(Problem::unexpected_response(&other)),
    }
}

impl SaleAccount {
    pub(crate) fn query(&self) -> Query {
        Query::Account(Box::new(self.account.clone()))
    }

    /// Returns the token's id of the kind that `link` has chosen. It is never an earlier address, which may have a new owner.
    pub(crate) fn buyer_in(&self, link: &AccountLink) -> BuyerId {
        if link.account.uses_email { self.account.email.clone() } else { self.account.subject.clone() }
    }
}

/// Returns whether `link` can be relied on as it is.
pub(crate) fn is_settled(link: &AccountLink) -> bool {
    link.kept_until > time::now().after(LINK_MARGIN)
}

impl HandlerContext {
    /// Returns `None` unless the request has a JWT with a verified address.
    pub(crate) fn account(&self, headers: &impl Headers, product: &ProductId) -> Option<SaleAccount> {
        let (subject, email) = self.authenticator.ids_in_jwt(headers)?;
        let email = email.filter(|_| subject.email_address().is_none())?;

        // With lanes, only that shard knows the units of `sub`. It does not change with the address.
        let shard = self.shard_for_reservation(product, Some(&subject));
        let group: GroupId = product.group().parse().ok()?;
        let uses_email = self.authenticator.jwts_use_email();
        Some(SaleAccount { account: Account { group, subject, email, uses_email }, shard })
    }

    /// Like [`HandlerContext::account`], for a request that takes units or a place. An address that is verified later
    /// would be a second buyer, so it is refused now.
    pub(crate) fn account_to_take_part(
        &self,
        headers: &impl Headers,
        product: &ProductId,
    ) -> Result<Option<SaleAccount>, Problem> {
        let account = self.account(headers, product);
        let lacks_address = account.is_none()
            && self.authenticator.jwts_use_email()
            && self.authenticator.ids_in_jwt(headers).is_some();
        if lacks_address && !self.awaits_links(self.shard_of(product)) {
            let detail = "this shop knows buyers by their email address, and the JWT has no verified \
                          `email` of ASCII characters; verify such an address, and get a new token";
            let reason = ProblemExtension::Reason(Box::new(("email_unverified".to_owned(), Vec::new())));
            return Err(Problem::new(ErrorCode::Forbidden, detail).with_extension(reason));
        }
        Ok(account)
    }

    /// Returns whether the shard is known to have rules 7. Nodes of 0.7.0 may then run, and they use `sub`.
    fn awaits_links(&self, shard: ShardId) -> bool {
        self.backend.shard_client.state_machine_version(shard) == Feature::AccountLinks.version() - 1
    }

    /// Reads the link from a replica, which may lag. Returns `None` if none answers.
    pub(crate) async fn read_link_nearby(
        &self,
        sale: &SaleAccount,
        deadline: Instant,
    ) -> Option<AccountLink> {
        if self.awaits_links(sale.shard) {
            let account = Account { uses_email: false, ..sale.account.clone() };
            return Some(AccountLink { account, addresses: Vec::new(), kept_until: UnixMillis::NEVER });
        }
        let response =
            with_deadline(deadline, self.backend.access.local_query(sale.shard, sale.query())).await;
        expect_link(response??.ok()?).ok()
    }

    /// Returns the account's id in the sale, without fixing it.
    pub(crate) async fn read_buyer(&self, sale: &SaleAccount, deadline: Instant) -> Result<BuyerId, Problem> {
        let link = match self.read_link_nearby(sale, deadline).await {
            Some(link) => link,
            None => expect_link(self.query(sale.shard, sale.query(), deadline).await?)?,
        };
        Ok(sale.buyer_in(&link))
    }

    /// Fixes the account's id in the sale, and returns it. `known` is from [`HandlerContext::read_link_nearby`].
    pub(crate) async fn link_account(
        &self,
        sale: SaleAccount,
        known: Option<AccountLink>,
        deadline: Instant,
    ) -> Result<BuyerId, Problem> {
        let link = match known.filter(is_settled) {
            Some(link) => link,
            None => {
                let shard = sale.shard;
                let _permit = self
                    .limiter
                    .acquire_shard_permit(shard, || self.backend.shard_client.queue_delay(shard))?;
                let command = Command::LinkAccount(Box::new(sale.account.clone()));
                expect_link(self.submit(shard, command, None, deadline).await?.response)?
            }
        };

        // With lanes, the attempt's shard may not have the link, and could not refuse a changed address.
        let buyer = sale.buyer_in(&link);
        if buyer != *link.account.buyer() {
            return Err(Refusal::Conflict(ConflictingStatus::OtherBuyerId).into());
        }
        Ok(buyer)
    }

    /// Records the address of a buyer who has got units under their `sub`. The buyer does not wait for it, because it
    /// only serves mail and a later change of `auth.jwt.buyer_id`.
    #[inline(never)]
    pub(crate) fn link_in_background(&self, headers: &impl Headers, product: &ProductId) {
        let Some(sale) = self.account(headers, product).filter(|sale| !sale.account.uses_email) else {
            return;
        };
        let context = self.clone();
        tokio::spawn(async move {
            let deadline = Instant::now() + context.request_timeout;
            let known = context.read_link_nearby(&sale, deadline).await;
            _ = context.link_account(sale, known, deadline).await;
        });
    }

    /// Returns the id of the caller that owns `object`, or else `buyer`.
    pub(crate) async fn as_owner(
        &self,
        (headers, deadline): (&HeaderMap, Instant),
        object: Owned,
        buyer: BuyerId,
    ) -> Result<BuyerId, Problem> {
        if !self.authenticator.jwts_use_email() || buyer.email_address().is_none() {
            return Ok(buyer);
        }
        let Some((subject, _)) = self.authenticator.ids_in_jwt(headers) else { return Ok(buyer) };

        let (shard, query) = match object {
            Owned::Reservation(id) => (id.shard(), Query::Reservation(id, None)),
            Owned::Order(id) => (id.shard(), Query::Order(id, None)),
        };
        let owner = match self.query_or_refusal(self.check_shard_exists(shard)?, query, deadline).await? {
            Ok(ShardResponse::Reservation(hold)) => hold.buyer,
            Ok(ShardResponse::Order(order)) => order.buyer,
            _ => return Ok(buyer),
        };
        Ok(if owner == subject { subject } else { buyer })
    }

    /// Like [`HandlerContext::as_owner`], for a caller that may be the shop.
    pub(crate) async fn as_optional_owner(
        &self,
        (headers, deadline): (&HeaderMap, Instant),
        object: Owned,
        buyer: Option<BuyerId>,
    ) -> Result<Option<BuyerId>, Problem> {
        match buyer {
            Some(buyer) => self.as_owner((headers, deadline), object, buyer).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the caller's `sub`, if `buyer` is their address.
    pub(crate) fn other_id(&self, headers: &HeaderMap, buyer: &BuyerId) -> Option<BuyerId> {
        let ids = self.authenticator.jwts_use_email().then(|| self.authenticator.ids_in_jwt(headers));
        ids.flatten().map(|(subject, _)| subject).filter(|subject| subject != buyer)
    }
}
