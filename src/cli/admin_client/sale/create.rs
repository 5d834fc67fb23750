//! `flashsale sale create`: creates a whole sale with one request.

use api_model::request::{AccessModeBody, NewSaleBody, PriceBody, ProductBody};
use api_model::{SaleJson, Word};
use clap::ArgGroup;
use engine::access::AccessModeKind;

use super::super::group::{self, Changes};
use super::super::product::fields::{SaleScheduleArgs, parse_minor_units};
use super::{ApiRequest, ConnectionArgs, Error, url_path};
use crate::output;

/// As in an import, the gaps leave room for a size that is added later.
const POSITION_STEP: u32 = 100;

/// Creates a sale with its sizes, stock, times, mode and limit. Either all of it is created, or nothing is.
///
/// The sale opens at once unless --opens-at or --paused is given. One buyer can have 1 unit in all, unless
/// --max-per-buyer says otherwise. Add photos with `flashsale photo`.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("units").required(true), mut_arg("title", |arg| arg.required(true)))]
pub struct Args {
    /// The new group. It is the end of the sale page's link, and the start of its products' ids.
    group: String,
    /// Sizes and their stock, such as S=10,M=25. Each becomes a product.
    #[arg(long, visible_alias = "size", value_name = "NAME=UNITS", value_parser = parse_sizes, group = "units")]
    sizes: Vec<Sizes>,
    /// The stock of a sale without sizes.
    #[arg(long, value_name = "UNITS", group = "units")]
    stock: Option<u64>,
    /// The price of one unit in minor units: 1999 is 19.99 EUR.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_minor_units)]
    price: u64,
    /// The price's ISO 4217 currency, such as EUR.
    #[arg(long, value_name = "CODE")]
    currency: String,
    /// `provider`, `external` or `none`, as in `product put`; `provider` if unset.
    #[arg(long, value_name = "MODE")]
    payment: Option<String>,
    /// How long an unpaid reservation lasts, such as 600 or 10m; 10m if unset.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    hold_seconds: Option<u64>,
    /// Create the sale paused. A pause does not stop a draw.
    #[arg(long, conflicts_with = "draw_closes_at")]
    paused: bool,
    #[command(flatten)]
    schedule: SaleScheduleArgs,
    /// Sell through a queue that admits this many buyers at the same time.
    #[arg(long, value_name = "N", conflicts_with = "draw_closes_at")]
    queue: Option<u32>,
    /// Sell by a draw whose entries close at this time.
    #[arg(long, value_name = "TIME")]
    draw_closes_at: Option<String>,
    /// How long a draw's winners and runners-up have to pay, such as 3600 or 1h.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    #[arg(default_value = "12h", requires = "draw_closes_at")]
    offer_seconds: u64,
    #[command(flatten)]
    settings: Changes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Each size's name and stock.
#[derive(Clone, Debug, PartialEq)]
struct Sizes(Vec<(String, u64)>);

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let api = args.connection.api_client()?;
    let prints_json = args.connection.json;
    let path = format!("/v1/groups/{}", url_path::encode_segment(&args.group));
    let created = api.call(ApiRequest::post("/v1/groups", args.into_body()?)).await?;
    if prints_json {
        output::print_line(created.raw_body);
        return Ok(());
    }

    // Only a read has the state and the warnings. The sale exists by now, so a failure here is not the command's.
    let sale: SaleJson = api.call(ApiRequest::get(path)).await.unwrap_or(created).json()?;
    output::print_line(group::format_settings(sale));
    Ok(())
}

impl Args {
    fn into_body(self) -> Result<NewSaleBody, Error> {
        let times = self.schedule.to_request_body()?;
        let draw_closes_at = self.schedule.draw_closing(self.draw_closes_at.as_deref())?;
        let mut settings = self.settings.into_patch().map_err(Error::Usage)?;
        settings.max_per_buyer.get_or_insert(Some(1));

        let title = settings.title.clone().flatten().unwrap_or_default();
        let template = ProductBody {
            price: Some(PriceBody::new(self.price, &self.currency.to_lowercase())),
            payment: self.payment.map(|mode| Word::new(mode.to_lowercase())),
            hold_seconds: self.hold_seconds,
            // The products' time covers winners and runners-up, whereas the draw's would cover only winners.
            offer_seconds: draw_closes_at.is_some().then_some(Some(self.offer_seconds)),
            ..ProductBody::default()
        };

        let mut products = Vec::new();
        if let Some(stock) = self.stock {
            let id = Some(format!("{}.item", self.group));
            products.push(ProductBody {
                id,
                name: Some(title.clone()),
                stock: Some(stock),
                ..template.clone()
            });
        }
        for (number, (size, stock)) in (1..).zip(self.sizes.into_iter().flat_map(|sizes| sizes.0)) {
            // An import of the same article and size finds this product again.
            let imported_id = catalog::derive_product_id(&self.group, &[&size]);
            let (_, variant) = imported_id.split_once('.').expect("the id of a variant has a dot");
            products.push(ProductBody {
                id: Some(format!("{}.{variant}", self.group)),
                name: Some(format!("{title} – {size}")),
                stock: Some(stock),
                position: Some(Some(number * POSITION_STEP)),
                ..template.clone()
            });
        }

        let mode = match (self.queue, &draw_closes_at) {
            (Some(_), _) => AccessModeKind::Queue,
            (None, Some(_)) => AccessModeKind::Draw,
            (None, None) => AccessModeKind::Open,
        };
        let access = AccessModeBody {
            mode: mode.into(),
            max_active: self.queue,
            closes_at: draw_closes_at,
            ..AccessModeBody::default()
        };
        Ok(NewSaleBody {
            paused: self.paused.then_some(true),
            group: self.group,
            products,
            settings: Some(settings),
            access: Some(access),
            opens_at: times.opens_at.flatten(),
            closes_at: times.closes_at.flatten(),
        })
    }
}

/// A comma ends a size only after its stock, so that a name such as `42,5` can have one.
fn parse_sizes(list: &str) -> Result<Sizes, String> {
    const EXPECTED: &str = "expected NAME=UNITS with a whole number of units, such as S=10,M=25";
    let mut sizes: Vec<(String, u64)> = Vec::new();
    let mut rest = list.trim();
    while !rest.is_empty() {
        let (name, tail) = rest.split_once('=').ok_or(EXPECTED)?;
        let (units, tail) = tail.split_once(',').unwrap_or((tail, ""));
        let name = name.trim();
        let units = units.trim().parse().ok().filter(|_| !name.is_empty()).ok_or(EXPECTED)?;
        // Any other comma is one in a number, as in S=1,500,M=2, or follows a size without stock.
        if name
            .split_once(',')
            .is_some_and(|(_, fraction)| !fraction.starts_with(|c: char| c.is_ascii_digit()))
        {
            return Err(EXPECTED.to_owned());
        }
        if sizes.iter().any(|(earlier, _)| earlier.to_lowercase() == name.to_lowercase()) {
            return Err(format!("the size {name:?} is given twice; remove one"));
        }

        sizes.push((name.to_owned(), units));
        rest = tail.trim();
    }
    if sizes.is_empty() { Err(EXPECTED.to_owned()) } else { Ok(Sizes(sizes)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_allow_decimal_commas_and_refuse_guesses() {
        let sizes = [("42", 3), ("42,5", 10), ("One size", 0)].map(|(name, units)| (name.to_owned(), units));
        assert_eq!(parse_sizes("42=3,42,5=10, One size = 0,"), Ok(Sizes(sizes.to_vec())));

        for list in
            ["", "S", "S=", "=3", "S=1.5", "S=1,M", "S=1,s=2", "S=1,000", "S=1,500,M=2", "S,M=5", "S=-1"]
        {
            assert!(parse_sizes(list).is_err(), "{list}");
        }
    }
}
