// Real servers on loopback. FLASHSALE names the binary, and VENDURE_SHOP the project that .ci/vendure installs.

import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, fork, spawn } from "node:child_process";
import { createHmac, randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { Flashsale } from "@flashsale/client";
import type { Settings } from "./shop.ts";

const { FLASHSALE, VENDURE_SHOP } = process.env;
assert(FLASHSALE && VENDURE_SHOP, "run this with .ci/vendure");

const JWT_SECRET = randomUUID();
const cleanups: (() => unknown)[] = [];

export async function stopAll() {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

async function stop(child: ChildProcess, signal: NodeJS.Signals) {
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill(signal);
    await once(child, "exit");
}

function temporaryDirectory() {
    const directory = mkdtempSync(join(tmpdir(), "flashsale-vendure-"));
    cleanups.push(() => rmSync(directory, { recursive: true, force: true }));
    return directory;
}

/** Repeats `check` until it does not throw. */
export async function eventually<T>(check: () => T | Promise<T>, seconds = 60): Promise<T> {
    const deadline = Date.now() + seconds * 1000;
    for (;;) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > deadline) throw error;
            await setTimeout(100);
        }
    }
}

/** Runs `work` for each item, `concurrency` at a time. */
export async function forEach<T>(items: T[], concurrency: number, work: (item: T) => Promise<unknown>) {
    const queue = items.values();
    const worker = async () => {
        for (const item of queue) await work(item);
    };
    await Promise.all(Array.from({ length: concurrency }, worker));
}

export async function startPostgres() {
    const directory = temporaryDirectory();
    // PostgreSQL refuses to run as root.
    const id = (flag: string) => Number(execFileSync("id", [flag, "nobody"]));
    const user = process.getuid!() === 0 ? { uid: id("-u"), gid: id("-g") } : undefined;
    if (user) chownSync(directory, user.uid, user.gid);
    const options = { ...user, cwd: directory, stdio: "pipe" } as const;
    execFileSync("initdb", ["-D", "data", "-U", "postgres", "-A", "trust", "--no-sync"], options);
    const args = ["-D", "data", "-k", directory, "-c", "listen_addresses="];
    const child = spawn("postgres", args, { ...options, stdio: "ignore" });
    cleanups.push(() => stop(child, "SIGINT"));
    const sql = (database: string, query: string) =>
        String(
            execFileSync("psql", ["-h", directory, "-U", "postgres", "-XAtc", query, database], options),
        ).trim();
    await eventually(() => sql("postgres", "SELECT 1"));
    return { directory, pid: child.pid!, sql };
}

export async function startCluster() {
    const directory = temporaryDirectory();
    const env = {
        ...process.env,
        RUST_LOG: "error",
        JWT_SECRET,
        FLASHSALE__AUTH__BUYERS: "jwt",
        FLASHSALE__AUTH__JWT__SECRETS: "env:JWT_SECRET",
        FLASHSALE__AUTH__JWT__AUDIENCES: "flashsale",
    };
    const args = ["up", "--json", "--http-port", "0", "--data", directory];
    const child = spawn(FLASHSALE!, args, { env, stdio: ["pipe", "pipe", "inherit"] });
    cleanups.push(() => stop(child, "SIGINT"));
    const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
    assert(line, `${FLASHSALE} up exited before it was ready`);
    const nodes: { id: number; http: string; pid: number }[] = JSON.parse(line).nodes;
    const urls = nodes.map((node) => node.http);
    const token = (role: string) => readFileSync(join(directory, `${role}.token`), "utf8").trim();
    return {
        nodes,
        urls,
        admin: new Flashsale({ baseUrl: urls, token: token("admin") }),
        pluginOptions: (baseUrl = urls) => ({
            client: { baseUrl, token: token("service") },
            jwtSecret: JWT_SECRET,
        }),
    };
}

/** Returns a buyer's token as an identity provider would issue it. */
export function signToken(sub: string) {
    const content = [{ alg: "HS256" }, { sub, aud: "flashsale", exp: Math.floor(Date.now() / 1000) + 3600 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${content}.${createHmac("sha256", JWT_SECRET).update(content).digest("base64url")}`;
}

type Reply = { status: number; body?: string };
type Fault = (path: string, proceed: () => Promise<Reply>) => Promise<Reply>;

/** Serves `handle`, through `fault` while that is set. A fault that throws breaks the connection. */
async function serve(handle: (request: IncomingMessage, body: string) => Promise<Reply>) {
    const control = { url: "", fault: undefined as Fault | undefined };
    const server = createServer(async (request, response) => {
        try {
            const body = await text(request);
            const proceed = () => handle(request, body);
            const reply = await (control.fault?.(request.url!, proceed) ?? proceed());
            response.writeHead(reply.status, { "Content-Type": "application/json" }).end(reply.body);
        } catch {
            response.destroy();
        }
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    cleanups.push(() => server.close().closeAllConnections());
    control.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return control;
}

export function startProxy(target: string) {
    return serve(async ({ url, method, headers }, body) => {
        const response = await fetch(target + url, {
            method,
            headers: headers as Record<string, string>,
            body: body || undefined,
        });
        return { status: response.status, body: await response.text() };
    });
}

/** A payment provider. `ledger` has the movements of each order code. */
export async function startProvider() {
    const ledger = new Map<string, number[]>();
    const control = await serve(async ({ url }) => {
        const [, action, order, amount] = url!.split("/");
        ledger.set(order!, [...(ledger.get(order!) ?? []), Number(amount) * (action === "charge" ? 1 : -1)]);
        return { status: 200 };
    });
    return Object.assign(control, { ledger });
}

export class Vendure {
    private child!: ChildProcess;
    private settings: Settings;

    constructor(settings: Settings) {
        this.settings = settings;
    }

    static async create(
        postgres: Awaited<ReturnType<typeof startPostgres>>,
        settings: Omit<Settings, "socketDirectory" | "port" | "isNew">,
    ) {
        postgres.sql("postgres", `CREATE DATABASE ${settings.database}`);
        return new Vendure({
            ...settings,
            socketDirectory: postgres.directory,
            port: 0,
            isNew: true,
        }).start();
    }

    get url() {
        return `http://127.0.0.1:${this.settings.port}`;
    }

    get pid() {
        return this.child.pid!;
    }

    async start() {
        const child = fork("dist/shop.js", [JSON.stringify(this.settings)], {
            cwd: VENDURE_SHOP,
            env: { ...process.env, NODE_ENV: "production", VENDURE_DISABLE_TELEMETRY: "true" },
            execArgv: [],
            stdio: ["ignore", 2, 2, "ipc"],
        });
        cleanups.push(() => stop(child, "SIGKILL"));
        const port = await new Promise<number>((resolve, reject) => {
            child.once("message", resolve).once("exit", () => reject(new Error("Vendure did not start")));
        });
        this.child = child;
        this.settings = { ...this.settings, port, isNew: false };
        return this;
    }

    startWorker() {
        return new Vendure({ ...this.settings, isWorker: true }).start();
    }

    kill(signal: NodeJS.Signals = "SIGKILL") {
        return stop(this.child, signal);
    }
}
