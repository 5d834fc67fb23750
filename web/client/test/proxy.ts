import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, request } from "node:http";
import type { AddressInfo } from "node:net";

/**
 * What the proxy does with one request.
 *
 * - `pass` forwards it.
 * - `drop`, `hang`, `504` and `html503` forward it, and then withhold or replace the node's response.
 * - `503` and `429` reject it as a node would, without forwarding it.
 */
type Fault = "pass" | "drop" | "hang" | "504" | "html503" | "503" | "429";

const CODES = { 429: "rate_limited", 503: "unavailable", 504: "outcome_unknown" };

/** A loopback proxy in front of one node. */
export class FaultyProxy {
    url = "";
    /** The faults for the next requests. Later requests pass. */
    faults: Fault[] = [];
    requests: { headers: IncomingHttpHeaders; at: number }[] = [];
    retryAfter = "0";

    private server = createServer((incoming, outgoing) => {
        const { method, headers, url } = incoming;
        const fault = this.faults.shift() ?? "pass";
        this.requests.push({ headers, at: performance.now() });
        const reject = (status: keyof typeof CODES) =>
            outgoing
                .writeHead(status, { "Retry-After": this.retryAfter })
                .end(JSON.stringify({ status, code: CODES[status], detail: "injected" }));
        if (fault === "503") return reject(503);
        if (fault === "429") return reject(429);

        const forwarded = request(this.target + url, { method, headers, agent: false }, (response) => {
            if (fault === "pass")
                return response.pipe(outgoing.writeHead(response.statusCode!, response.headers));
            response.resume();
            if (fault === "drop") outgoing.destroy();
            if (fault === "504") reject(504);
            if (fault === "html503") outgoing.writeHead(503).end("<h1>Service Unavailable</h1>");
        });
        incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
    });

    private constructor(private target: string) {}

    static async start(target: string) {
        const proxy = new FaultyProxy(target);
        await once(proxy.server.listen(0, "127.0.0.1"), "listening");
        proxy.url = `http://127.0.0.1:${(proxy.server.address() as AddressInfo).port}`;
        return proxy;
    }

    /** Sets the faults for the next requests and forgets the earlier requests. */
    inject(...faults: Fault[]) {
        this.faults = faults;
        this.requests = [];
    }

    /** Returns the header's value in each request. */
    sent(header: string) {
        return this.requests.map(({ headers }) => headers[header]);
    }

    async stop() {
        this.server.close().closeAllConnections();
        await once(this.server, "close");
    }
}
