//! Parses lane transfers (`send x units 3 from 0 to 1 number 1`) and formats lanes.

use engine::Command;
use engine::lane::{LaneView, Neighbour, Transfer};

use super::words::Words;

/// Parses a `send`, `receive` or `settle` step.
pub(crate) fn transfer(
    verb: &str,
    words: &mut Words<'_>,
    mut on_other_word: impl FnMut(&str, &mut Words<'_>),
) -> Command {
    let product = words.parse("a product");
    let mut transfer = Transfer { product, from: 0, to: 0, number: 1, units: 1 };
    while let Some(word) = words.next() {
        match word {
            "units" => transfer.units = words.parse("units"),
            "from" => transfer.from = words.parse("a lane"),
            "to" => transfer.to = words.parse("a lane"),
            "number" => transfer.number = words.parse("a number"),
            _ => on_other_word(word, words),
        }
    }
    match verb {
        "send" => Command::SendUnits(transfer),
        "receive" => Command::ReceiveUnits(transfer),
        _ => Command::SettleUnits(transfer),
    }
}

pub(crate) fn format_lane(view: &LaneView) -> Vec<String> {
    let (lane, stock) = (view.lane, view.stock);
    let mut lines = vec![format!(
        "lane {lane}: {} = {} available + {} held + {} sold, gained {}",
        stock.total, stock.available, stock.held, stock.sold, view.gain_count
    )];
    let neighbours = (0_u16..).zip(&view.neighbours);
    lines.extend(neighbours.filter(|(peer, _)| *peer != lane).map(|(peer, neighbour)| {
        let Neighbour { sent, in_transit, received } = neighbour;
        format!("of lane {peer}: {sent} sent, {in_transit} units on the way, {received} received")
    }));
    lines
}
