// Routes in the URL fragment, such as `#/orders/ID?status=refunded`.

import { Store, useStore } from "./store";

/** The decoded path segments and the query. */
export type Route = { path: string[]; query: URLSearchParams };

type Query = Record<string, string | null | undefined>;

function parse(hash: string): Route {
    const [path = "", ...query] = hash.replace(/^#/, "").split("?");
    return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query.join("?")) };
}

function decode(segment: string): string {
    try {
        return decodeURIComponent(segment);
    } catch {
        return segment;
    }
}

const routeStore = new Store(parse(location.hash));
addEventListener("hashchange", () => routeStore.set(parse(location.hash)));

export function useRoute(): Route {
    return useStore(routeStore);
}

/** Returns the link to a page. Empty query values are left out. */
export function href(path: string[], query: Query = {}): string {
    const entries = Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []));
    const search = new URLSearchParams(entries).toString();
    return `#/${path.map(encodeURIComponent).join("/")}${search && "?"}${search}`;
}

/** Opens a link from `href`. With `replace`, the current page leaves the browser's history. */
export function navigate(link: string, { replace = false } = {}): void {
    history[replace ? "replaceState" : "pushState"](null, "", link);
    routeStore.set(parse(link));
}
