//! Access codes as buyers and operators send them. Only their keyed hashes leave the gateway.

use api_model::ApiEnum;
use api_model::request::AccessCode;
use engine::ProductId;
use engine::access_code::{CodeHash, CodeProblem};
use ring::hmac;

use super::context::HandlerContext;
use crate::backend_api::SubmitError;
use crate::http::limits::Guesser;
use crate::http::problem::{ErrorCode, Problem};

impl HandlerContext {
    /// Returns the function that hashes the codes of the group of `product`.
    pub(crate) fn code_hasher(
        &self,
        product: &ProductId,
    ) -> Result<impl Fn(&AccessCode) -> CodeHash + use<>, Problem> {
        let key = self
            .backend
            .shard_client
            .access_code_key(self.shard_of(product))
            .ok_or(SubmitError::Unavailable)?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        let group = product.group().to_owned();
        Ok(move |code: &AccessCode| {
            hmac::sign(&key, format!("{group} {}", code.0).as_bytes()).as_ref().as_chunks().0[0]
        })
    }

    /// Runs a request that shows whether a code is right, within the limit on wrong codes.
    pub(crate) async fn guess_code<T>(
        &self,
        guesser: Guesser<'_>,
        request: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let Some(limit) = &self.wrong_code_limit else { return request.await };
        limit.take(guesser)?;
        let result = request.await;
        // Without its code, a hidden product does not exist.
        let is_wrong =
            |it: &Problem| it.code() == ErrorCode::NotFound || it.has_reason(CodeProblem::Unknown.api_name());
        if !result.as_ref().is_err_and(is_wrong) {
            limit.put_back(guesser);
        }
        result
    }
}
