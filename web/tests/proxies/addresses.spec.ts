// Which address a gate's visitor counts as, behind each proxy.

import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { expect, test } from "@playwright/test";
import { Cluster, freeAddresses } from "../cluster";
import { type Gate, PROXIES } from "./proxies";
import { type Release, RELEASES } from "./releases";
import { Servers } from "./servers";
import { Visitor } from "./visitor";

const CHECK = "/_flashsale/assets/address.json";
const SECRET = "a-secret-of-at-least-32-characters";
/** Cloudflare gives this address to every Worker's request to another zone. */
const WORKERS_ADDRESS = "2a06:98c0:3600::103";

let servers: Servers;
let otherZone: http.Server | undefined;

async function startNode(): Promise<void> {
    const limits = `trusted_proxies = ["127.0.0.1"]\nproxy_secrets = ["${SECRET}"]\nper_ip = "1/h burst 20"`;
    servers = new Servers(await Cluster.single(`[limits]\n${limits}`));
}

async function startGate(fields: Partial<Gate>, release?: Release): Promise<Gate> {
    const origins = [`http://${(await freeAddresses(1))[0]}`];
    const gate = {
        name: "shop",
        origins,
        site: await servers.echo(),
        nodes: servers.cluster.urls,
        ...fields,
    };
    servers.flashsale("gate", "set", "shop", `--origins=${origins}`, "--max-active=1000");

    await PROXIES[test.info().project.name]!(servers, [gate], release);
    await expect.poll(() => new Visitor(gate).status("/").catch(String)).toBe(302);
    return gate;
}

/** Stands for Cloudflare and a tunnel in front of the node. */
async function startOtherZone(): Promise<string> {
    otherZone = http.createServer((request, response) => {
        const { method, url: path } = request;
        const chain = [request.headers["x-forwarded-for"], WORKERS_ADDRESS].filter(Boolean).join();
        const headers = { ...request.headers, "x-forwarded-for": chain, "cf-connecting-ip": WORKERS_ADDRESS };
        const onward = http.request(servers.cluster.url, { method, path, headers }, (answer) =>
            answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
        );
        request.pipe(onward).on("error", () => response.destroy());
    });
    await once(otherZone.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(otherZone.address() as AddressInfo).port}`;
}

function visitorAt(gate: Gate, address: string): Visitor {
    return new Visitor(gate, gate.origins[0], {
        "Upgrade-Insecure-Requests": "1",
        "CF-Connecting-IP": address,
    });
}

test.beforeEach(startNode);

test.afterEach(async () => {
    await test.info().attach("servers", { path: servers.write("servers.log", servers.log) });
    otherZone?.close().closeAllConnections();
    await servers.stop();
});

for (const release of [undefined, ...RELEASES])
    test(`the check shows a visitor's address with the configuration of ${release?.version ?? "today"}`, async () => {
        const visitor = visitorAt(await startGate({}, release), "127.0.0.7");
        visitor.agent = new http.Agent({ localAddress: "127.0.0.7" });

        const headers = { "X-Forwarded-For": "192.0.2.1", "Flashsale-Client": "192.0.2.1 guess" };
        const answer = await visitor.send(CHECK, { headers });
        expect(JSON.parse(answer.body)).toMatchObject({ address: "127.0.0.7", peer: null, header: null });
        expect(answer.headers["cache-control"]).toBe("no-store");
    });

test.describe("with nodes in another zone", () => {
    test.skip(() => test.info().project.name !== "workerd", "only the Worker has zones");

    test("each visitor keeps their address, and the site never sees the secret", async () => {
        const gate = await startGate({ nodes: [await startOtherZone()], proxySecret: SECRET });

        for (let number = 0; number < 100; number++) {
            const echo = await visitorAt(gate, `198.51.100.${number}`).enter("/");
            expect(JSON.stringify(echo)).not.toContain(SECRET);
        }

        servers.flashsale("gate", "evict", "shop", "198.51.100.7", "--block");
        await expect.poll(() => visitorAt(gate, "198.51.100.7").status("/")).toBe(403);
        expect(await visitorAt(gate, "198.51.100.8").status("/")).toBe(302);
    });

    test("another customer's Worker cannot choose an address", async () => {
        const gate = await startGate({ nodes: [await startOtherZone()], proxySecret: `${SECRET}-guessed` });

        const { body } = await visitorAt(gate, "198.51.100.7").send(CHECK);
        expect(JSON.parse(body)).toMatchObject({ address: WORKERS_ADDRESS, source: "wrong_secret" });
    });
});
