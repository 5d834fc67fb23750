// Values that survive a reload and that tabs share.
//
// If the browser blocks localStorage or it is full, a value goes to the tab's history entry, which still
// survives a reload.

import type { Contact } from "@flashsale/client";

const PREFIX = "flashsale:";
const DRAFT_KEY = `${PREFIX}contact`;

/** Contact details as they are typed. */
export type Details = Partial<Record<Exclude<keyof Contact, "accept_terms">, string>>;

type Draft = { buyerId: string; contact: Details };

function fallback(): Record<string, unknown> {
    return (history.state as Record<string, unknown> | null) ?? {};
}

export function load<T>(name: string): T | null {
    if (name in fallback()) return fallback()[name] as T | null;
    try {
        return JSON.parse(localStorage.getItem(PREFIX + name) ?? "null") as T | null;
    } catch {
        return null;
    }
}

/** Stores a value, or removes it if it is null. */
export function store(name: string, value: unknown): void {
    if (JSON.stringify(load(name)) === JSON.stringify(value)) return;
    if (name in fallback() || !storeShared(name, value)) {
        history.replaceState({ ...fallback(), [name]: value }, "");
    }
}

function storeShared(name: string, value: unknown): boolean {
    try {
        if (value === null) localStorage.removeItem(PREFIX + name);
        else localStorage.setItem(PREFIX + name, JSON.stringify(value));
        return true;
    } catch {
        return false;
    }
}

/** Returns what the buyer with this id has typed in this tab. */
export function loadDraft(buyerId: string): Details {
    try {
        const draft = JSON.parse(sessionStorage.getItem(DRAFT_KEY) ?? "null") as Draft | null;
        return draft?.buyerId === buyerId ? draft.contact : {};
    } catch {
        return {};
    }
}

/** Keeps the contact details until the tab closes, or removes them if `draft` is null. */
export function storeDraft(draft: Draft | null): void {
    try {
        if (draft) sessionStorage.setItem(DRAFT_KEY, JSON.stringify(draft));
        else sessionStorage.removeItem(DRAFT_KEY);
    } catch {
        // The form still works without storage.
    }
}

/** Calls `listener` when another tab changes the value. */
export function watch(name: string, listener: () => void, signal?: AbortSignal): void {
    addEventListener("storage", (event) => event.key === PREFIX + name && listener(), { signal });
}
