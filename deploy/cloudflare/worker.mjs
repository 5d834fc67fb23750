// Puts a gate in front of a site on Cloudflare. See docs/integrate/gate.md.

/** @typedef {{ GATE: string, NODES: string, FAIL_OPEN?: string | boolean, PROXY_SECRET?: string }} Env */

const PAGE_PATH = /^\/_flashsale\/(?:([\w-]+)\/)?(wait|place|assets\/\w+\.\w+)$/;
const PAGE_HEADERS = ["Accept-Encoding", "Accept-Language", "Challenge-Solution", "Content-Type"];
/** These tell a browser from a crawler or a script, and describe a CORS preflight or a prefetch. */
const CLIENT_HEADERS = [
    "Accept",
    "Access-Control-Request-Headers",
    "Access-Control-Request-Method",
    "Flashsale-Bypass",
    "Origin",
    "Sec-Fetch-Mode",
    "Sec-Purpose",
    "Upgrade-Insecure-Requests",
];
/** The status of the node's answer to a CORS preflight that may not reach the site. */
const PREFLIGHT_STATUS = 418;
const CHECK_PATH = `/check?headers=forwarded&preflight=${PREFLIGHT_STATUS}`;
const CHECK_TIMEOUT_MS = 2000;
/** Above a node's own `limits.request_timeout`. */
const PAGE_TIMEOUT_MS = 6000;
const AVOID_FAILED_NODE_MS = 5000;
const PROBE_TIMEOUT_MS = 8000;
const PROBE_INTERVAL_MS = 2000;
/** A node closes the connection after 16 KiB of headers, which must not look like an outage. */
const SENT_LENGTH_MAX = 15_000;
const JOIN_BYTES_MAX = 1024;
const IN_FLIGHT_MAX = 256;
const DELAY_MS_MAX = 20_000;

/** @type {Map<string, number>} */
const failedAt = new Map();
/** When a node that knows the gate last answered. */
let answeredAt = 0;
/** How long the probes since then have failed. */
let silentMs = 0;
let probedAt = 0;
/** @type {Set<{ sentAt: number }>} */
const inFlight = new Set();

export default {
    /** @type {(request: Request, env: Env) => Promise<Response>} */
    async fetch(request, env) {
        const response = await handle(request, env);
        // The connection would close during an unread upload, before the client has seen the redirect.
        if (response.status === 307 && !request.bodyUsed) await request.body?.pipeTo(new WritableStream());
        return response;
    },
};

/** @type {(request: Request, env: Env) => Promise<Response>} */
async function handle(request, env) {
    const gates = env.GATE.split(",").map((name) => name.trim());
    const cookie = gates.flatMap((gate) => findCookies(request, gate)).join("; ");
    const copied = [...CLIENT_HEADERS, ...PAGE_HEADERS].map((name) => request.headers.get(name));
    if ((request.url + cookie + copied.join("")).length > SENT_LENGTH_MAX)
        return new Response("The URL or a header is too long.\n", { status: 414 });

    const url = new URL(request.url);
    const address = request.headers.get("CF-Connecting-IP") ?? "";
    const headers = new Headers({
        Cookie: cookie,
        "X-Forwarded-For": address,
        "X-Forwarded-Host": url.host,
        "X-Forwarded-Proto": url.protocol.slice(0, -1),
    });
    copyHeaders(CLIENT_HEADERS, request, headers);
    if (gates.length > 1) headers.set("Flashsale-Shared-Host", "1");
    // On the way to another zone, Cloudflare appends an address that all customers' Workers share.
    if (env.PROXY_SECRET) headers.set("Flashsale-Client", `${address} ${env.PROXY_SECRET}`);

    // In a burst, checks that all start at once would all time out.
    const delayedUntil = Date.now() + DELAY_MS_MAX;
    while (isBusy() && Date.now() < delayedUntil) await sleep(Math.random() * CHECK_TIMEOUT_MS);

    // A path without a name belongs to the first gate.
    const [, gate = gates[0], page] = PAGE_PATH.exec(url.pathname) ?? [];
    if (page && gate && gates.includes(gate))
        return servePage(request, { ...env, GATE: gate }, page, headers);

    headers.set("X-Forwarded-Method", request.method);
    // The site gets the path as it was sent. `url` has resolved `%2e%2e` and `\`, which the site may not do.
    headers.set("X-Forwarded-Uri", request.url.replace(/^\w+:\/\/[^/]*/, ""));
    const check = (/** @type {number} */ ms) => askNodes(env, CHECK_PATH, { headers }, ms);
    let answer = await check(CHECK_TIMEOUT_MS);
    const isDown = (!answer || answer.status === 404) && (await isOutage(env));
    if (!answer && !isDown) answer = await check(PROBE_TIMEOUT_MS);

    if (!answer || answer.status === 404) {
        if (!isDown || !failsOpen(env)) return unavailable(request, "5");
    } else if (answer.status === PREFLIGHT_STATUS) {
        await answer.body?.cancel();
        return new Response(null, { status: 204, headers: answer.headers });
    } else if (answer.status !== 204) return answer;

    const onward = new Request(request);
    for (const name of ["X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"])
        onward.headers.set(name, headers.get(name) ?? "");
    return fetch(onward).catch(() => new Response("The site did not answer.\n", { status: 502 }));
}

/**
 * A browser can have one cookie for the host, and one for the gate's `cookie_domain`.
 * @type {(request: Request, gate: string) => string[]}
 */
function findCookies(request, gate) {
    const pattern = RegExp(`flashsale_gate_${gate}=[\\w-]{1,200}`, "g");
    return request.headers.get("Cookie")?.match(pattern)?.slice(0, 2) ?? [];
}

/** @type {(request: Request, env: Env, page: string, headers: Headers) => Promise<Response>} */
async function servePage(request, env, page, headers) {
    const path = `/_flashsale/${page}${new URL(request.url).search}`;
    const { method } = request;
    copyHeaders(PAGE_HEADERS, request, headers);
    // The body of a form is left out: the browser sends it again after the redirect.
    let body;
    if (method === "POST" && page === "place" && request.body) {
        if (Number(request.headers.get("Content-Length") ?? Infinity) > JOIN_BYTES_MAX)
            return new Response(null, { status: 413 });
        body = await request.arrayBuffer();
    }
    const answer = await askNodes(env, path, { method, headers, body }, PAGE_TIMEOUT_MS);
    return answer ?? unavailable(request, failsOpen(env) ? "5; url=/" : "5");
}

/**
 * Returns the first answer below 500. It starts at a random node, and tries those that just failed last.
 * @type {(env: Env, path: string, init: RequestInit, timeoutMs: number) => Promise<Response | undefined>}
 */
async function askNodes(env, path, init, timeoutMs) {
    const nodes = env.NODES.split(",").map((node) => {
        const hasFailed = Date.now() - (failedAt.get(node) ?? 0) < AVOID_FAILED_NODE_MS;
        return { node, rank: Number(hasFailed) + Math.random() };
    });
    for (const { node } of nodes.sort((a, b) => a.rank - b.rank)) {
        const url = new URL(`/v1/gates/${env.GATE.replaceAll(" ", "")}${path}`, node);
        const abort = new AbortController();
        const timer = setTimeout(() => abort.abort(), timeoutMs);
        const call = { sentAt: Date.now() };
        inFlight.add(call);
        try {
            const answer = await fetch(url, {
                ...init,
                cache: "no-store",
                redirect: "manual",
                signal: abort.signal,
            });
            if (answer.status < 404) {
                answeredAt = Date.now();
                silentMs = 0;
            }
            if (answer.status < 500) return answer;
            await answer.body?.cancel();
        } catch (error) {
            console.warn(`${node} did not answer: ${error}`);
        } finally {
            clearTimeout(timer);
            inFlight.delete(call);
        }
        failedAt.set(node, Date.now());
    }
}

/**
 * Probes all nodes with patience, so that load alone does not open the gate. One quick failure is not enough,
 * because a Worker that is out of connections cannot tell that from a dead node.
 * @type {(env: Env) => Promise<boolean>}
 */
async function isOutage(env) {
    const since = Date.now() - CHECK_TIMEOUT_MS;
    while (answeredAt < since) {
        if (silentMs >= PROBE_TIMEOUT_MS) return true;

        // Requests share the probes. They cannot share a promise, which is lost if its request is cancelled.
        if (Date.now() - probedAt >= PROBE_INTERVAL_MS) await probe(env);
        else await sleep(PROBE_INTERVAL_MS / 2);
    }
    return false;
}

/** @type {(env: Env) => Promise<void>} */
async function probe(env) {
    const startedAt = Date.now();
    probedAt = startedAt;

    const ask = (/** @type {string} */ NODES) => askNodes({ ...env, NODES }, "/check", {}, PROBE_TIMEOUT_MS);
    await Promise.all(env.NODES.split(",").map(ask));
    if (answeredAt < startedAt) silentMs += Math.max(Date.now() - startedAt, PROBE_INTERVAL_MS);
}

/** @type {() => boolean} */
function isBusy() {
    // A cancelled request never removes its call.
    for (const call of inFlight) {
        if (Date.now() - call.sentAt < CHECK_TIMEOUT_MS) break;
        inFlight.delete(call);
    }
    return inFlight.size >= IN_FLIGHT_MAX && silentMs < PROBE_TIMEOUT_MS;
}

/** @type {(ms: number) => Promise<void>} */
function sleep(ms) {
    return new Promise((resolve) => setTimeout(resolve, ms));
}

/** @type {(names: string[], request: Request, headers: Headers) => void} */
function copyHeaders(names, request, headers) {
    for (const name of names) {
        const value = request.headers.get(name);
        if (value) headers.set(name, value);
    }
}

/** @type {(env: Env) => boolean} */
function failsOpen(env) {
    return String(env.FAIL_OPEN) === "true";
}

/** @type {(request: Request, refresh: string) => Response} */
function unavailable(request, refresh) {
    // A refresh would repeat a form as a GET.
    const headers = { "Retry-After": "5", ...(request.method === "GET" && { Refresh: refresh }) };
    return new Response("The site is not available right now. Try again in a moment.\n", {
        status: 503,
        headers,
    });
}
