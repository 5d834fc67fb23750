//! Chooses a mail's address, texts and link.

use std::sync::{Arc, Mutex, PoisonError};

use catalog::email::parse_address;
use config::{Config, JwtConfig, MailConfig, ShopConfig, fill};
use engine::sale::{DELIVERY_KEY, PICKUP, SaleView, percent};
use engine::sign_in::SignInMail;
use engine::storefront::StorefrontView;
use engine::view::{OrderView, RefundView};
use engine::{
    BuyerId, Currency, DurationMillis, EmailAddress, ExtraChargeKind, GroupId, ProductId, Query, ShardId,
    ShardResponse, UnixMillis,
};
use gateway::backend_api::OPERATOR_SHARD;
use gateway::{Messages, SalePageConfig, ShopProfile, SignInTokens};
use jiff::Timestamp;
use node::Node;
use sinks::mail::{Content, Kind, Mail, Row};

use super::mailer::Letter;
use super::now;

const DEFAULT_COLOR: &str = "#4f46e5";
/// How long the token in a link outlasts the buyer's turn or offer, so that they can finish paying.
const LINK_TOKEN_GRACE: DurationMillis = DurationMillis::from_secs(3_600);

/// What a mail is about.
pub(super) enum Notice {
    Order {
        /// Mails with the same id and kind are copies of each other.
        id: String,
        order: Box<OrderView>,
        refund: Option<Box<RefundView>>,
        /// Whether the mail may go to the order's `email`, which nobody has verified.
        is_email_trusted: bool,
    },
    /// A change in a buyer's way to an order.
    Step {
        id: String,
        buyer: BuyerId,
        product_or_group: ProductId,
        /// The further products of a cart.
        more_products: Vec<ProductId>,
        deadline: Option<UnixMillis>,
    },
}

pub(super) struct Composer {
    config: MailConfig,
    shop: ShopConfig,
    sale_page: Option<SalePageConfig>,
    /// `None` without sign-in by email.
    tokens: Option<SignInTokens>,
    /// Otherwise an id that starts with `email:` proves nothing.
    has_email_ids: bool,
    has_identity_provider: bool,
    /// The latest that this node has seen, so that mail keeps its brand while shard 0 has no quorum.
    storefront: Mutex<Arc<StorefrontView>>,
}

/// A mail in the making.
struct Draft<'a> {
    composer: &'a Composer,
    messages: &'a Messages,
    sale: Option<SaleView>,
    order_number: String,
    is_test: bool,
    /// Replaces the note of the mail's kind.
    note: Option<String>,
    content: Content,
}

impl Composer {
    pub(super) fn new(config: &Config, mail: &MailConfig) -> Composer {
        let jwt = config.auth.buyers.jwt();
        Composer {
            config: mail.clone(),
            shop: config.shop.clone(),
            sale_page: config.sale_page.clone(),
            tokens: config.auth.email.as_ref().map(|email| email.tokens.clone()),
            has_email_ids: config.auth.email.is_some() || jwt.is_some_and(|jwt| jwt.claims_policy.uses_email),
            has_identity_provider: jwt.is_some_and(JwtConfig::has_keys),
            storefront: Mutex::default(),
        }
    }

    pub(super) fn is_enabled(&self, kind: Kind) -> bool {
        !self.config.disabled.contains(&kind)
    }

    /// Returns whether [`Composer::verified_address`] is worth asking.
    pub(super) fn may_have_address(&self, buyer: &BuyerId) -> bool {
        if buyer.email_address().is_some() { self.has_email_ids } else { self.has_identity_provider }
    }

    /// Returns the address with which the buyer signed in.
    pub(super) async fn verified_address(
        &self,
        node: &Node,
        shard: ShardId,
        product: &ProductId,
        buyer: &BuyerId,
    ) -> Option<EmailAddress> {
        let mut id = self.may_have_address(buyer).then(|| buyer.clone())?;
        if id.email_address().is_none() {
            let product = product.clone();
            id = node
                .replicas
                .inspect_shard(shard, move |shard| shard.linked_email(product.group(), &id))
                .await??;
        }
        id.email_address()?.parse().ok()
    }

    pub(super) async fn sign_in(&self, node: &Node, sign_in: &SignInMail) -> Option<Letter> {
        let SignInMail { request, code, link_secret, expires_at } = sign_in;
        // Anyone can name a group here, so an unknown one must not reach the mail.
        let group = request.group.as_ref().filter(|group| self.has_page(group));
        let mut draft = self.draft(node, Kind::SignIn, group).await;
        if draft.sale.is_none() {
            draft = self.draft(node, Kind::SignIn, None).await;
        }
        draft.content.code = code.to_string();
        draft.content.link += &format!("#sign_in={}.{}", request.id, &**link_secret);
        draft.finish(&request.address, &request.id.to_string(), Some(*expires_at))
    }

    /// Returns `None` if the buyer has no address that may be written to.
    pub(super) async fn notice(
        &self,
        node: &Node,
        shard: ShardId,
        kind: Kind,
        notice: &Notice,
    ) -> Option<Letter> {
        let (product, buyer) = match notice {
            Notice::Order { order, .. } => (&order.product, &order.buyer),
            Notice::Step { buyer, product_or_group, .. } => (product_or_group, buyer),
        };
        let verified = self.verified_address(node, shard, product, buyer).await;
        let address = match notice {
            _ if kind == Kind::WithdrawalNotice => self.config.notify.email.to_string().parse().ok()?,
            Notice::Order { order, is_email_trusted: true, .. } => {
                order.metadata.get("email").and_then(parse_address).or_else(|| verified.clone())?
            }
            _ => verified.clone()?,
        };

        let mut draft = self.draft(node, kind, product.group().parse().ok().as_ref()).await;
        let name_of = |id: &ProductId| {
            let time = match notice {
                Notice::Order { order, .. } => order.bought_at(id),
                Notice::Step { .. } => UnixMillis::NEVER,
            };
            node.product_cache
                .product(id)
                .map_or_else(|| id.to_string(), |product| product.name_at(time).to_string())
        };
        let names = match notice {
            Notice::Order { order, .. } => order.lines().iter().map(|it| name_of(&it.product)).collect(),
            Notice::Step { more_products, .. } => {
                Vec::from_iter([product].into_iter().chain(more_products).map(name_of))
            }
        };
        draft.content.product = join_names(&names);
        let has_title = draft.sale.as_ref().is_some_and(|sale| sale.settings.title.is_some());
        if !has_title && matches!(kind, Kind::SaleCancellation | Kind::WaitCancellation) {
            // The shop's name would not say what was cancelled.
            draft.content.sale = draft.content.product.clone();
        }

        match notice {
            Notice::Order { id, order, refund, .. } => {
                draft.add_order(order, &names, verified.as_deref());
                // The link grants nothing, and the buyer may have forgotten how they signed in.
                if kind != Kind::WithdrawalNotice
                    && let Some(account) = verified.filter(|it| !it.eq_ignore_ascii_case(&address))
                {
                    draft.content.facts.push(draft.row("mail.order.account", (*account).to_owned()));
                }
                if let Some(exchange) = order.extension.exchanges.last().filter(|_| kind == Kind::Exchange) {
                    draft.content.product = format!("{} × {}", exchange.quantity, name_of(&exchange.to));
                }
                if let Some(refund) = refund {
                    draft.content.amount = draft.money(refund.price.amount, refund.price.currency);
                    if !refund.lines.is_empty() {
                        let lines =
                            refund.lines.iter().map(|(id, units)| format!("{units} × {}", name_of(id)));
                        draft.content.product = join_names(&Vec::from_iter(lines));
                    } else if refund.price.amount < order.price.amount {
                        draft.content.product =
                            draft.messages["mail.refund.order"].replace("{number}", &order.id.number());
                    }
                }
                let letter = draft.finish(&address, id, None)?;
                Some(Letter { order: Some(order.id), ..letter })
            }
            Notice::Step { id, buyer, deadline, .. } => {
                match kind {
                    Kind::Turn => {}
                    Kind::WaitCancellation => draft.content.link = self.link(None),
                    _ => draft.content.link += &format!("?product={product}"),
                }

                let issue = |deadline: UnixMillis| {
                    buyer.email_address().and(self.tokens.as_ref())?.issue(
                        buyer,
                        now(),
                        deadline.after(LINK_TOKEN_GRACE),
                    )
                };
                if let Some(token) = deadline.and_then(issue) {
                    draft.content.link += &format!("#token={token}");
                } else if deadline.is_some() {
                    draft.note = Some(draft.messages["mail.without_token.note"].clone());
                }
                draft.finish(&address, id, *deadline)
            }
        }
    }

    fn has_page(&self, group: &GroupId) -> bool {
        self.sale_page
            .as_ref()
            .is_some_and(|page| page.product_groups.as_ref().is_none_or(|groups| groups.contains(group)))
    }

    fn link(&self, group: Option<&GroupId>) -> String {
        let url = self.shop.url.as_deref().unwrap_or_default();
        match group {
            Some(group) if self.has_page(group) => format!("{url}/shop/{group}"),
            None if self.sale_page.is_some() => format!("{url}/shop"),
            _ => format!("{url}/"),
        }
    }

    async fn profile(&self, node: &Node) -> ShopProfile {
        let known = || self.storefront.lock().unwrap_or_else(PoisonError::into_inner);
        let query = Query::Storefront(known().revision);
        if let Some(Ok(ShardResponse::Storefront(view))) =
            node.remote_cache.local_query(OPERATOR_SHARD, query).await
        {
            *known() = view;
        }
        self.shop.profile.with_brand(known().brand, self.shop.url.as_deref().unwrap_or_default())
    }

    async fn draft(&self, node: &Node, kind: Kind, group: Option<&GroupId>) -> Draft<'_> {
        let mut sale = None;
        if let Some(group) = group {
            let shard = ProductId::from(group).shard(node.config.shard_count);
            if let Some(Ok(ShardResponse::Sale(view))) =
                node.remote_cache.local_query(shard, Query::Sale(group.clone())).await
            {
                sale = Some(*view);
            }
        }

        let settings = sale.as_ref().map(|sale| &sale.settings);
        let shop = &self.shop;
        let language = settings
            .and_then(|settings| settings.language.as_ref())
            .filter(|tag| kind != Kind::WithdrawalNotice && shop.messages.contains_key(*tag));
        let language = language.unwrap_or(&shop.language);
        let profile = self.profile(node).await;
        let messages = &shop.messages[language];
        let from = &self.config.sender.from;
        let name = profile.name.as_deref().or(from.name.as_deref()).unwrap_or(from.email.domain());
        let policies = [
            ("legal.terms", &profile.terms_url),
            ("legal.privacy", &profile.privacy_url),
            ("legal.withdrawal", &profile.withdrawal_url),
        ];
        let color = profile.color.as_deref().unwrap_or(DEFAULT_COLOR);

        let content = Content {
            kind,
            language: language.to_string(),
            link: self.link(group),
            sale: settings.and_then(|settings| settings.title.as_deref()).unwrap_or(name).to_owned(),
            shop: name.to_owned(),
            color: color.to_owned(),
            on_color: text_color_on(color).to_owned(),
            logo_url: profile.logo_url.clone().unwrap_or_default(),
            seller: profile.seller.clone().unwrap_or_default(),
            policies: policies
                .into_iter()
                .filter_map(|(key, url)| Some(Row { label: messages[key].clone(), value: url.clone()? }))
                .collect(),
            ..Content::default()
        };
        Draft {
            composer: self,
            messages,
            sale,
            order_number: String::new(),
            is_test: false,
            note: None,
            content,
        }
    }
}

impl Draft<'_> {
    fn row(&self, key: &str, value: String) -> Row {
        Row { label: self.messages[key].clone(), value }
    }

    fn decimal(&self, number: &str) -> String {
        number.replace('.', &self.messages["mail.format.decimal"])
    }

    fn money(&self, amount: u64, currency: Currency) -> String {
        self.decimal(&catalog::money::format_with_currency(amount, &currency.to_string()))
    }

    fn time(&self, time: UnixMillis) -> String {
        let time = Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX);
        let zoned = jiff::ZonedDateTime::new(time, self.composer.config.timezone.clone());
        jiff::fmt::strtime::format(&self.messages["mail.format.time"], &zoned)
            .unwrap_or_else(|_| time.to_string())
    }

    fn add_order(&mut self, order: &OrderView, names: &[String], verified_address: Option<&str>) {
        self.is_test = order.extension.marks.is_test_mode;
        self.content.order = order.id.to_string();
        self.order_number = order.id.number();
        self.content.amount = self.money(order.price.amount, order.price.currency);
        self.content.time = self.time(
            order
                .withdrawal_requested_at
                .filter(|_| matches!(self.content.kind, Kind::Withdrawal | Kind::WithdrawalNotice))
                .unwrap_or(order.created_at),
        );

        self.content.facts.push(self.row("order.number", order.id.number()));
        if !matches!(self.content.kind, Kind::Refund | Kind::OrderCancellation | Kind::Exchange) {
            self.content.lines = self.price_lines(order, names);
        }

        if self.content.kind == Kind::WithdrawalNotice {
            let email = order.metadata.get("email").or(verified_address);
            for (key, text) in [("contact.name", order.metadata.get("name")), ("contact.email", email)] {
                self.content.facts.extend(text.map(|text| self.row(key, text.to_owned())));
            }
        } else {
            // Only the buyer can open an order on the sale page.
            self.content.link += &format!("?order={}", order.id);
        }
        if matches!(self.content.kind, Kind::Confirmation | Kind::Exchange) {
            self.content.facts.extend(self.destination(order));
        }
    }

    fn price_lines(&self, order: &OrderView, names: &[String]) -> Vec<Row> {
        let currency = order.price.currency;
        let charges = order.charges.as_deref().unwrap_or_default();
        let units = order.lines().into_iter().zip(names).map(|(line, name)| Row {
            label: format!("{} × {name}", line.quantity),
            value: self.money(line.amount(), currency),
        });

        let rate = self.decimal(&percent(order.tax.map_or(0, |tax| tax.rate)).to_string());
        let charges = charges.iter().map(|charge| {
            let (key, amount) = match (charge.kind, order.tax.filter(|tax| tax.is_from_rates())) {
                (ExtraChargeKind::Tax, Some(tax)) if charge.amount == 0 => {
                    ("charge.tax_included", tax.included_amount)
                }
                (ExtraChargeKind::Tax, Some(_)) => ("charge.tax_added", charge.amount.unsigned_abs()),
                (ExtraChargeKind::Tax, None) => ("charge.tax", charge.amount.unsigned_abs()),
                (ExtraChargeKind::Shipping, _) => ("charge.shipping", charge.amount.unsigned_abs()),
                (ExtraChargeKind::Fee, _) => ("charge.fee", charge.amount.unsigned_abs()),
                (ExtraChargeKind::Discount, _) => ("charge.discount", charge.amount.unsigned_abs()),
            };

            let sign = if charge.amount < 0 { "−" } else { "" };
            Row {
                label: fill(&self.messages[key], &[("rate", &rate)]),
                value: format!("{sign}{}", self.money(amount, currency)),
            }
        });

        // The shop's own charges have no line for it.
        let included_tax = order.tax.filter(|tax| !tax.is_from_rates()).map(|tax| {
            let key = if tax.rate > 0 { "charge.tax_included" } else { "charge.tax_stated" };
            Row {
                label: fill(&self.messages[key], &[("rate", &rate)]),
                value: self.money(tax.included_amount, currency),
            }
        });

        units
            .chain(charges)
            .chain(included_tax)
            .chain([self.row("order.total", self.content.amount.clone())])
            .collect()
    }

    fn destination(&self, order: &OrderView) -> Option<Row> {
        let rates = self.sale.as_ref().and_then(|sale| sale.settings.rates.as_ref());
        let is_pickup = order.metadata.get(DELIVERY_KEY) == Some(PICKUP)
            || rates.is_some_and(|rates| rates.shipping.is_empty());
        if let Some(pickup) = rates.and_then(|rates| rates.pickup.as_ref()).filter(|_| is_pickup) {
            return Some(self.row("contact.pickup", pickup.instructions.to_string()));
        }

        order.metadata.get("line1")?;
        let join = |keys: &[&str]| {
            keys.iter().filter_map(|key| order.metadata.get(key)).collect::<Vec<_>>().join(" ")
        };
        let place: &[&str] = if order.metadata.get("state").is_some() {
            &["city", "state", "postal_code"]
        } else {
            &["postal_code", "city"]
        };
        let lines = [join(&["name"]), join(&["line1"]), join(&["line2"]), join(place), join(&["country"])];
        Some(self.row(
            "contact.ship_to",
            lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n"),
        ))
    }

    fn finish(mut self, to: &str, object_id: &str, useless_after: Option<UnixMillis>) -> Option<Letter> {
        if let Some(time) = useless_after {
            self.content.time = self.time(time);
        }

        let Content { kind, shop, sale, product, code, amount, time, .. } = &self.content;
        let values = [
            ("shop", shop),
            ("sale", sale),
            ("product", product),
            ("code", code),
            ("amount", amount),
            ("time", time),
            ("order", &self.order_number),
        ];
        let values = values.map(|(name, value)| (name, &**value));
        let text = |part| {
            self.messages
                .get(&format!("mail.{}.{part}", kind.name()))
                .map(|text| fill(text, &values))
                .unwrap_or_default()
        };
        let [mut subject, heading, mut text, button, note] =
            ["subject", "heading", "text", "button", "note"].map(text);
        let note = self.note.map_or(note, |note| fill(&note, &values));
        if self.is_test {
            subject = format!("{} {subject}", self.messages["mail.test.subject"]);
            text = format!("{} {text}", self.messages["mail.test.text"]);
        }
        let content = Content { subject, heading, text, button, note, ..self.content };

        let config = &self.composer.config;
        let mail = Mail::new(&config.sender, to, object_id, &content, &config.templates)?;
        Some(Letter { kind: content.kind, mail, order: None, useless_after, is_retry: false })
    }
}

fn join_names(names: &[String]) -> String {
    names.join(if names.iter().any(|name| name.contains(',')) { "; " } else { ", " })
}

/// Returns black or white, whichever is readable on a `#rrggbb` color.
fn text_color_on(color: &str) -> &'static str {
    let [_, red, green, blue] =
        u32::from_str_radix(color.trim_start_matches('#'), 16).unwrap_or(0).to_be_bytes().map(u32::from);
    if 299 * red + 587 * green + 114 * blue > 140_000 { "#000000" } else { "#ffffff" }
}
