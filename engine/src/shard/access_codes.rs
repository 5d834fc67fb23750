//! Changes, reads and checks a group's access codes.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::containers::StorageSlot;
use crate::state::access::access_codes::{Code, CodeSetId, CodeUse};
use crate::state::products::product::Product;
use crate::types::access_code::{
    CodeAction, CodeChange, CodeCommand, CodeHash, CodeProblem, CodeSetView, CodeTerms, CodeView,
};
use crate::types::limits::{
    CODE_SETS_PER_GROUP, CODES_PER_COMMAND, CODES_PER_SHARD, LISTED_PRODUCTS_PER_GROUP,
};
use crate::types::{
    BuyerId, CodeSetName, CommandSuccess, ConflictingStatus, GroupFeature, GroupId, InvalidField, Refusal,
};

pub(super) fn run(ctx: &mut ApplyContext<'_>, CodeCommand { group, action }: &CodeCommand) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if !ctx.shard.can_have_codes(group) {
        return Err(Refusal::NotFound);
    }
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let find_set = |shard: &Shard, name| shard.codes.set_id(group, name).ok_or(Refusal::NotFound);
    let (set, changed_count) = match action {
        CodeAction::PutSet(name, terms) => {
            let id = put_set(shard, group, name, terms)?;
            (shard.codes.set(id).cloned(), 0)
        }
        CodeAction::DeleteSet(name) => {
            let id = find_set(shard, name)?;
            let set = shard.codes.set(id).cloned();
            shard.codes.remove_set(id, &mut shard.digest);
            (set, 0)
        }
        CodeAction::Add(name, hashes) => {
            let id = find_set(shard, name)?;
            let added_count = add(shard, id, hashes)?;
            (shard.codes.set(id).cloned(), added_count)
        }
        CodeAction::Revoke(hashes) => (None, revoke(shard, group, hashes)?),
    };
    Ok((CommandSuccess::CodeChange(Box::new(CodeChange { set, changed_count })), IdempotencyTarget::Admin))
}

fn put_set(
    shard: &mut Shard,
    group: &GroupId,
    name: &CodeSetName,
    terms: &CodeTerms,
) -> Result<CodeSetId, Refusal> {
    let others = || shard.codes.sets_of_group(group).filter(|set| set.name != *name);
    let listed_count = terms.unlocks.len() + others().map(|set| set.terms.unlocks.len()).sum::<usize>();
    if terms.max_uses == Some(0)
        || (!terms.skips_queue && !terms.extension.is_trial && terms.unlocks.is_empty())
        || terms.valid_until.is_some_and(|until| Some(until) <= terms.valid_from)
        || others().count() >= CODE_SETS_PER_GROUP
        || listed_count > LISTED_PRODUCTS_PER_GROUP
    {
        return Err(Refusal::Invalid(InvalidField::CodeSet));
    }
    shard.find_listed_products(group, &terms.unlocks)?;
    shard.check_feature_allowed(group, GroupFeature::Codes)?;

    let Shard { codes, digest, .. } = shard;
    if let Some(id) = codes.set_id(group, name) {
        codes.change_set(id, digest, |set| set.terms = terms.clone());
        return Ok(id);
    }

    let id = codes.next_set_id();
    let group = group.clone();
    let name = name.clone();
    let terms = terms.clone();
    codes.set_next_set_id(id.saturating_add(1), digest);
    codes.add_set(
        id,
        CodeSetView { group, name, terms, code_count: 0, revoked_count: 0, use_count: 0 },
        digest,
    );
    Ok(id)
}

fn add(Shard { codes, digest, .. }: &mut Shard, set: CodeSetId, hashes: &[CodeHash]) -> Result<u32, Refusal> {
    let new_count = hashes.iter().filter(|hash| codes.code(hash).is_none()).count();
    if hashes.len() > CODES_PER_COMMAND || codes.len() + new_count > CODES_PER_SHARD {
        return Err(Refusal::Invalid(InvalidField::Codes));
    }
    if let Some((index, _)) =
        (0..).zip(hashes).find(|(_, hash)| codes.code(hash).is_some_and(|it| it.set != set))
    {
        return Err(Refusal::Conflict(ConflictingStatus::CodeInOtherSet(index)));
    }
    let mut added_count = 0;
    for &hash in hashes {
        if codes.code(&hash).is_none() {
            codes.add_code(Code { hash, set, use_count: 0, is_revoked: false }, digest);
            added_count += 1;
        }
    }
    codes.change_set(set, digest, |set| set.code_count = set.code_count.saturating_add(added_count));
    Ok(added_count)
}

fn revoke(shard: &mut Shard, group: &GroupId, hashes: &[CodeHash]) -> Result<u32, Refusal> {
    if hashes.len() > CODES_PER_COMMAND {
        return Err(Refusal::Invalid(InvalidField::Codes));
    }
    if let Some((index, _)) = (0..).zip(hashes).find(|(_, hash)| shard.find_code(group, hash).is_none()) {
        return Err(Refusal::Invalid(InvalidField::UnknownCode(index)));
    }
    let Shard { codes, digest, .. } = shard;
    let mut revoked_count = 0;
    for hash in hashes {
        if let Some(&Code { set, is_revoked: false, .. }) = codes.code(hash) {
            codes.change_code(hash, digest, |code| code.is_revoked = true);
            codes.change_set(set, digest, |set| set.revoked_count = set.revoked_count.saturating_add(1));
            revoked_count += 1;
        }
    }
    Ok(revoked_count)
}

impl Shard {
    fn can_have_codes(&self, group_or_gate: &GroupId) -> bool {
        self.sales.find(group_or_gate).is_some() || self.access.gates.contains_key(group_or_gate)
    }

    pub(super) fn find_code(&self, group: &str, hash: &CodeHash) -> Option<(&Code, &CodeSetView)> {
        let code = self.codes.code(hash)?;
        Some((code, self.codes.set(code.set).filter(|set| &*set.group == group)?))
    }

    pub(super) fn code_problem(&self, code: &Code, terms: &CodeTerms) -> Option<CodeProblem> {
        let problems = [
            (code.is_revoked, CodeProblem::Revoked),
            (Some(self.now) < terms.valid_from, CodeProblem::NotYetValid),
            (terms.valid_until.is_some_and(|until| until <= self.now), CodeProblem::Expired),
            (terms.max_uses.is_some_and(|max| code.use_count >= max), CodeProblem::UsedUp),
        ];
        problems.into_iter().find_map(|(applies, problem)| applies.then_some(problem))
    }

    /// Checks that a buyer may add units of `product` to a hold, which already has its use of `code_use`.
    pub(super) fn check_may_add_units(
        &self,
        product: StorageSlot,
        buyer: &BuyerId,
        code_use: Option<CodeUse>,
    ) -> Result<(), Refusal> {
        let Product { id, details, .. } = self.products.at(product);
        let code = code_use.and_then(|it| self.codes.code(&it.hash).zip(self.codes.set(it.set)));
        // A trial's hold can outlast the opening, and must not then grow past the queue.
        let is_trial_only =
            code.is_some_and(|(_, set)| set.terms.extension.is_trial && !set.terms.skips_queue);
        if (code_use.is_none() || is_trial_only) && !*details.requires_code {
            return self.check_admitted(product, buyer);
        }
        let code = code.filter(|(_, set)| !*details.requires_code || set.terms.unlocks.contains(id));
        let problem =
            code.map_or(Some(CodeProblem::Unknown), |(code, set)| self.code_problem(code, &set.terms));
        problem.filter(|&it| it != CodeProblem::UsedUp).map_or(Ok(()), |problem| Err(Refusal::Code(problem)))
    }

    /// Returns the use that a reservation or an order took, because it was not paid.
    pub(crate) fn return_code_use(&mut self, code_use: Option<CodeUse>) {
        if let Some(code_use) = code_use {
            let code = self.codes.code(&code_use.hash).zip(self.codes.set(code_use.set));
            if code.is_some_and(|(code, set)| set.terms.max_uses.is_some_and(|max| code.use_count >= max)) {
                self.change_times.note_used_up_code(&code_use.hash);
            }
            self.codes.count_use(code_use, -1, &mut self.digest);
        }
    }

    /// Returns the use that an order took. Repeating it changes nothing.
    pub(super) fn return_code_use_of_order(&mut self, slot: StorageSlot) {
        self.return_code_use(self.orders.at(slot).optional.sale().code);
        self.change_order(slot, |order| order.optional.change_sale(|sale| sale.code = None));
    }

    /// Returns the use of an order that is refunded and restocked, if its set allows that.
    pub(super) fn return_code_use_if_refunded(&mut self, slot: StorageSlot) {
        let order = self.orders.at(slot);
        let set = order.optional.sale().code.and_then(|code| self.codes.set(code.set));
        if set.is_some_and(|set| *set.terms.is_reusable_after_refund)
            && !order.can_be_withdrawn()
            && !order.has_sold_units()
        {
            self.return_code_use_of_order(slot);
        }
    }

    pub(super) fn code_set_views(&self, group: &GroupId) -> Option<Vec<CodeSetView>> {
        self.can_have_codes(group).then(|| self.codes.sets_of_group(group).cloned().collect())
    }

    pub(super) fn code_view(&self, group: &GroupId, hash: &CodeHash) -> Result<CodeView, Refusal> {
        let (code, set) = self.find_code(group, hash).ok_or(Refusal::Code(CodeProblem::Unknown))?;
        Ok(CodeView {
            set: set.clone(),
            use_count: code.use_count,
            problem: self.code_problem(code, &set.terms),
        })
    }
}
