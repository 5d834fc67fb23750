// Writes src/schema.generated.ts from the OpenAPI document of the binary in $FLASHSALE.
// With --check, compares the file instead and exits with 1 if it is out of date.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import openapiTS, { astToString } from "openapi-typescript";
import { format, resolveConfig } from "prettier";

/**
 * @typedef {{ operationId: string, parameters?: { in?: string }[] }} Operation
 * @typedef {{
 *     $ref?: string, anyOf?: Schema[], enum?: string[], discriminator?: object,
 *     "x-later-release"?: true, "x-later-fields"?: true, "x-copy-of"?: string,
 * }} Schema
 * @typedef {{ paths: Record<string, Record<string, Operation>>, components: { schemas: Record<string, Schema> } }} Document
 */

const OUTPUT = fileURLToPath(new URL("src/schema.generated.ts", import.meta.url));
const HEADER = "// @generated from /openapi.json by web/client/generate.mjs. Do not edit.\n\n";
const BINARY =
    process.env.FLASHSALE ?? fileURLToPath(new URL("../../target/debug/flashsale", import.meta.url));

/** Starts a local cluster, downloads its document and stops the cluster. */
async function fetchDocument() {
    const data = await mkdtemp(join(tmpdir(), "flashsale-openapi-"));
    const up = spawn(BINARY, ["up", "--nodes", "1", "--http-port", "0", "--data", data, "--json"], {
        stdio: ["ignore", "pipe", "inherit"],
        timeout: 120_000,
    });
    const closed = new Promise((resolve) => up.once("close", resolve));
    try {
        await once(up, "spawn").catch((/** @type {unknown} */ cause) => {
            throw new Error(`cannot run ${BINARY}; set FLASHSALE to the path of the flashsale binary`, {
                cause,
            });
        });
        for await (const line of createInterface(up.stdout)) {
            /** @type {unknown} */
            const report = JSON.parse(line);
            const { nodes } = /** @type {{ nodes: [{ http: string }] }} */ (report);
            const response = await fetch(`${nodes[0].http}/openapi.json`);
            if (!response.ok) throw new Error(`/openapi.json returned ${String(response.status)}`);
            /** @type {unknown} */
            const document = await response.json();
            return /** @type {Document} */ (document);
        }
        throw new Error("`flashsale up` exited before the cluster was ready; see its output above");
    } finally {
        up.kill();
        up.stdout.resume();
        await closed;
        await rm(data, { recursive: true, force: true });
    }
}

/**
 * Keeps the schemas and the query parameters. The client uses nothing else, and the responses of each route
 * would make the file several times larger.
 * @param {Document} document
 */
function reduce(document) {
    /** @type {Document["paths"]} */
    const paths = {};
    for (const [path, operations] of Object.entries(document.paths)) {
        for (const [method, { operationId, parameters = [] }] of Object.entries(operations)) {
            const query = parameters.filter((parameter) => parameter.in === "query");
            if (query.length > 0)
                paths[path] = { ...paths[path], [method]: { operationId, parameters: query } };
        }
    }
    return { ...document, paths, components: { schemas: document.components.schemas } };
}

/**
 * Takes out what the document allows for later releases: unknown fields, values and variants, and the copies of
 * request schemas that exist for them. Types are not checked at run time, so the client survives those anyway, and
 * with them no `switch` on a status or an event's type would narrow.
 * @param {Document} document
 */
function closeSchemas(document) {
    const { schemas } = document.components;
    /** @param {Schema} schema */
    const resolve = (schema) => schemas[schema.$ref?.split("/").pop() ?? ""] ?? schema;

    /** @param {Schema} schema */
    const close = (schema) => {
        const { anyOf = [], ...closed } = schema;
        const current = anyOf.filter((alternative) => !resolve(alternative)["x-later-release"]);
        if (current.length < anyOf.length)
            return schema.discriminator
                ? { ...closed, oneOf: current }
                : { ...closed, enum: current[0]?.enum };

        if (schema["x-later-fields"]) return { ...schema, additionalProperties: undefined };

        return schema.$ref ? { ...schema, $ref: resolve(schema)["x-copy-of"] ?? schema.$ref } : schema;
    };

    return JSON.stringify(document, (_, /** @type {unknown} */ value) => {
        if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
        return "x-later-release" in value || "x-copy-of" in value ? undefined : close(value);
    });
}

const { values } = parseArgs({ options: { check: { type: "boolean" } } });
const types = await openapiTS(closeSchemas(reduce(await fetchDocument())), {
    defaultNonNullable: false,
    emptyObjectsUnknown: true,
});
const source = await format(HEADER + astToString(types), {
    ...(await resolveConfig(OUTPUT, { editorconfig: true })),
    filepath: OUTPUT,
});
if (!values.check) {
    await writeFile(OUTPUT, source);
} else if (source !== (await readFile(OUTPUT, "utf8"))) {
    console.error(`${OUTPUT} does not match /openapi.json; run \`node web/client/generate.mjs\``);
    process.exitCode = 1;
}
