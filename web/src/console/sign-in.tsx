// Starts the session: from its cookie, from a `#token=` link or from the form.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import icon from "../icon.svg";
import { Button, Field, Notice } from "../shared/controls";
import { OtherConsoles } from "./health/other-consoles";
import { client, errorMessage, navigate, sessionStore, statusOf, Store, useStore } from "./kit";

const UNKNOWN_TOKEN =
    "The cluster does not know this token, or has revoked it. Check that you copied all of it.";

const failure = new Store<unknown>(undefined);

async function signIn(token: string): Promise<void> {
    failure.set(undefined);
    try {
        await client.session.create(token);
        // Reading the session back shows whether the browser has stored the cookie.
        const session = await client.session.retrieve().catch((error: unknown) => {
            if (statusOf(error) !== 401) throw error;
            throw new Error("The browser did not store the session cookie. Allow cookies for this site.");
        });
        sessionStore.set(session);
    } catch (error) {
        failure.set(error);
        sessionStore.set("signed_out");
    }
}

/** Signs in if the URL has a token, which it removes from the address bar and the tab's history first. */
function followTokenLink(): boolean {
    const token = /^#token=(.*)/.exec(location.hash)?.[1];
    if (token === undefined) return false;
    navigate("#/", { replace: true });
    sessionStore.set("unknown");
    // A Base64 token can contain "+", which would otherwise be decoded as a space.
    void signIn(new URLSearchParams(`token=${token.replaceAll("+", "%2B")}`).get("token") ?? "");
    return true;
}

async function resume(): Promise<void> {
    try {
        sessionStore.set(await client.session.retrieve());
    } catch (error) {
        if (statusOf(error) !== 401) failure.set(error);
        sessionStore.set("signed_out");
    }
}

// Opening a link in a tab that already shows the console only changes the fragment.
addEventListener("hashchange", followTokenLink);
if (!followTokenLink()) void resume();

export function SignIn({ state }: { state: "unknown" | "signed_out" | "ended" }): JSX.Element {
    const error = useStore(failure);
    const [busy, setBusy] = useState(false);
    const input = useRef<HTMLInputElement>(null);
    useEffect(() => {
        document.title = "Sign in · flashsale";
        input.current?.focus();
    }, [state]);

    async function submit(): Promise<void> {
        setBusy(true);
        await signIn(input.current?.value.trim().replace(/^Bearer\s+/i, "") ?? "");
        setBusy(false);
    }

    const rejected = [400, 401].includes(statusOf(error));
    const isUnavailable = statusOf(error) === 0 || statusOf(error) >= 500;
    return (
        <main class="sign-in">
            <p class="brand">
                <img src={icon} alt="" /> flashsale
            </p>
            {state === "unknown" ? (
                <span class="spinner muted" role="status" aria-label="Loading" />
            ) : (
                <form
                    class="card stack"
                    onSubmit={(event) => {
                        event.preventDefault();
                        void submit();
                    }}
                >
                    <h1>Sign in to the console</h1>
                    {state === "ended" && (
                        <Notice tone="info">Your session has ended. Sign in to continue.</Notice>
                    )}
                    {!!error && (
                        <Notice tone="danger">
                            {rejected ? UNKNOWN_TOKEN : errorMessage(error)}
                            {isUnavailable && <OtherConsoles />}
                        </Notice>
                    )}
                    <Field label="Token" hint="Changes are recorded under the name of your token.">
                        {(attributes) => (
                            <input
                                {...attributes}
                                ref={input}
                                type="password"
                                autocomplete="current-password"
                                aria-invalid={rejected}
                                required
                            />
                        )}
                    </Field>
                    <Button type="submit" variant="primary" busy={busy}>
                        Sign in
                    </Button>
                    <p class="muted">
                        Staff get their token from an admin. The first admin token is in{" "}
                        <code>tokens.env</code> after <code>flashsale init</code>, or in{" "}
                        <code>admin.token</code> in the data directory of <code>flashsale up</code>.
                    </p>
                </form>
            )}
        </main>
    );
}
