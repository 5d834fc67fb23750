// The proxy configurations that users have installed. They come from the history, so that no release has to be built.

import { execFileSync } from "node:child_process";
import { Environment } from "minijinja-js";
import type { Gate } from "./proxies";

export type Release = { version: string; commit: string };

export const RELEASES: Release[] = [{ version: "0.7.0", commit: "12d7e4cb" }];

const TEMPLATES: Record<string, string> = {
    nginx: "nginx.conf.jinja",
    caddy: "Caddyfile.jinja",
    traefik: "traefik.yml.jinja",
};

/** In a shallow clone, this needs `git fetch --unshallow`. */
export function releasedFile({ commit }: Release, path: string): string {
    return execFileSync("git", ["show", `${commit}:${path}`], { encoding: "utf8" });
}

/** Returns what the release's `flashsale gate config` prints. */
export function releasedConfig(release: Release, proxy: string, gate: Gate): string {
    const template = releasedFile(release, `src/cli/admin_client/gate/${TEMPLATES[proxy]}`);
    const config = new Environment().renderStr(template, {
        gate: gate.name,
        names: [gate.name],
        is_shared: false,
        title: `gate ${gate.name}`,
        check_path: `/v1/gates/${gate.name}/check`,
        fail_open: gate.failsOpen,
        origins: gate.origins.map(address),
        site: address(gate.site),
        nodes: gate.nodes.map(address),
        ca: gate.ca,
    });
    return `${config}\n`;
}

function address(url: string) {
    const { protocol, hostname, port } = new URL(url);
    return { url, scheme: protocol.slice(0, -1), host: hostname, port: Number(port) };
}
