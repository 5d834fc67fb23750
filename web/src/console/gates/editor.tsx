// Creates a gate, or replaces its settings.

import type { Gate, GateDescription } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { client, FormDialog, href, navigate, statusOf, toast } from "../kit";
import { Checkbox, type Form, MoreOptions, TextField, TimeField, useForm } from "../kit/form";
import {
    formatDuration,
    InputError,
    localTime,
    optional,
    parseCount,
    parseDuration,
    parseName,
    parseText,
    timeParser,
} from "../kit/parse";

const PARSERS = {
    origins: (text: string) => parseLines(parseText(text)),
    max_active: (text: string) => parseCount(text, 1, 50_000),
    admit_per_minute: optional(parseCount),
    max_waiting: optional((text) => parseCount(text, 1, 2_000_000)),
    protect: parseLines,
    bypass: parseLines,
    exit: parseLines,
    idle_seconds: parsePassDuration,
    max_age_seconds: parsePassDuration,
    requests_per_minute: (text: string) => parseCount(text, 1, 1_000_000),
    group: optional(parseText),
    visitors_per_unit: (text: string) => parseCount(text, 1, 1000),
    fail_open: Boolean,
};

/** A `PUT` keeps these unless it names them. */
const OPTION_PARSERS = {
    site_name: optional(parseText),
    waiting_starts_at: timeParser(),
    guest_requests_per_minute: optional((text) => parseCount(text, 0, 1_000_000)),
    bypass_well_known: Boolean,
    bypass_networks: parseLines,
    bypass_secret: optional(parseText),
    block_networks: parseLines,
    link_origins: Boolean,
    keep_place_seconds: optional(parsePassDuration),
    challenge_percent: optional((text) => parseCount(text.replace("%", ""), 1, 100)),
    max_per_address: optional((text) => parseCount(text, 1, 2_000_000)),
    cookie_domain: optional(parseText),
    silence_grace_seconds: optional(parseGrace),
    max_missed_turns: optional((text) => parseCount(text, 1, 100)),
    count_absent: Boolean,
    well_known_requests_per_minute: optional((text) => parseCount(text, 1, 1_000_000)),
    fail_open_per_minute: optional((text) => parseCount(text, 1, 1_000_000)),
};

const NEW_GATE_OPTIONS: Partial<Gate> = {
    guest_requests_per_minute: 600,
    bypass_well_known: true,
    link_origins: true,
    keep_place_seconds: 3600,
    challenge_percent: 10,
    silence_grace_seconds: 60,
    max_missed_turns: 2,
    count_absent: true,
    well_known_requests_per_minute: 600,
    fail_open_per_minute: 600,
};

function parseLines(text: string): string[] {
    return text
        .split("\n")
        .map((line) => line.trim())
        .filter(Boolean);
}

function parsePassDuration(text: string): number {
    const seconds = parseDuration(text);
    if (seconds >= 10 && seconds <= 86_400) return seconds;
    throw new InputError("Enter a duration from 10 seconds to 1 day.");
}

function parseGrace(text: string): number {
    const seconds = parseDuration(text);
    if (seconds >= 10 && seconds <= 600) return seconds;
    throw new InputError("Enter a duration from 10 seconds to 10 minutes.");
}

function toValues(gate: Gate | undefined) {
    const options: Partial<Gate> = gate ?? NEW_GATE_OPTIONS;
    return {
        name: gate?.name ?? "",
        origins: gate?.origins.join("\n") ?? "",
        max_active: String(gate?.max_active ?? ""),
        admit_per_minute: String(gate?.admit_per_minute ?? ""),
        max_waiting: String(gate?.max_waiting ?? ""),
        opens_at: localTime(gate?.opens_at),
        protect: gate?.protect.join("\n") ?? "/",
        bypass: gate?.bypass.join("\n") ?? "",
        exit: gate?.exit.join("\n") ?? "",
        idle_seconds: formatDuration(gate?.idle_seconds ?? 300),
        max_age_seconds: formatDuration(gate?.max_age_seconds ?? 3600),
        requests_per_minute: String(gate?.requests_per_minute ?? 600),
        group: gate?.group ?? "",
        visitors_per_unit: String(gate?.visitors_per_unit ?? 2),
        fail_open: gate?.fail_open ?? false,
        site_name: options.site_name ?? "",
        waiting_starts_at: localTime(options.waiting_starts_at),
        guest_requests_per_minute: String(options.guest_requests_per_minute ?? ""),
        bypass_well_known: options.bypass_well_known ?? false,
        bypass_networks: options.bypass_networks?.join("\n") ?? "",
        // Unchanged, this placeholder is not sent. It is too short to become a secret.
        bypass_secret: gate?.status.has_bypass_secret ? "********" : "",
        block_networks: options.block_networks?.join("\n") ?? "",
        link_origins: options.link_origins ?? false,
        keep_place_seconds: options.keep_place_seconds ? formatDuration(options.keep_place_seconds) : "",
        challenge_percent: String(options.challenge_percent ?? ""),
        max_per_address: String(options.max_per_address ?? ""),
        cookie_domain: options.cookie_domain ?? "",
        silence_grace_seconds: options.silence_grace_seconds
            ? formatDuration(options.silence_grace_seconds)
            : "",
        max_missed_turns: String(options.max_missed_turns ?? ""),
        count_absent: options.count_absent ?? false,
        well_known_requests_per_minute: String(options.well_known_requests_per_minute ?? ""),
        fail_open_per_minute: String(options.fail_open_per_minute ?? ""),
    };
}

/** Shows a refusal such as "`bypass[1]` must be …" at its field, and throws any other error again. */
export function rejectField<V extends object>(form: Form<V>, error: unknown): never {
    const detail = error instanceof Error ? error.message : "";
    const [, name = "", index, rule = ""] = /^`(\w+)(?:\[(\d+)\])?` (must .*)/.exec(detail) ?? [];
    if (!(name in form.values)) throw error;
    const subject = index ? `Entry ${Number(index) + 1}` : "This";
    const message = `${subject} ${rule.replace(/,? or null.*/, "").replaceAll("`", '"')}.`;
    return form.reject({ [name]: message } as Record<keyof V, string>);
}

type Props = { gate?: Gate; onChange: () => void; onClose: () => void };

export function GateEditor({ gate, onChange, onClose }: Props): JSX.Element {
    const [base] = useState(gate);
    const form = useForm(toValues(base));
    const [refused, setRefused] = useState<GateDescription>();

    async function save(name: string, body: GateDescription, idempotencyKey: string): Promise<void> {
        try {
            await client.gates.put(name, body, { idempotencyKey });
        } catch (error) {
            if (statusOf(error) === 409 && base && body.opens_at && !body.force) {
                setRefused(body);
                throw new Error("Nothing was changed, because visitors would lose their places.", {
                    cause: error,
                });
            }
            if (statusOf(error) !== 412) rejectField(form, error);
            if (!base) form.reject({ name: "This name is in use. Choose another." });
            onChange();
            throw new Error("Someone else has changed this gate. Cancel, and edit it again.", {
                cause: error,
            });
        }
        toast("Gate saved");
        onChange();
        onClose();
        if (!base) navigate(href(["gates", name]));
    }

    function submit(idempotencyKey: string): Promise<void> {
        const { name, ...settings } = form.parse({
            ...PARSERS,
            name: (text) => parseName(text, []),
            opens_at: timeParser(base?.opens_at),
        });

        // A cluster that is being upgraded refuses every option.
        const before: Record<string, unknown> = toValues(base);
        const now: Record<string, unknown> = form.values;
        const options = Object.entries(form.parse(OPTION_PARSERS)).filter(
            ([key]) => now[key] !== before[key],
        );
        return save(
            name,
            { revision: 0, ...base, ...settings, ...Object.fromEntries(options) },
            idempotencyKey,
        );
    }

    return (
        <>
            <FormDialog
                title={base ? `Edit ${base.name}` : "New gate"}
                submitLabel="Save"
                wide
                onSubmit={submit}
                onClose={onClose}
            >
                {!base && <TextField label="Name" placeholder="Such as shop" {...form.inputs.name} />}
                <Fields form={form} />
            </FormDialog>
            {base && refused && (
                <FormDialog
                    title="Discard the waiting visitors?"
                    submitLabel="Discard and save"
                    danger
                    onSubmit={(key) => save(base.name, { ...refused, force: true }, key)}
                    onClose={() => setRefused(undefined)}
                >
                    <p>
                        A start in the future restarts the gate, and visitors lose their places and passes. To
                        keep them, pause the gate instead.
                    </p>
                    <Notice tone="warning">This cannot be undone.</Notice>
                </FormDialog>
            )}
        </>
    );
}

function hasSeveralHosts(origins: string): boolean {
    const hosts = parseLines(origins).map((origin) => origin.replace(/^\w+:\/\/|(:\d+)?\/?$/g, ""));
    return new Set(hosts).size > 1;
}

function Fields({ form: { inputs, values } }: { form: Form<ReturnType<typeof toValues>> }): JSX.Element {
    return (
        <>
            <TextField
                label="Origins"
                rows={2}
                placeholder="Such as https://shop.example"
                hint="Where visitors reach the site. One per line."
                {...inputs.origins}
            />
            {(hasSeveralHosts(values.origins) || values.cookie_domain) && (
                <TextField
                    label="Cookie domain"
                    placeholder="None"
                    hint="Without it, a page cannot load images or scripts from another host while the site is full. Every host of the domain gets the cookie."
                    {...inputs.cookie_domain}
                />
            )}
            <div class="columns">
                <TextField label="Visitors at once" inputMode="numeric" {...inputs.max_active} />
                <TextField
                    label="Admissions per minute"
                    inputMode="numeric"
                    placeholder="No limit"
                    {...inputs.admit_per_minute}
                />
            </div>
            <TimeField
                label="Admission starts"
                hint="Visitors who come earlier are shuffled. Leave empty to start now."
                {...inputs.opens_at}
            />
            <TimeField
                label="Waiting room begins"
                hint="Until then, everyone passes. Leave empty to begin now."
                {...inputs.waiting_starts_at}
            />
            <div class="columns">
                <TextField
                    label="Protected paths"
                    rows={3}
                    hint="One per line. / is the whole site."
                    {...inputs.protect}
                />
                <TextField
                    label="Bypassed paths"
                    rows={3}
                    hint="For assets and payment callbacks."
                    {...inputs.bypass}
                />
                <TextField label="Exit paths" rows={3} hint="A visit frees the slot." {...inputs.exit} />
            </div>
            {!values.protect.trim() && (
                <Notice tone="warning">Without a protected path, everyone passes.</Notice>
            )}
            <MoreOptions>
                <div class="columns">
                    <TextField label="Idle time" {...inputs.idle_seconds} />
                    <TextField label="Longest visit" {...inputs.max_age_seconds} />
                    <TextField
                        label="Requests per minute"
                        inputMode="numeric"
                        hint="For each pass and node."
                        {...inputs.requests_per_minute}
                    />
                </div>
                <div class="columns">
                    <TextField label="Follow stock of group" placeholder="None" {...inputs.group} />
                    <TextField label="Visitors per unit" inputMode="numeric" {...inputs.visitors_per_unit} />
                    <TextField
                        label="Size limit"
                        inputMode="numeric"
                        placeholder="2,000,000"
                        {...inputs.max_waiting}
                    />
                </div>
                <div class="columns">
                    <TextField label="Site title" hint="For the waiting page." {...inputs.site_name} />
                    <TextField
                        label="Keep absent places for"
                        hint="If empty, absent visitors take slots."
                        {...inputs.keep_place_seconds}
                    />
                    <TextField
                        label="Guest rate"
                        inputMode="numeric"
                        hint="Crawlers' and scripts' requests per minute."
                        {...inputs.guest_requests_per_minute}
                    />
                </div>
                <div class="columns">
                    <TextField
                        label="Challenge an address at"
                        hint="Percent of the slots."
                        placeholder="Never"
                        {...inputs.challenge_percent}
                    />
                    <TextField
                        label="Visitors per address"
                        inputMode="numeric"
                        placeholder="No limit"
                        {...inputs.max_per_address}
                    />
                    <TextField
                        label="Bypass secret"
                        hint="For the header Flashsale-Bypass."
                        {...inputs.bypass_secret}
                    />
                </div>
                <div class="columns">
                    <TextField
                        label="Bypassed networks"
                        rows={2}
                        placeholder="Such as 203.0.113.0/24"
                        {...inputs.bypass_networks}
                    />
                    <TextField label="Blocked networks" rows={2} {...inputs.block_networks} />
                </div>
                <Checkbox
                    label="Let everyone read /robots.txt and /.well-known/"
                    {...inputs.bypass_well_known}
                />
                <Checkbox label="One turn covers every host" {...inputs.link_origins} />
                <Checkbox
                    label="Let newcomers pass in an outage"
                    hint="After a change, generate the proxy's configuration again."
                    {...inputs.fail_open}
                />
                <h3>Limits on leniency</h3>
                <div class="columns">
                    <TextField
                        label="Missed turns that end a place"
                        inputMode="numeric"
                        placeholder="No limit"
                        {...inputs.max_missed_turns}
                    />
                    <TextField
                        label="Grace after a silence"
                        hint="For each visitor, once, if the proxy was down."
                        placeholder="None"
                        {...inputs.silence_grace_seconds}
                    />
                </div>
                <div class="columns">
                    <TextField
                        label="Rate of well-known files"
                        inputMode="numeric"
                        hint="Reads per minute and node."
                        placeholder="No limit"
                        {...inputs.well_known_requests_per_minute}
                    />
                    <TextField
                        label="Rate without a quorum"
                        inputMode="numeric"
                        hint="Newcomers per minute and node, if they may pass."
                        placeholder="No limit"
                        {...inputs.fail_open_per_minute}
                    />
                </div>
                <Checkbox label="Absent visitors count toward the limits" {...inputs.count_absent} />
            </MoreOptions>
        </>
    );
}
