// A sale behind load balancers, with the settings that the guides give. Envoy is real, and Google's header is replayed.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";
import { text } from "node:stream/consumers";
import { expect, test } from "@playwright/test";
import { Cluster } from "../cluster";
import { type Protocol, startEnvoy } from "./envoy";
import { Servers } from "./servers";

const OPEN_BUYERS = `[auth]\nbuyers = "open"\n`;
const GOOGLE_ADDRESS = "203.0.113.10";

let servers: Servers;

/** Returns the guide's code block that has `word`. */
function recipe(guide: string, word: string): string {
    const blocks = readFileSync(new URL(`../../../${guide}`, import.meta.url), "utf8").split(/^```.*\n/m);
    return blocks.find((block, index) => index % 2 === 1 && block.includes(word))!;
}

async function startSale(limits: string): Promise<void> {
    servers = new Servers(await Cluster.single(OPEN_BUYERS + limits));
    await servers.cluster.product("shoe", { stock: 1000, payment: "external" });
}

async function send(url: string, options: http.RequestOptions, body?: string): Promise<http.IncomingMessage> {
    const request = http.request(url, { agent: false, ...options });
    const [response] = await once(request.end(body), "response");
    request.on("error", () => request.destroy());
    return response;
}

/** Returns the status of a new buyer's hold. */
async function hold(url: string, options: http.RequestOptions): Promise<number> {
    const id = randomUUID();
    const headers = {
        "Buyer-Id": id,
        "Idempotency-Key": id,
        "Content-Type": "application/json",
        ...options.headers,
    };
    const path = "/v1/products/shoe/reservations";
    const response = await send(url + path, { ...options, method: "POST", headers }, `{"quantity":1}`);
    return response.resume().statusCode!;
}

test.afterEach(async () => {
    await test.info().attach("servers", { path: servers.write("servers.log", servers.log) });
    await servers.stop();
});

test.describe("Envoy", () => {
    const values = recipe("deploy/README.md", "envoyTrafficPolicy");

    /** Asks for 1,100 stock streams from 110 addresses, and returns those that opened. */
    async function openStreams(url: string): Promise<http.IncomingMessage[]> {
        const responses: http.IncomingMessage[] = [];
        for (let client = 1; client <= 110; client++) {
            const open = () =>
                send(`${url}/v1/products/shoe/stock/stream`, { localAddress: `127.0.1.${client}` });
            responses.push(...(await Promise.all(Array.from({ length: 10 }, open))));
        }
        return responses.filter((response) => response.on("error", String).statusCode === 200);
    }

    async function readUntil(stream: http.IncomingMessage, expected: string): Promise<void> {
        let events = "";
        for await (const chunk of stream) if ((events += chunk).includes(expected)) return;
        throw new Error(`the stream ended after ${events}`);
    }

    test.beforeEach(() => startSale(`[limits]\ntrusted_proxies = ["127.0.0.1"]`));

    for (const protocol of ["http_protocol_options", "http2_protocol_options"] satisfies Protocol[])
        test(`holds work beside 1,100 streams with the chart's policy and ${protocol}`, async () => {
            const url = await startEnvoy(servers, values, protocol);
            const streams = await openStreams(url);
            expect(streams.length).toBe(1100);

            for (let buyer = 1; buyer <= 50; buyer++)
                expect(await hold(url, { localAddress: `127.0.2.${buyer}` })).toBe(201);
            await Promise.all(streams.map((stream) => readUntil(stream, `"available":950`)));

            const forged = { localAddress: "127.0.2.99", headers: { "X-Forwarded-For": "192.0.2.1" } };
            const check = JSON.parse(await text(await send(`${url}/v1/client-address`, forged)));
            expect(check).toMatchObject({ address: "127.0.2.99", source: "header" });
        });

    for (const [name, headers] of Object.entries({
        "a raw quotation mark": { ":path": `/v1/products?search="` },
        // Envoy refuses this only from a client that speaks HTTP/1.1.
        "a URL that is not UTF-8": { ":path": "/caf\xe9" },
    }))
        test(`1,100 requests with ${name} end no other visitor's stream`, async () => {
            const url = await startEnvoy(servers, values, "http2_protocol_options");
            const stream = await send(`${url}/v1/products/shoe/stock/stream`, { localAddress: "127.0.1.1" });

            const script = http2.connect(url);
            for (let count = 0; count < 1100; count++) {
                const [response] = await once(script.request(headers).resume(), "response");
                expect([502, 503]).toContain(response[":status"]);
            }
            script.close();

            expect(await hold(url, { localAddress: "127.0.2.1" })).toBe(201);
            await readUntil(stream.on("error", String), `"available":999`);
        });

    test("without the policy, streams leave no room for a hold", async () => {
        const withoutPolicy = values.replace(/(envoyTrafficPolicy:\s+enabled:) true/, "$1 false");
        const url = await startEnvoy(servers, withoutPolicy, "http2_protocol_options");

        expect((await openStreams(url)).length).toBe(1024);
        expect(await hold(url, { localAddress: "127.0.2.1" })).toBe(503);
    });
});

test.describe("Google's load balancer", () => {
    // The test stands for one of Google's front ends. An address regains no request while it runs.
    const limits = `${recipe("docs/operate/edge.md", "35.191.0.0/16")}per_ip = "1/h burst 20"`.replace(
        "35.191.0.0/16",
        "127.0.0.1",
    );

    /** Returns how many of 100 holds succeed. `chain` is the header before the load balancer appends its address. */
    async function countHolds(chain: (buyer: number) => string): Promise<number> {
        let count = 0;
        for (let buyer = 0; buyer < 100; buyer++) {
            const headers = { "X-Forwarded-For": `${chain(buyer)},${GOOGLE_ADDRESS}` };
            if ((await hold(servers.cluster.url, { headers })) === 201) count++;
        }
        return count;
    }

    test("with the recipe, each buyer has their own limit, and cannot choose another", async () => {
        await startSale(limits);

        expect(await countHolds((buyer) => `198.51.100.${buyer}`)).toBe(100);
        expect(await countHolds((buyer) => `192.0.2.${buyer},${GOOGLE_ADDRESS},198.51.100.200`)).toBe(20);
        expect(Number(limits.match(/idle_timeout = "(\d+)s"/)![1])).toBeGreaterThan(600);
    });

    test("without its own address in the list, the status warns", async () => {
        await startSale(limits.replace(GOOGLE_ADDRESS, "203.0.113.11"));

        expect(await countHolds((buyer) => `198.51.100.${buyer}`)).toBe(20);
        await expect
            .poll(() => servers.flashsale("cluster", "status"))
            .toMatch(
                /warning: on node 1, .* one address: .*"198\.51\.100\.\d+,203\.0\.113\.10" counts as 203\.0\.113\.10/,
            );
    });
});
