// The buyer's identity: a token from a sign-in or from a link, or a test identity on a local cluster.

import { now } from "./clock";
import { type Details, load, store, storeDraft, watch } from "./storage";
import { notify } from "./updates";

export type Identity = {
    id: string;
    /** What the page calls the buyer. */
    name: string;
    token?: string;
    /** The contact details that the token has. */
    contact?: Details;
    /** Whether mail can go to the token's address. */
    isEmailVerified?: boolean;
};

/** The page's address without parameters, to which the bank sends the buyer back. */
export const PAGE_URL = location.origin + location.pathname;

/** Why the buyer has to sign in again. */
export let signInProblem: "expired" | "rejected" | "failed" | undefined;

/** The `ID.SECRET` from the link in a sign-in mail, until the buyer uses it. */
export let signInLink: string | null = null;

export function endLink(): void {
    signInLink = null;
    notify();
}

export function signIn(token: string): void {
    store("session", null);
    store("token", token);
    endLink();
}

/** Returns the page's address with the parameters of the shop's link. */
export function returnUrl(): string {
    const back = new URL(PAGE_URL + location.search);
    for (const name of ["return_to", "reservation_id", "token"]) back.searchParams.delete(name);
    return back.href;
}

/** Returns `url` with the given query parameters and `return_to`. */
export function handOverUrl(url: string, parameters: Record<string, string> = {}): string {
    const target = new URL(url, location.href);
    for (const [name, value] of Object.entries({ ...parameters, return_to: returnUrl() })) {
        target.searchParams.set(name, value);
    }
    return target.href;
}

/** Takes tokens from the URL's fragment, and follows changes of identity in other tabs. */
export function watchIdentity(): void {
    const takeToken = () => {
        const fragment = new URLSearchParams(location.hash.slice(1));
        const [token, link] = [fragment.get("token")?.trim(), fragment.get("sign_in")];
        if (fragment.has("sign_in_failed")) signInProblem = "failed";
        else if (token === undefined && link === null) return;
        history.replaceState(history.state, "", location.pathname + location.search);
        signInLink = link;
        notify();
        if (token === undefined) return;
        // An old link must not replace the buyer's newer token.
        const [stored, linked] = [claims(load<string>("token") ?? ""), claims(token)];
        if (stored.sub === linked.sub && Number(stored.exp) > Number(linked.exp)) return;
        // Nor must a mail's short-lived token replace a session of the same person.
        if (load("session") && linked.sub === `email:${String(stored.email).toLowerCase()}`) return;
        signIn(token);
    };
    takeToken();
    addEventListener("hashchange", takeToken);
    watch("token", notify);
    watch("test-buyer", notify);
}

/** Reads the claims without verifying them. The server does that for every request. */
export function claims(token: string): Record<string, unknown> {
    try {
        const payload = atob(token.split(".")[1]?.replaceAll("-", "+").replaceAll("_", "/") ?? "");
        const text = new TextDecoder().decode(Uint8Array.from(payload, (byte) => byte.charCodeAt(0)));
        return { ...(JSON.parse(text) as object) };
    } catch {
        return {};
    }
}

/** Returns the identity of the stored token, and removes a token that is no longer valid and cannot be renewed. */
export function tokenIdentity(): Identity | null {
    const token = load<string>("token");
    if (token === null) return null;
    const { sub, exp, email, email_verified, name } = claims(token);
    const isWellFormed = (typeof sub === "string" || typeof sub === "number") && typeof exp === "number";
    if (!isWellFormed || (exp * 1000 <= now() && !load("session"))) {
        signOut(isWellFormed ? "expired" : "rejected");
        return null;
    }
    signInProblem = undefined;
    const id = String(sub);
    const text = (claim: unknown) => (typeof claim === "string" ? claim : undefined);
    const isFromMail = token.startsWith("fs1.");
    const contact = {
        email: isFromMail ? id.replace("email:", "") : text(email),
        name: text(name),
    };
    const isEmailVerified = isFromMail || String(email_verified) === "true";
    return { id, token, contact, isEmailVerified, name: contact.email ?? contact.name ?? id };
}

export function signOut(problem?: typeof signInProblem): void {
    signInProblem = problem;
    store("session", null);
    store("token", null);
    // After an expired session, the same buyer comes back to the form.
    if (!problem) storeDraft(null);
    notify();
}

export function testIdentity(): Identity {
    const id = load<string>("test-buyer") ?? `buyer-${Math.random().toString(36).slice(2, 8)}`;
    store("test-buyer", id);
    return { id, name: id };
}

export function setTestIdentity(id: string): void {
    store("test-buyer", id);
    notify();
}
