import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { expect } from "@playwright/test";
import type { Gate } from "./proxies";
import type { Echo } from "./servers";

export type Options = { method?: string; headers?: http.OutgoingHttpHeaders; body?: Buffer | string };
type Answer = { status: number; headers: http.IncomingHttpHeaders; body: string };

const BROWSER = { Accept: "text/html", "Upgrade-Insecure-Requests": "1" };

/** A client that keeps the gate's cookie, and sends paths as they are written. */
export class Visitor {
    cookie = "";
    agent?: http.Agent;

    constructor(
        gate: Gate,
        readonly origin: string = gate.origins[0]!,
        readonly kind: http.OutgoingHttpHeaders = BROWSER,
    ) {}

    async send(path: string, { method, headers, body }: Options = {}): Promise<Answer> {
        const request = (this.origin.startsWith("https") ? https : http).request(this.origin, {
            path,
            method,
            // Cloudflare adds the address before a Worker runs.
            headers: {
                "CF-Connecting-IP": "127.0.0.1",
                ...this.kind,
                ...headers,
                cookie: (headers?.cookie ?? "a=b; ") + this.cookie,
            },
            family: 4,
            agent: this.agent,
            rejectUnauthorized: false,
        });
        const [response] = (await once(request.end(body), "response")) as [http.IncomingMessage];
        request.on("error", () => request.destroy());
        this.cookie = response.headers["set-cookie"]?.[0]?.split(";")[0] ?? this.cookie;
        return { status: response.statusCode!, headers: response.headers, body: await text(response) };
    }

    async status(path: string, options?: Options): Promise<number> {
        return (await this.send(path, options)).status;
    }

    /** Follows the gate's redirects, and returns what the site received. */
    async enter(path: string, options: Options = {}): Promise<Echo> {
        for (let redirects = 0; redirects < 4; redirects++) {
            const { status, headers, body } = await this.send(path, options);
            if (status === 200) return JSON.parse(body);
            expect(status, body).toBe(options.method === "POST" ? 307 : 302);
            expect(new URL(headers.location!).origin).toBe(this.origin);
            path = headers.location!.slice(this.origin.length);
        }
        throw new Error("too many redirects");
    }
}
