// A stand-in for an OpenID Connect provider, on HTTPS with a private CA. `keycloak/` tests a real one.

import { execFileSync } from "node:child_process";
import { createHash, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { BINARY } from "./cluster";

export const CLIENT_ID = "sale-page";

/** Returns a new directory with `ca.crt`, and with `node-1.crt` and `node-1.key` for 127.0.0.1. */
export function createCertificates() {
    const cwd = mkdtempSync(join(tmpdir(), "flashsale-provider-"));
    const node = 'id = 1\nhttp = { listen = "127.0.0.1:1" }\npeer = { listen = "127.0.0.1:2" }';
    writeFileSync(join(cwd, "id.toml"), `[cluster]\nname = "id"\n[storage]\ndata = "id"\n[[node]]\n${node}`);
    execFileSync(BINARY, ["certs", "--config", "id.toml", "--out", "."], { cwd, stdio: "ignore" });
    return cwd;
}

export class IdentityProvider {
    /** The claims for the next sign-in. */
    account = { sub: "u-1", email: "ann@example.org", email_verified: true };
    lifetimeSeconds = 300;
    allowsOfflineTokens = true;
    isDown = false;
    /** The parameters of each request for a sign-in. */
    readonly signIns: Record<string, string>[] = [];
    /** Each works once. */
    readonly refreshTokens = new Map<string, object>();
    renewalCount = 0;
    private readonly codes = new Map<string, Record<string, string>>();
    private readonly keys = generateKeyPairSync("ed25519");
    private readonly directory = createCertificates();
    private readonly server: Server = createServer(
        {
            cert: readFileSync(join(this.directory, "node-1.crt")),
            key: readFileSync(join(this.directory, "node-1.key")),
        },
        (request, response) => void this.respond(request, response),
    );

    async start() {
        await once(this.server.listen(0, "127.0.0.1"), "listening");
    }

    stop() {
        this.server.close();
        this.server.closeAllConnections();
        rmSync(this.directory, { recursive: true });
    }

    get issuer() {
        return `https://127.0.0.1:${(this.server.address() as AddressInfo).port}/shop/`;
    }

    get ca() {
        return join(this.directory, "ca.crt");
    }

    private async respond(request: IncomingMessage, response: ServerResponse) {
        if (this.isDown) return void response.destroy();
        const url = new URL(request.url!, this.issuer);
        const parameters = Object.fromEntries(new URLSearchParams(url.search || (await text(request))));
        const route = url.pathname.replace("/shop/", "");
        if (route === "authorize")
            return void response.writeHead(302, { Location: this.authorize(parameters) }).end();

        const body = this.answer(route, parameters);
        const headers = { "Content-Type": "application/json", "Access-Control-Allow-Origin": "*" };
        response.writeHead("error" in body ? 400 : 200, headers).end(JSON.stringify(body));
    }

    private authorize(parameters: Record<string, string>) {
        this.signIns.push(parameters);
        const back = new URL(parameters.redirect_uri!);
        const code = randomUUID();
        this.codes.set(code, parameters);

        const isAllowed = this.allowsOfflineTokens || !parameters.scope!.includes("offline_access");
        const result: Record<string, string> = isAllowed ? { code } : { error: "invalid_scope" };
        back.search = String(new URLSearchParams({ ...result, state: parameters.state! }));
        return back.href;
    }

    private answer(
        route: string,
        { code, code_verifier, refresh_token, token }: Record<string, string>,
    ): object {
        const { issuer } = this;
        if (route === "keys")
            return { keys: [{ ...this.keys.publicKey.export({ format: "jwk" }), alg: "Ed25519" }] };
        if (route === "revoke") return { revoked: this.refreshTokens.delete(token!) };
        if (route !== "token") {
            return {
                issuer,
                authorization_endpoint: `${issuer}authorize`,
                token_endpoint: `${issuer}token`,
                revocation_endpoint: `${issuer}revoke`,
                jwks_uri: `${issuer}keys`,
                scopes_supported: ["openid", "email", "offline_access"],
                id_token_signing_alg_values_supported: ["Ed25519"],
            };
        }

        const challenge = createHash("sha256")
            .update(code_verifier ?? "")
            .digest("base64url");
        const account = code
            ? this.codes.get(code)?.code_challenge === challenge && this.account
            : this.refreshTokens.get(refresh_token!);
        this.codes.delete(code!);
        if (this.refreshTokens.delete(refresh_token!)) this.renewalCount++;
        return account ? this.issue(account) : { error: "invalid_grant" };
    }

    private issue(account: object) {
        const iat = Math.floor(Date.now() / 1000);
        const claims = { ...account, iss: this.issuer, aud: CLIENT_ID, iat, exp: iat + this.lifetimeSeconds };
        const signed = [{ alg: "Ed25519" }, { ...claims, jti: randomUUID() }]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        const id_token = `${signed}.${sign(null, Buffer.from(signed), this.keys.privateKey).toString("base64url")}`;

        const refresh_token = randomUUID();
        this.refreshTokens.set(refresh_token, account);
        return { token_type: "Bearer", access_token: "opaque", id_token, refresh_token };
    }
}
