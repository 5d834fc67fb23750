// Real flashsale processes for tests. FLASHSALE names the binary; the default is the one that `cargo test` built.

import { type ChildProcess, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect } from "@playwright/test";

export const BINARY =
    process.env.FLASHSALE ?? fileURLToPath(new URL("../../target/debug/flashsale", import.meta.url));

type Node = { id: number; http: string; pid: number };
type UpOutput = { nodes: Node[]; console_url: string; shop_url: string };
export type Role = "viewer" | "support" | "service" | "admin";
type CallOptions = { buyer?: string; base?: string };

export class Cluster {
    /** The HTTP addresses of the nodes, in the order of their ids. */
    urls: string[] = [];
    /** The admin listener if there is one, otherwise the first node. */
    adminUrl = "";
    /** The console and the sample's sale page, as `up` printed them. */
    links: string[] = [];
    readonly directory = mkdtempSync(join(tmpdir(), "flashsale-web-"));
    private pids = new Map<number, number>();
    private children: ChildProcess[] = [];

    /** Starts `flashsale up`, with its payment simulator and beacon. */
    static async up(...args: string[]) {
        const cluster = new Cluster();
        const child = cluster.spawn([
            "up",
            "--json",
            "--http-port",
            "0",
            "--data",
            cluster.directory,
            ...args,
        ]);
        for await (const line of createInterface(child.stdout!)) {
            const { nodes, console_url, shop_url }: UpOutput = JSON.parse(line);
            cluster.links = [console_url, shop_url];
            cluster.urls = nodes.map((node) => node.http);
            cluster.adminUrl = cluster.url;
            cluster.pids = new Map(nodes.map((node) => [node.id, node.pid]));
            return cluster;
        }
        throw new Error(`${BINARY} up exited before it was ready`);
    }

    /** Starts one node with an admin listener. `config` adds sections such as `[auth]`, `[shop]` and `[payment]`. */
    static async single(config: string, clusterSettings = "") {
        const cluster = new Cluster();
        const [http, admin, peer] = await freeAddresses(3);
        const roles = ["viewer", "service", "admin"];
        for (const role of [...roles, "support"])
            writeFileSync(cluster.path(`${role}.token`), randomUUID(), { mode: 0o600 });
        writeFileSync(
            cluster.path("cluster.toml"),
            `${config}
      [cluster]
      name = "test"
      ${clusterSettings}
      [storage]
      data = "."
      [auth.tokens]
      ${roles.map((role) => `${role} = ["file:${role}.token"]`).join("\n")}
      support = [{ name = "Sam Lee", token = "file:support.token" }]
      [[node]]
      id = 1
      http = { listen = "${http}" }
      admin = { listen = "${admin}" }
      peer = { listen = "${peer}" }`,
        );
        cluster.urls = [`http://${http}`];
        cluster.adminUrl = `http://${admin}`;
        await cluster.start(1).catch(async (error) => {
            await cluster.stop();
            throw error;
        });
        return cluster;
    }

    get url() {
        return this.urls[0]!;
    }

    path(name: string) {
        return join(this.directory, name);
    }

    token(role: Role) {
        return readFileSync(this.path(`${role}.token`), "utf8").trim();
    }

    /**
     * Sends a request with the admin token, and returns the body of a successful response. Like any client, it repeats
     * the request with the same key after a 503 or 504, which a leader change can cause.
     */
    async call(method: string, path: string, body?: unknown, { buyer, base }: CallOptions = {}) {
        const request = {
            method,
            headers: {
                Authorization: `Bearer ${this.token("admin")}`,
                "Content-Type": "application/json",
                "Idempotency-Key": randomUUID(),
                ...(buyer && { "Buyer-Id": buyer }),
            },
            body: body === undefined ? undefined : JSON.stringify(body),
        };
        const send = () => fetch((base ?? (buyer ? this.url : this.adminUrl)) + path, request);
        let response = await send();
        for (let retries = 0; retries < 3 && [503, 504].includes(response.status); retries++) {
            await response.body?.cancel();
            await new Promise((resolve) =>
                setTimeout(resolve, 1000 * Number(response.headers.get("Retry-After"))),
            );
            response = await send();
        }
        const text = await response.text();
        if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${text}`);
        return text ? JSON.parse(text) : null;
    }

    /** Creates a product. `fields` overrides the defaults. */
    product(id: string, fields: object = {}) {
        const defaults = { name: "Trail runner", price: { amount: 12900, currency: "eur" }, stock: 10 };
        return this.call("PUT", `/v1/products/${id}`, { ...defaults, ...fields });
    }

    /** `up` exits, with its simulator, once each of its nodes has been killed. */
    kill(node: number) {
        process.kill(this.pids.get(node)!, "SIGKILL");
    }

    /** Stops or continues a node's process. To the other nodes, that looks like a broken network. */
    signal(node: number, signal: "SIGSTOP" | "SIGCONT") {
        process.kill(this.pids.get(node)!, signal);
    }

    /** Starts a node that is not running. `settings` are environment variables. */
    launch(node: number, settings: Record<string, string> = {}) {
        const config = this.path("cluster.toml");
        const child = this.spawn(
            ["serve", "--config", config, "--node", String(node), "--leashed"],
            settings,
        );
        this.pids.set(node, child.pid!);
    }

    /** Starts a node that is not running, and waits until it is ready. */
    async start(node: number) {
        this.launch(node);
        const status = () =>
            fetch(`${this.urls[node - 1]}/readyz`).then((response) => response.status, String);
        await expect.poll(status, { intervals: [100] }).toBe(200);
    }

    async stop() {
        const running = this.children.filter((child) => child.exitCode === null && child.signalCode === null);
        await Promise.all(running.map((child) => (child.kill("SIGINT"), once(child, "exit"))));
        rmSync(this.directory, { recursive: true, force: true });
    }

    private spawn(args: string[], settings: Record<string, string> = {}) {
        const env = { ...process.env, RUST_LOG: "error", ...settings };
        const child = spawn(BINARY, args, { env, stdio: ["pipe", "pipe", "inherit"] });
        this.children.push(child);
        return child;
    }
}

export async function freeAddresses(count: number) {
    const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
    await Promise.all(servers.map((server) => once(server, "listening")));
    const addresses = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
    await Promise.all(servers.map((server) => once(server.close(), "close")));
    return addresses;
}
