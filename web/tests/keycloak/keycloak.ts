// A real Keycloak on loopback, with a certificate from a private CA. KEYCLOAK names its archive.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { type APIRequestContext, expect } from "@playwright/test";
import { freeAddresses } from "../cluster";
import { createCertificates } from "../identity-provider";

export class Keycloak {
    url = "";
    private readonly directory = createCertificates();
    readonly ca = join(this.directory, "ca.crt");
    private readonly password = randomUUID();
    private child?: ChildProcess;

    constructor(private readonly request: APIRequestContext) {}

    async start() {
        const cwd = this.directory;
        await promisify(execFile)("tar", ["-xzf", process.env.KEYCLOAK!, "--strip-components=1"], { cwd });
        const [https, http] = await freeAddresses(2);
        this.url = `https://${https}`;

        const options = {
            "http-host": "127.0.0.1",
            "http-port": http!.split(":")[1],
            "https-port": https!.split(":")[1],
            hostname: this.url,
            "https-certificate-file": join(cwd, "node-1.crt"),
            "https-certificate-key-file": join(cwd, "node-1.key"),
            "log-level": "error",
        };
        const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
        const admin = { KC_BOOTSTRAP_ADMIN_USERNAME: "admin", KC_BOOTSTRAP_ADMIN_PASSWORD: this.password };
        this.child = spawn("bin/kc.sh", ["start-dev", ...args], {
            cwd,
            env: { ...process.env, ...admin },
            stdio: ["ignore", "ignore", "inherit"],
            detached: true,
        });
        await expect.poll(() => this.adminToken().catch(() => undefined), { timeout: 240_000 }).toBeDefined();
    }

    async stop() {
        if (this.child?.exitCode === null) {
            process.kill(-this.child.pid!, "SIGKILL");
            await once(this.child, "exit");
        }
        rmSync(this.directory, { recursive: true, maxRetries: 5 });
    }

    /** Calls the admin API below /admin/realms. */
    async admin(method: string, path: string, data?: object) {
        const headers = { Authorization: `Bearer ${await this.adminToken()}` };
        const response = await this.request.fetch(`${this.url}/admin/realms${path}`, {
            method,
            headers,
            data,
        });
        const text = await response.text();
        expect(response.ok(), text).toBe(true);
        return text ? JSON.parse(text) : null;
    }

    private async adminToken() {
        const form = {
            grant_type: "password",
            client_id: "admin-cli",
            username: "admin",
            password: this.password,
        };
        const response = await this.request.post(`${this.url}/realms/master/protocol/openid-connect/token`, {
            form,
        });
        return (await response.json()).access_token;
    }
}
