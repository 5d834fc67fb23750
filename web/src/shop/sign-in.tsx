// Signing in: by a code or link in an email, at the identity provider, or at the shop.

import { Flashsale, FlashsaleError, type SignIn as Started } from "@flashsale/client";
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button, Field, Notice } from "../shared/controls";
import { solveCaptcha } from "./captcha";
import { until } from "./clock";
import { explain, hasCode } from "./errors";
import { endLink, handOverUrl, signIn } from "./identity";
import { type Intent, setIntent } from "./intent";
import { choiceState, expectOrder, isForProduct, restoreChoice } from "./linked-choice";
import { type Key, t } from "./messages";
import { leaveToSignIn } from "./openid";
import { Form, Step } from "./parts";
import { sale } from "./sale";
import { load, store } from "./storage";
import { notify } from "./updates";

/** It is stored, because a phone may reload the page while the buyer reads the email. */
type Pending = { id: string; email: string; expiresAt: string };

const client = new Flashsale({ solveCaptcha: ({ site_key }) => solveCaptcha(site_key), maxRetries: 3 });

function explainStart(error: unknown): string | null {
    if (hasCode(error, "invalid_request")) return t("sign_in.invalid_address");
    if (hasCode(error, "forbidden")) return t("sign_in.blocked_address");
    const isAddressLimit = error instanceof FlashsaleError && error.problem.policy === "sign_in_address";
    return isAddressLimit ? t("sign_in.too_many_mails") : explain(error);
}

function explainVerify(error: unknown): string | null {
    if (hasCode(error, "unauthenticated", "invalid_request")) return t("sign_in.wrong_code");
    if (hasCode(error, "forbidden")) return t("sign_in.too_many_codes");
    return hasCode(error, "not_found") ? t("sign_in.ended") : explain(error);
}

function requestMail(email: string): Promise<Started> {
    const body = { email, group: sale.group || undefined, state: choiceState() };
    return client.signIn.start(body);
}

async function verify(sign_in_id: string, code: string): Promise<void> {
    const { token } = await client.signIn.verify({ sign_in_id, code });
    store("sign-in", null);
    signIn(token);
}

type Action = {
    busy: boolean;
    error: string | null;
    run: (action: () => Promise<unknown>, describe: (error: unknown) => string | null) => Promise<void>;
};

function useAction(): Action {
    const [state, setState] = useState<Omit<Action, "run">>({ busy: false, error: null });
    const run: Action["run"] = async (action, describe) => {
        if (state.busy) return;
        setState({ busy: true, error: null });
        setState({ busy: false, error: await action().then(() => null, describe) });
    };
    return { ...state, run };
}

type SignInProps = { label: Key; joins?: Intent };

export function canSignIn(): boolean {
    const page = sale.page ?? sale.frontPage;
    return !!(page?.shop.login_url ?? page?.openid ?? page?.email_sign_in);
}

/** The number of steps on the page that offer a sign-in. */
let offerCount = 0;

export function SignIn(props: SignInProps): JSX.Element {
    useLayoutEffect(() => {
        offerCount++;
        notify();
        return () => {
            offerCount--;
            notify();
        };
    }, []);
    return canSignIn() ? <Ways {...props} /> : <Notice>{t("sign_in.at_shop")}</Notice>;
}

/** The way back to a hold or an order, where the step has no reason to offer a sign-in. */
export function ReturningBuyer(): JSX.Element | null {
    const [isOpen, setOpen] = useState(() => until(load<Pending>("sign-in")?.expiresAt ?? "") > 0);
    if (offerCount > 0 || !canSignIn()) return null;
    return (
        <footer class="account stack">
            <p>
                {t("sign_in.returning")}{" "}
                {!isOpen && (
                    <button type="button" class="link" onClick={() => setOpen(true)}>
                        {t("sign_in.button")}
                    </button>
                )}
            </p>
            {isOpen && <Ways label="sign_in.button" />}
        </footer>
    );
}

function Ways({ label, joins }: SignInProps): JSX.Element {
    const { shop, openid, email_sign_in: byEmail } = sale.page ?? sale.frontPage ?? {};
    const { busy, error, run } = useAction();
    const text = t(byEmail ? "sign_in.with_account" : label);
    return (
        <>
            {byEmail && <EmailForm label={label} joins={joins} />}
            {error && <Notice tone="danger">{error}</Notice>}
            {openid && (
                <Button
                    variant={byEmail ? undefined : "primary"}
                    busy={busy}
                    onClick={() => {
                        setIntent(joins);
                        return run(
                            () => leaveToSignIn(openid),
                            () => t("sign_in.failed"),
                        );
                    }}
                >
                    {text}
                </Button>
            )}
            {shop?.login_url && (
                <a
                    class={byEmail ? "button" : "button primary"}
                    href={handOverUrl(shop.login_url)}
                    onClick={() => setIntent(joins)}
                >
                    {text}
                </a>
            )}
        </>
    );
}

function EmailForm({ label, joins }: SignInProps): JSX.Element {
    const stored = load<Pending>("sign-in");
    const pending = stored && until(stored.expiresAt) > 0 ? stored : null;
    const [email, setEmail] = useState(stored?.email ?? "");
    const [code, setCode] = useState("");
    const { busy, error, run } = useAction();
    const input = useRef<HTMLInputElement>(null);
    const shownId = useRef(pending?.id);
    useEffect(() => {
        if (shownId.current !== pending?.id) input.current?.focus();
        shownId.current = pending?.id;
    }, [pending?.id]);

    const start = async () => {
        const { sign_in_id, expires_at } = await requestMail(email);
        store("sign-in", { id: sign_in_id, email: email.trim(), expiresAt: expires_at } satisfies Pending);
        setCode("");
        setIntent(joins);
    };
    const finish = (id: string) => {
        setIntent(joins);
        return verify(id, code);
    };
    const restart = () => Promise.resolve(store("sign-in", null));
    const isEarly = label === "sign_in.to_be_ready" || !!sale.opensAt || sale.queue?.state === "scheduled";
    return pending ? (
        <Form key="code" onSubmit={() => run(() => finish(pending.id), explainVerify)}>
            <Field
                label={t("sign_in.code")}
                hint={t("sign_in.code_hint", { email: pending.email })}
                error={error ?? undefined}
            >
                {(attributes) => (
                    <input
                        {...attributes}
                        ref={input}
                        class="code number"
                        value={code}
                        onInput={(event) => setCode(event.currentTarget.value)}
                        inputMode="numeric"
                        autocomplete="one-time-code"
                        maxLength={20}
                        required
                    />
                )}
            </Field>
            <Button type="submit" variant="primary" busy={busy}>
                {t(joins ? label : "sign_in.button")}
            </Button>
            <div class="secondary">
                <Button variant="plain" onClick={() => run(restart, explain)}>
                    {t("sign_in.restart")}
                </Button>
            </div>
        </Form>
    ) : (
        <Form key="email" onSubmit={() => run(start, explainStart)}>
            <Field
                label={t("contact.email")}
                hint={t(isEarly ? "sign_in.early_hint" : "sign_in.email_hint")}
                error={error ?? undefined}
            >
                {(attributes) => (
                    <input
                        {...attributes}
                        ref={input}
                        type="email"
                        value={email}
                        onInput={(event) => setEmail(event.currentTarget.value)}
                        autocomplete="email"
                        maxLength={248}
                        required
                    />
                )}
            </Field>
            <Button type="submit" variant="primary" busy={busy}>
                {t(label)}
            </Button>
        </Form>
    );
}

/** The link works once, so it needs a click: mail scanners open links, and some run their scripts. */
export function FinishSignIn({ link }: { link: string }): JSX.Element {
    const { busy, error, run } = useAction();
    const [id = "", secret = ""] = link.split(".");
    useLayoutEffect(() => {
        // The browser that asked for the mail can have a newer choice.
        if (load<Pending>("sign-in")?.id !== id) restoreChoice(id);
    }, [id]);

    // A mail app may open the link in a browser that knows no intent. Only a queue can be joined without a choice.
    const joinsQueue =
        !load("sign-in") && isForProduct(id) && sale.needsTurn(sale.items) && sale.queue?.state !== "ended";
    const finish = () => {
        expectOrder(id);
        if (joinsQueue) setIntent("queue");
        return verify(id, secret);
    };
    const describe = (error: unknown) =>
        hasCode(error, "unauthenticated", "invalid_request", "forbidden")
            ? t("sign_in.ended")
            : explainVerify(error);
    return (
        <Step isUrgent icon="lock" title={t("sign_in.link_title")} lead={t("sign_in.link_lead")}>
            {error && <Notice tone="danger">{error}</Notice>}
            <Button variant="primary" busy={busy} onClick={() => run(finish, describe)}>
                {t(joinsQueue ? "sign_in.to_join" : "sign_in.button")}
            </Button>
            <div class="secondary">
                <Button variant="plain" onClick={endLink}>
                    {t("page.back")}
                </Button>
            </div>
        </Step>
    );
}
