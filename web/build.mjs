// Bundles the pages into dist/, which the binary embeds. With --check, fails if dist/ is out of date.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync, gzipSync } from "node:zlib";
import { build } from "esbuild";

const root = fileURLToPath(new URL(".", import.meta.url));

/** @type {Record<string, string>} */
const ENTRIES = {
    console: "src/console/main.tsx",
    shop: "src/shop/main.tsx",
    oauth: "src/shop/oauth.ts",
    gate: "src/gate/main.tsx",
    docs: "src/docs/main.ts",
    page: "src/page.css",
};

/**
 * Builds the named entry points. Returns the files by name, and the packages that they contain.
 * @param {string[]} names
 * @returns {Promise<{ files: Map<string, Uint8Array>, packages: string[] }>}
 */
export async function bundle(names) {
    const { outputFiles, metafile } = await build({
        absWorkingDir: root,
        entryPoints: Object.fromEntries(Object.entries(ENTRIES).filter(([name]) => names.includes(name))),
        outdir: "dist",
        bundle: true,
        minify: true,
        format: "esm",
        target: ["chrome111", "firefox115", "safari16.4"],
        loader: { ".svg": "dataurl" },
        // Removes the client's server-only code.
        define: { "globalThis.process": "undefined" },
        metafile: true,
        write: false,
    });
    const packages = Object.keys(metafile.inputs).flatMap(
        (path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
    );
    return {
        files: new Map(outputFiles.map((file) => [basename(file.path), file.contents])),
        packages: [...new Set(packages)].sort(),
    };
}

/**
 * Returns the license and notice files of a bundled package, which must be distributed with it.
 * @param {string} directory
 * @returns {string}
 */
function notices(directory) {
    // A package that is itself a bundle keeps the licenses of its dependencies beside its scripts.
    const files = readdirSync(join(root, directory), { recursive: true, encoding: "utf8" });
    const names = files.filter((name) => /licen[sc]e|notice/i.test(name));
    if (names.length === 0) throw new Error(`${directory} has no license file`);
    const texts = names.sort().map((name) => readFileSync(join(root, directory, name), "utf8"));
    return `=== ${directory.replace(/.*node_modules\//, "")}\n\n${texts.join("\n")}\n`;
}

/**
 * Compares contents, because versions of zlib compress differently.
 * @param {string} path
 * @param {Uint8Array} content
 * @returns {boolean}
 */
function isCurrent(path, content) {
    try {
        return gunzipSync(readFileSync(path)).equals(content);
    } catch {
        return false;
    }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
    const { files, packages } = await bundle(Object.keys(ENTRIES));
    files.set("icon.svg", readFileSync(join(root, "src/icon.svg")));
    files.set("licenses.txt", Buffer.from(packages.map(notices).join("\n")));
    for (const [name, content] of files) {
        const path = join(root, "dist", `${name}.gz`);
        if (isCurrent(path, content)) continue;
        if (process.argv.includes("--check")) {
            console.error(
                `dist/${name}.gz is out of date; run \`npm run build\` in web/ and commit the result`,
            );
            process.exitCode = 1;
        } else {
            writeFileSync(path, gzipSync(content, { level: 9 }));
        }
    }
}
