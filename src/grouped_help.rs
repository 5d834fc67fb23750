//! Lists the commands of `flashsale --help` in groups, which clap cannot do.

use clap::Command;

/// A command that is not named here is listed under the last heading.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Try", &["demo", "up", "chaos", "rehearse", "simulator"]),
    ("Run", &["init", "serve", "config", "certs", "completions", "man"]),
    (
        "Sell",
        &[
            "product", "group", "photo", "brand", "quota", "code", "access", "queue", "waitlist", "draw",
            "gate", "order", "sale", "buyer",
        ],
    ),
    ("Operate", &["cluster", "audit", "reconcile", "backup", "restore", "token", "activity", "sink"]),
];

pub(crate) fn apply(command: Command) -> Command {
    let mut sections = String::new();
    for (index, (heading, names)) in GROUPS.into_iter().enumerate() {
        let is_ungrouped = |name| GROUPS.iter().all(|(_, names)| !names.contains(&name));
        let ungrouped =
            command.get_subcommands().filter(|it| index + 1 == GROUPS.len() && is_ungrouped(it.get_name()));
        let members = names.iter().filter_map(|name| command.find_subcommand(name)).chain(ungrouped);
        sections += &format!("{heading}:\n{}\n", render_list(members));
    }

    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{sections}Options:\n{{options}}"
    ))
}

/// Lets clap align and wrap the descriptions.
fn render_list<'a>(members: impl Iterator<Item = &'a Command>) -> String {
    let members = members.enumerate().map(|(position, member)| member.clone().display_order(position));
    let list = Command::new("group").subcommands(members).disable_help_subcommand(true).max_term_width(100);
    list.help_template("{subcommands}").render_help().to_string()
}
