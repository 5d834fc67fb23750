//! Tests the parsing of fault scripts, the TOML files that tell the payment simulator which faults to inject.

use simulator::FaultScript;

#[test]
fn invalid_script_error_names_the_cause() {
    for (script, expected) in [
        ("color = 'red'", "unknown field `color`"),
        ("[[fault]]\nkind = 'reset_before'\ncolor = 'red'", "unknown field `color`"),
        ("[[fault]]\nstep = 'capture'", "missing field `kind`"),
        ("[[fault]]\nkind = 'explode'", "fault script rule 1: unknown kind \"explode\""),
        ("[[fault]]\nkind = 'reset_before'\nstep = 'ship'", "`step` must be one of create, confirm"),
        ("[[fault]]\nkind = 'delay_before'", "requires `milliseconds` between 1"),
        ("[[fault]]\nkind = 'reset_before'\nmilliseconds = 5", "does not accept `milliseconds`"),
        (
            "[[fault]]\nkind = 'decline'\ndecline_code = 'dull'",
            "`decline_code` must be one of generic_decline",
        ),
        ("[[fault]]\nkind = 'decline'\nstep = 'refund'", "does not apply to step \"refund\""),
        ("[[fault]]\nkind = 'refund_fails'", "requires `seconds` between 0"),
        ("[[fault]]\nkind = 'rate_limit'\nreason = 'mood'", "`reason` must be one of global-rate"),
        ("[[fault]]\nkind = 'refuse'\ncode = 'Too small'", "`code` must consist of"),
        ("[[fault]]\nkind = 'refuse'\nparam = ''", "`param` must be a parameter name"),
        ("[[fault]]\nkind = 'conflict'\nparam = 'amount'", "does not accept `param`"),
        ("[[fault]]\nkind = 'error_before'\nshould_retry = 'yes'", "`should_retry` must be"),
        ("[[fault]]\nkind = 'conflict'\nprobability = 1.5", "`probability` must be between 0.0 and 1.0"),
        ("[[fault]]\nkind = 'conflict'\nnth = 0", "`nth` must be at least 1"),
        ("[[fault]]\nkind = 'webhook_drop'\nstep = 'capture'", "use `event`, not `step`"),
        ("[[fault]]\nkind = 'webhook_duplicate'\ncopies = 1", "`copies` must be between 2"),
        ("[[fault]]\nkind = 'conflict'\nevent = 'charge.*'", "`event` applies only to webhook faults"),
        ("[[fault]]\nkind = 'conflict'\n[[fault]]\nkind = 'conflict'\nevery = 0", "fault script rule 2"),
    ] {
        let error = FaultScript::parse(script).expect_err(script).to_string();
        assert!(error.contains(expected), "{script}\nerror: {error}");
    }
}

#[test]
fn documented_example_parses() {
    let page = include_str!("../../../../docs/integrate/simulator.md");
    let (_, after) = page.split_once("```toml\n").expect("docs contain a TOML example");
    let (example, _) = after.split_once("```").expect("example has a closing fence");
    FaultScript::parse(example).expect("example in docs/integrate/simulator.md is valid");
}
