// The page's texts. English is built in, and the server sends those that differ from it.

import type { ComponentChildren } from "preact";
import english from "../../messages/en.json";
import { setLocale } from "../shared/format";

export type Key = keyof typeof english;

let overrides: Partial<Record<Key, string>> = {};
export let language = "en";

export function setMessages(page: { language?: string; messages?: Record<string, string> }): void {
    overrides = page.messages ?? {};
    try {
        language = new Intl.Locale(page.language ?? "en").toString();
    } catch {
        language = "en";
    }
    document.documentElement.lang = language;
    // English pages have readers everywhere, so they keep the browser's formats.
    setLocale(language === "en" || navigator.language.startsWith(language) ? undefined : language);
}

/** Returns a text with elements in its placeholders. */
export function rich<T extends ComponentChildren>(
    key: Key,
    values: Record<string, T>,
): (string | T | undefined)[] {
    const parts = (overrides[key] ?? english[key]).split(/\{(\w+)\}/);
    return parts.map((part, index) => (index % 2 ? values[part] : part));
}

export function t(key: Key, values: Record<string, string | number> = {}): string {
    return rich(key, values).join("");
}
