// A shop as docs/sell/start.md sets it up, with Caddy, Mailpit and the payment simulator. `.ci/web` puts the first
// two on the path.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect } from "@playwright/test";
import { BINARY, freeAddresses } from "./cluster";

const GUIDE = readFileSync(new URL("../../docs/sell/start.md", import.meta.url), "utf8");
const CONSOLE_GUIDE = readFileSync(new URL("../../docs/sell/console.md", import.meta.url), "utf8");

export type Mail = { Subject: string; Text: string; HTML: string; MessageID: string; link: string };

const status = (url: string) => fetch(url).then((response) => response.status, String);
const portOf = (address: string) => address.split(":")[1]!;

export class GuidedShop {
    /** The public address. */
    url = "";
    /** The secret link to the console over HTTPS. */
    staffLink = "";
    readonly directory = mkdtempSync(join(tmpdir(), "flashsale-guide-"));
    private addresses: Record<string, string> = {};
    private children = new Map<string, ChildProcess>();

    /** Runs steps 1 to 3. With several nodes, it adds the others to the files that `init` wrote. */
    async open(nodeCount: number, edit = (config: string) => config) {
        const nodes = Array.from({ length: nodeCount }, (_, index) => index + 1);
        const listeners = nodes.flatMap((node) => ["http", "admin", "peer"].map((kind) => kind + node));
        const names = ["caddy", "staff", "smtp", "mailpit", "stripe", ...listeners];
        const free = await freeAddresses(names.length);
        const at = (this.addresses = Object.fromEntries(names.map((name, index) => [name, free[index]!])));
        this.url = `https://${at.caddy}`;

        // The tool that makes a cluster's certificates also makes one for the mail server.
        writeFileSync(this.path("smtp.toml"), SMTP_CERTIFICATE_CONFIG);
        await this.run("flashsale certs --config smtp.toml --out smtp --name 127.0.0.1");
        writeFileSync(this.path("smtp.passwords"), "shop@example.org:p/a$s\n");
        this.spawn("stripe", `flashsale simulator --port ${portOf(at.stripe!)} --data stripe`);
        await this.startMailpit();

        await this.run(`flashsale init --domain ${at.caddy} --name "Lee & Co." --timezone Europe/Berlin \
            --seller "Lee & Co. GmbH, Torstraße 1, 10119 Berlin" --terms-url https://example.org/terms \
            --privacy-url https://example.org/privacy --withdrawal-url https://example.org/withdrawal \
            --smtp-url 'smtp://shop@example.org:p/a$s@${at.smtp}?tls=required' --from shop@example.org \
            --stripe-secret-key sk_test_flashsale_0001 --stripe-publishable-key pk_test_flashsale_0001 \
            --stripe-webhook-secret whsec_0123456789abcdef0123456789abcdef --data data --backup backups \
            --http-port ${portOf(at.http1!)} --admin-port ${portOf(at.admin1!)}`);
        const listen = (kind: string, node: number) => `${kind} = { listen = "${at[kind + node]}" }\n`;
        const others = nodes
            .slice(1)
            .map(
                (id) =>
                    `[[node]]\nid = ${id}\n${listen("http", id)}${listen("admin", id)}${listen("peer", id)}`,
            );
        this.edit("cluster.toml", (text) =>
            edit(text)
                .replace("[payment]", `$&\nbase_url = "http://${at.stripe}"`)
                .replace("[mail]", '$&\nca = "smtp/ca.crt"')
                .replace("[storage]", "$&\nsegment_bytes = 1048576")
                .concat(nodeCount > 1 ? listen("peer", 1) : "", ...others),
        );
        if (nodeCount > 1) {
            const all = (kind: string) => nodes.map((node) => at[kind + node]);
            this.edit("Caddyfile", (text) =>
                text.replace(`${at.http1} {`, `${all("http").join(" ")} {\nlb_try_duration 5s`),
            );
            this.edit("tokens.env", (text) => text.replace(at.admin1!, all("admin").join(",http://")));
        }
        await expect.poll(() => status(`http://${at.stripe}/v1/events`)).toBe(401);
        const report = await this.follow("flashsale config check");

        nodes.forEach((node) => this.startNode(node));
        const staffSite = /```sh\n(SITE=[^`]+)/
            .exec(CONSOLE_GUIDE)![1]!
            .replace("staff.shop.example", at.staff!)
            .replace("127.0.0.1:7080", at.admin1!);
        this.staffLink = (await this.run(staffSite)).trim();
        writeFileSync(this.path("Caddyfile.test"), `${CADDY_OPTIONS}\nimport Caddyfile\n`);
        this.spawn("caddy", "caddy run --adapter caddyfile --config Caddyfile.test");
        for (const node of nodes) await expect.poll(() => status(`${this.adminUrl(node)}/readyz`)).toBe(200);
        const ca = "caddy/pki/authorities/local/root.crt";
        const front = () => this.run(`curl -sfL --noproxy '*' --cacert ${ca} ${this.url}`).catch(String);
        await expect.poll(front).toContain("<title>Lee &amp; Co.</title>");
        return report;
    }

    /** Runs the guide's command that starts with `prefix`. */
    follow(prefix: string) {
        return this.run(GUIDE.split("\n").find((line) => line.startsWith(prefix))!);
    }

    /** Runs steps 4 and 5, except for the images and the queue. */
    async importSheet() {
        writeFileSync(this.path("hoodie.csv"), /```csv\n([^`]+)/.exec(GUIDE)![1]!);
        await this.follow("flashsale product import");
        await this.follow("flashsale group set");
    }

    /** Runs a shell command with the variables of `tokens.env`, and returns its output. */
    async run(command: string) {
        return (await promisify(execFile)("bash", ...this.shell(command))).stdout;
    }

    async json(command: string) {
        return JSON.parse(await this.run(`${command} --json`));
    }

    adminUrl(node = 1) {
        return `http://${this.addresses[`admin${node}`]}`;
    }

    /** Calls node 1's `http` listener, and repeats the request after a 503 or 504. */
    async call(method: string, path: string, body?: object, token?: string) {
        const headers = {
            "Content-Type": "application/json",
            "Idempotency-Key": String(Math.random()),
            ...(token && { Authorization: `Bearer ${token}` }),
        };
        const request = { method, headers, body: JSON.stringify(body) };
        let response!: Response;
        const send = async () =>
            (response = await fetch(`http://${this.addresses.http1}${path}`, request)).status;
        await expect.poll(send).toBeLessThan(503);
        return { ...(await response.json()), http: response.status };
    }

    startNode(node: number) {
        this.spawn(`node${node}`, `flashsale serve --config cluster.toml --node ${node}`);
    }

    async startMailpit() {
        const { smtp, mailpit } = this.addresses;
        this.spawn(
            "mailpit",
            `mailpit --quiet --enable-chaos --disable-version-check --smtp-disable-rdns --database mailpit.db --smtp ${smtp} \
             --listen ${mailpit} --smtp-auth-file smtp.passwords --smtp-require-starttls --smtp-strict-rfc-headers \
             --smtp-tls-cert smtp/node-1.crt --smtp-tls-key smtp/node-1.key --smtp-allowed-recipients '@example.org$'`,
        );
        await expect.poll(() => status(`http://${mailpit}/readyz`)).toBe(200);
    }

    /** Makes Mailpit refuse every recipient with this code, or with 0 none. */
    async refuseRecipients(code: number) {
        const body = JSON.stringify({ Recipient: { ErrorCode: code || 451, Probability: code ? 100 : 0 } });
        expect(
            (await fetch(`http://${this.addresses.mailpit}/api/v1/chaos`, { method: "PUT", body })).ok,
        ).toBe(true);
    }

    /** Returns the mails to an address whose subject has the text, newest first. */
    async mails(to: string, subject = ""): Promise<Mail[]> {
        const get = async (path: string) =>
            (await fetch(`http://${this.addresses.mailpit}/api/v1/${path}`)).json();
        const { messages }: { messages: (Mail & { ID: string })[] } = await get(
            `search?query=to:${encodeURIComponent(to)}`,
        );
        const matches = messages.filter(({ Subject }) => Subject.includes(subject));
        const mails: Mail[] = await Promise.all(matches.map(({ ID }) => get(`message/${ID}`)));
        return mails.map((mail) => ({ ...mail, link: /https:\/\/127\S+/.exec(mail.Text)![0] }));
    }

    async mail(to: string, subject: string) {
        await expect
            .poll(() => this.mails(to, subject), { intervals: [200], timeout: 60_000 })
            .not.toEqual([]);
        return (await this.mails(to, subject))[0]!;
    }

    /** Waits until every event so far has been mailed or skipped. */
    async drain() {
        const lags = async () =>
            (await this.json("flashsale sink status")).sinks.map(
                (sink: { lag_events: number }) => sink.lag_events,
            );
        await expect.poll(lags, { timeout: 60_000 }).toEqual([0, 0, 0]);
    }

    async kill(name: string) {
        const child = this.children.get(name)!;
        if (child.exitCode === null && child.signalCode === null)
            await (child.kill("SIGKILL"), once(child, "exit"));
    }

    async close() {
        await Promise.all([...this.children.keys()].map((name) => this.kill(name)));
        rmSync(this.directory, { recursive: true, force: true });
    }

    path(name: string) {
        return join(this.directory, name);
    }

    edit(name: string, change: (text: string) => string) {
        writeFileSync(this.path(name), change(readFileSync(this.path(name), "utf8")));
    }

    private shell(command: string): [string[], { cwd: string; env: NodeJS.ProcessEnv }] {
        const home = { XDG_DATA_HOME: this.directory, XDG_CONFIG_HOME: this.directory };
        const script = `set -a; [ ! -f tokens.env ] || . ./tokens.env; ${command.replace(/^(exec )?flashsale /, '$1"$BINARY" ')}`;
        return [
            ["-ec", script],
            { cwd: this.directory, env: { ...process.env, ...home, BINARY, RUST_LOG: "error" } },
        ];
    }

    private spawn(name: string, command: string) {
        const [args, options] = this.shell(`exec ${command}`);
        this.children.set(
            name,
            spawn("bash", args, {
                ...options,
                stdio: ["ignore", "ignore", name === "caddy" ? "ignore" : "inherit"],
            }),
        );
    }
}

/** Keeps Caddy on loopback, and out of the machine's trust store. */
const CADDY_OPTIONS = `{
admin off
skip_install_trust
default_bind 127.0.0.1
auto_https disable_redirects
}`;

const SMTP_CERTIFICATE_CONFIG = `
[cluster]
name = "smtp"
[storage]
data = "smtp"
[[node]]
id = 1
http = { listen = "127.0.0.1:1" }
peer = { listen = "127.0.0.1:2" }
`;
