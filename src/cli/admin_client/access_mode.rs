//! `flashsale access`: shows and sets how buyers get the units of a group of products: directly, through a
//! queue or by a draw.

mod display;
pub(super) mod draw;
mod entries;
pub(super) mod queue;
mod queue_admit;
pub(super) mod waitlist;

use api_model::request::{AccessModeBody, QueuePatchBody};
use api_model::{AccessModeJson, DrawJson, ListPageJson, ProductJson};
use catalog::time::{parse_seconds, parse_zone};
use clap::Subcommand;
use engine::ProductStatus;
use engine::access::AccessModeKind;
pub(super) use entries::ExportArgs;
use jiff::tz::TimeZone;

use super::product::fields::{now, parse_time};
use super::product::warn_about_schedule;
use super::time_flags::parse_time_flag;
use super::url_path::encode_segment;
use super::{ApiRequest, ConnectionArgs, Error, Nullable};
use crate::output;

/// Subcommands of `flashsale access`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows a group's mode, and the settings and state of its queue or draw.
    Show(GroupArgs),
    /// Lets any buyer reserve. This is the default mode.
    Open(ModeChangeArgs),
    /// Makes buyers wait in a queue until they are admitted.
    ///
    /// If the group already has a queue, its buyers keep their places and omitted settings keep their values.
    #[command(mut_arg("max_active", |arg| arg.required(true)))]
    Queue {
        #[command(flatten)]
        limits: queue::QueueLimitArgs,
        /// Admit no buyers until `queue resume`.
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        paused: Option<bool>,
        #[command(flatten)]
        opening: QueueOrDrawArgs,
        #[command(flatten)]
        change: ModeChangeArgs,
    },
    /// Gives the units to the winners of a draw that anyone can verify.
    ///
    /// If the group already has a draw, omitted settings keep their values. With the same --closes-at and
    /// --draw-delay-seconds, its entries are kept. So they are if --closes-at moves later while entries are open.
    /// Other values start a new draw.
    Draw {
        /// When entries close, in the same forms as --opens-at.
        #[arg(long, value_name = "TIME")]
        closes_at: String,
        /// The time from closing until the public random value that decides the draw is published, such as
        /// 300 or 5m. A new draw uses 5m.
        #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
        draw_delay_seconds: Option<u64>,
        /// How long winners and runners-up have to pay, or `off` for each product's --offer-seconds or else 12h.
        #[arg(long, value_name = "DURATION", value_parser = parse_seconds_or_off)]
        offer_seconds: Option<Nullable<u64>>,
        /// Refuse an email address that differs from an entrant's only by a +tag or Gmail's dots.
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        one_entry_per_mailbox: Option<bool>,
        #[command(flatten)]
        opening: QueueOrDrawArgs,
        #[command(flatten)]
        change: ModeChangeArgs,
    },
}

/// The arguments that select a product group and the cluster to connect to.
#[derive(Debug, clap::Args)]
pub struct GroupArgs {
    /// The group: the part of its products' ids before the first dot.
    #[arg(value_name = "GROUP")]
    pub(super) name: String,
    #[command(flatten)]
    pub(super) connection: ConnectionArgs,
}

#[derive(Debug, clap::Args)]
pub struct ModeChangeArgs {
    /// Change the mode even if that discards the places and entries of waiting buyers.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    group: GroupArgs,
}

/// The settings that queues and draws share.
#[derive(Debug, clap::Args)]
pub struct QueueOrDrawArgs {
    /// When it opens: 2030-11-27T10:00:00+01:00, a local time with --timezone, `in 10m` or `now`. A new one
    /// opens with the sale if this is unset.
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// The time zone of times without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = parse_zone)]
    timezone: Option<TimeZone>,
    /// A public message for buyers, up to 1000 characters. An empty one removes it.
    #[arg(long, value_name = "TEXT")]
    message: Option<String>,
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Show(group) => group.call_and_print(ApiRequest::get(group.api_path("/access"))).await,
        Command::Open(change) => change.send(AccessModeKind::Open, AccessModeBody::default()).await,
        Command::Queue { limits, paused, opening, change } => {
            let queue = change.group.current_access().await?.queue;
            if queue.is_some() && opening.opens_at.is_none() {
                // Only a patch keeps both the opening and whether that follows the sale.
                let message = opening.message.map(Some);
                let body = QueuePatchBody { paused: paused.map(Some), message, ..limits.into_patch() };
                return change
                    .group
                    .call_and_print(ApiRequest::patch(change.group.api_path("/access"), body))
                    .await;
            }

            let mut body = limits.into_mode_body(queue.as_ref());
            body.paused = paused.or(queue.as_ref().map(|it| it.paused));
            opening.add_to_body(&mut body, queue.map(|it| (it.opens_at, it.message)))?;
            change.send(AccessModeKind::Queue, body).await?;
            warn_about_schedule(&change.group.connection.api_client()?, &change.group.name).await;
            Ok(())
        }
        Command::Draw {
            closes_at,
            draw_delay_seconds,
            offer_seconds,
            one_entry_per_mailbox,
            opening,
            change,
        } => {
            let closes_at = parse_time_flag("--closes-at", &closes_at, opening.timezone.as_ref())?;
            let access = change.group.current_access().await?;
            let draw = access.draw.filter(|_| access.mode == AccessModeKind::Draw);
            let offer_seconds = offer_seconds.unwrap_or(draw.as_ref().and_then(|it| it.offer_seconds));
            let mut body = AccessModeBody {
                closes_at: Some(closes_at),
                draw_delay_seconds: draw_delay_seconds.or(draw.as_ref().map(|it| it.draw_delay_seconds)),
                offer_seconds,
                one_entry_per_mailbox: one_entry_per_mailbox
                    .or(draw.as_ref().map(|it| it.one_entry_per_mailbox)),
                ..AccessModeBody::default()
            };
            opening.add_to_body(&mut body, draw.map(|it| (it.opens_at, it.message)))?;
            let products = change.group.unended_products().await?;

            change.send(AccessModeKind::Draw, body).await?;
            if let Some(product) = products.iter().find(|product| product.status == ProductStatus::Paused) {
                output::print_note(format_args!(
                    "warning: {} is paused, so runners-up get no offers; run `flashsale product resume --group {}`",
                    product.id, change.group.name
                ));
            }
            Ok(())
        }
    }
}

impl GroupArgs {
    pub(super) fn api_path(&self, suffix: &str) -> String {
        format!("/v1/groups/{}{suffix}", encode_segment(&self.name))
    }

    /// Sends a request that returns the group's mode and the state of its queue or draw, and prints the
    /// response.
    async fn call_and_print(&self, request: ApiRequest) -> Result<(), Error> {
        self.connection.call_and_print(request, display::format_access_mode).await
    }

    async fn current_access(&self) -> Result<AccessModeJson, Error> {
        self.connection.api_client()?.call(ApiRequest::get(self.api_path("/access"))).await?.json()
    }

    /// For warnings only, so any failure gives `None`.
    async fn current_draw(&self) -> Option<DrawJson> {
        self.current_access().await.ok()?.draw
    }

    async fn unended_products(&self) -> Result<Vec<ProductJson>, Error> {
        let api = self.connection.api_client()?;
        let mut products = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let request =
                ApiRequest::get("/v1/products").query("group", Some(&self.name)).query("limit", Some("100"));
            let request = request.query("consistent", Some("true")).query("after", after);
            let page: ListPageJson<ProductJson> = api.call(request).await?.json()?;
            products.extend(page.data.into_iter().filter(|product| {
                !matches!(product.status.known(), Some(ProductStatus::Closed | ProductStatus::Archived))
            }));

            if !page.has_more {
                return Ok(products);
            }
            after = page.next_cursor;
        }
    }
}

impl ModeChangeArgs {
    async fn send(&self, mode: AccessModeKind, settings: AccessModeBody) -> Result<(), Error> {
        let body = AccessModeBody { mode: mode.into(), force: self.force.then_some(true), ..settings };
        match self.group.call_and_print(ApiRequest::put(self.group.api_path("/access"), body)).await {
            Err(Error::Refused { status, code, detail }) if code == "buyers_waiting" => {
                Err(Error::Refused { status, code, detail: format!("{detail} (--force)") })
            }
            result => result,
        }
    }
}

impl QueueOrDrawArgs {
    /// Adds the settings to `body`. `current` has the opening and the message of an existing queue or draw.
    fn add_to_body(
        &self,
        body: &mut AccessModeBody,
        current: Option<(Option<String>, Option<String>)>,
    ) -> Result<(), Error> {
        let (opens_at, message) = current.unwrap_or_default();
        body.message = self.message.clone().or(message);
        body.opens_at = match &self.opens_at {
            Some(text) if text.eq_ignore_ascii_case("now") => Some(None),
            Some(text) => Some(Some(parse_time_flag("--opens-at", text, self.timezone.as_ref())?)),
            None => {
                opens_at.filter(|time| parse_time(time, None).ok().is_none_or(|time| time > now())).map(Some)
            }
        };
        Ok(())
    }
}

fn parse_seconds_or_off(text: &str) -> Result<Nullable<u64>, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(None);
    }
    parse_seconds(text).map(Some).map_err(|error| error.to_string())
}
