// A gate's waiting page, which a proxy serves at /_flashsale/wait on the site's origin.

import "../shared/base.css";
import "../shop/shop.css";
import "../shop/steps.css";
import "../shop/summary.css";
import "./gate.css";

import type { GatePlace, Shop } from "@flashsale/client";
import { type JSX, render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button, Field, Notice } from "../shared/controls";
import { count } from "../shared/format";
import { Brand, Legal } from "../shop/brand";
import { Captcha, isChallenged } from "../shop/captcha";
import { type Key, setMessages, t } from "../shop/messages";
import { Countdown, Figure, Form, type Heading, Message, Step, waitText } from "../shop/parts";
import { setProfile } from "../shop/theme";
import { useUpdates } from "../shop/updates";
import { Visitor } from "./visitor";

type Page = Pick<Shop, "shop" | "captcha" | "messages"> & { unsent_form: boolean };

const NOTES: Partial<Record<GatePlace["state"], Key>> = {
    shuffling: "queue.shuffling",
    paused: "gate.paused",
    waiting_for_stock: "gate.no_stock",
};

const root = document.getElementById("app") ?? document.body;
const page = JSON.parse(root.dataset.page ?? "") as Page;
const visitor = new Visitor(page.unsent_form);

function heading({ isAdmitted, canResend, obstacle, place }: Visitor): Heading {
    if (isAdmitted) {
        const formLead = canResend ? "gate.form.lead" : "gate.form.return";
        const lead = t(page.unsent_form ? formLead : "gate.entering");
        return { icon: "check", tone: "success", title: t("queue.turn.title"), lead };
    }
    if (obstacle)
        return { icon: "info", title: t(`gate.${obstacle}.title`), lead: t(`gate.${obstacle}.lead`) };
    if (place?.status !== "waiting")
        return { icon: "spinner", title: t("gate.joining"), lead: t("gate.lead") };
    if (place.state === "scheduled")
        return { icon: "clock", title: t("queue.early.title"), lead: t("gate.early") };
    if (place.state === "sold_out" || place.state === "ended")
        return { icon: "info", title: t("gate.sold_out.title"), lead: t("gate.sold_out.lead") };
    return { icon: "people", title: t("gate.waiting.title"), lead: t("gate.waiting.lead") };
}

/** The history entry keeps the starting position through a reload. */
function Progress({ ahead }: { ahead: number }): JSX.Element {
    const farthest = useRef(Number(history.state) || 0);
    const start = Math.max(ahead, farthest.current);
    useEffect(() => {
        farthest.current = start;
        // Replacing the entry would turn the form's POST into a GET.
        if (!page.unsent_form) history.replaceState(start, "");
    }, [start]);

    return (
        <progress
            class="progress"
            aria-label={t("gate.progress")}
            max={start + 2}
            value={start - ahead + 1}
        />
    );
}

function Position({ place }: { place: GatePlace }): JSX.Element {
    const { state, ahead, opens_at } = place;
    if (state === "scheduled" && opens_at) return <Countdown label="time.starts" to={opens_at} />;
    const note = NOTES[state];
    return (
        <>
            <Figure
                label={t("queue.place")}
                value={ahead === null ? "…" : count(ahead + 1)}
                note={note ? t(note) : waitText(place.estimated_wait_seconds)}
            />
            {ahead !== null && <Progress ahead={ahead} />}
            {place.keep_place_seconds !== null && place.keep_place_seconds >= 120 && (
                <p class="footnote">
                    {t("gate.keep_place", { minutes: Math.floor(place.keep_place_seconds / 60) })}
                </p>
            )}
        </>
    );
}

function CodeEntry(): JSX.Element {
    const { code } = visitor;
    const [draft, setDraft] = useState<string>();
    const isOpen = draft !== undefined;
    const input = useRef<HTMLInputElement>(null);
    useEffect(() => {
        if (isOpen) input.current?.focus();
    }, [isOpen]);
    const text = draft ?? code?.text;
    if (text === undefined)
        return (
            <Button variant="plain" onClick={() => setDraft("")}>
                {t("code.ask")}
            </Button>
        );
    return (
        <Form onSubmit={() => visitor.submitCode(text.trim())}>
            <div aria-live="polite">
                <Field label={t("code.label")} error={code?.error && t(code.error)}>
                    {(attributes) => (
                        <input
                            {...attributes}
                            ref={input}
                            value={text}
                            onInput={(event) => setDraft(event.currentTarget.value)}
                            required
                            autocomplete="off"
                            autocapitalize="characters"
                            spellcheck={false}
                        />
                    )}
                </Field>
            </div>
            <Button type="submit" busy={code?.isPending}>
                {t("code.apply")}
            </Button>
        </Form>
    );
}

function Waiting(): JSX.Element {
    const { place, obstacle, code, poller } = visitor;
    return (
        <>
            {page.unsent_form && <Notice tone="warning">{t("gate.form.unsent")}</Notice>}
            {!obstacle && place?.status === "waiting" && <Position place={place} />}
            <Message text={place?.message} />
            {/* One failed poll is usual during a failover. */}
            {poller.backoff.failures > 1 && <Notice>{t("gate.offline")}</Notice>}
            {obstacle && <Button onClick={() => visitor.retry()}>{t("page.retry")}</Button>}
            {obstacle !== "no_cookie" && (place?.has_codes || code?.error) && <CodeEntry />}
        </>
    );
}

/** A reload repeats the POST, which the server then redirects to the site with its body. */
function Resend(): JSX.Element {
    return (
        <div class="fields">
            {visitor.canResend && (
                <Button variant="primary" onClick={() => location.reload()}>
                    {t("gate.form.send")}
                </Button>
            )}
            {history.length > 1 && <Button onClick={() => history.back()}>{t("gate.form.back")}</Button>}
        </div>
    );
}

function App(): JSX.Element {
    useUpdates();
    const { name, logo_url } = page.shop;
    setProfile({
        ...page.shop,
        name: visitor.place?.site_name ?? name ?? (logo_url ? null : location.hostname),
    });

    return (
        <>
            <main class="gate stack" inert={isChallenged()}>
                <Brand />
                <Step isPage {...heading(visitor)}>
                    {visitor.isAdmitted ? page.unsent_form && <Resend /> : <Waiting />}
                </Step>
                <Legal />
            </main>
            <Captcha config={page.captcha} />
        </>
    );
}

setMessages({ language: document.documentElement.lang, messages: page.messages });
visitor.start();
render(<App />, root);
