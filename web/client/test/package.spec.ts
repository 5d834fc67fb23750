import { execFile } from "node:child_process";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Flashsale } from "../src/index";
import { expect, test } from "./fixtures";

const PACKAGE = fileURLToPath(new URL("..", import.meta.url));
/** Backup downloads, the provider's webhook, a gate's proxied routes, and a second form of `POST /v1/buyers/erase`. */
const OMITTED =
    /\/cluster\/(shards\/|cuts)|\/webhooks\/|\/buyers\/\{id\}\/erase|\/gates\/\{name\}\/(?!history|evictions)/;

type Paths = Record<string, Record<string, { parameters?: { name?: string }[] }>>;

// A key is optional on these routes, and the client sends none. It must send one to join a waitlist.
const UNKEYED = /\/(access|queue|admissions|draw\/entries|queue\/buyers\/\{\w+\})$|^delete .*\/waitlist/;

test("the client calls every route of the API, with a key where the route takes one", async ({ cluster }) => {
    const { paths }: { paths: Paths } = await cluster.call("GET", "/openapi.json");
    const describe = (method: string, path: string, keyed: boolean) =>
        `${method} ${path}${keyed ? " keyed" : ""}`;
    const documented = Object.entries(paths)
        .filter(([path]) => path.startsWith("/v1/") && !OMITTED.test(path))
        .flatMap(([path, operations]) =>
            Object.entries(operations).map(([method, { parameters = [] }]) => {
                const takesKey = parameters.some(({ name }) => name === "Idempotency-Key");
                const keyed = takesKey && !UNKEYED.test(`${method} ${path}`);
                return describe(method.toUpperCase(), path.replace(/\{\w+\}/g, "a%2Fb"), keyed);
            }),
        );

    const called = new Set<string>();
    const client = new Flashsale({
        baseUrl: cluster.url,
        fetch: async (url, init) => {
            const request = new Request(url, init);
            called.add(
                describe(
                    request.method,
                    new URL(request.url).pathname,
                    request.headers.has("Idempotency-Key"),
                ),
            );
            return new Response(null, { status: 400 });
        },
    });
    type Method = (...ids: string[]) => Promise<unknown> | AsyncGenerator;
    for (const method of Object.values(client).flatMap((resource) => Object.values<Method>(resource))) {
        const result = method("a/b", "a/b");
        await expect("next" in result ? result.next() : result).rejects.toMatchObject({ status: 400 });
    }
    expect([...called].sort()).toEqual(documented.sort());
});

test("the packed tarball installs in an empty project, type-checks and buys", async ({ cluster }) => {
    const project = cluster.path("project");
    await mkdir(project);
    const run = (cwd: string, command: string, ...args: string[]) =>
        promisify(execFile)(command, args, { cwd }).catch((error) => {
            throw new Error(`${error.message}${error.stdout}`);
        });
    // `npm test` passes on the `ignore-scripts` of web/.npmrc, which would skip this package's build.
    await run(PACKAGE, "npm", "pack", "--ignore-scripts=false", "--pack-destination", project);
    const [tarball] = await readdir(project);
    await writeFile(join(project, "package.json"), `{"type": "module"}`);
    await run(project, "npm", "install", "--offline", `./${tarball}`);
    const installed = await readdir(join(project, "node_modules/@flashsale/client"));
    expect(installed.sort()).toEqual(["LICENSE", "README.md", "dist", "package.json"]);

    await cluster.product("packed");
    await writeFile(
        join(project, "buy.ts"),
        `import { Flashsale, type Reservation } from "@flashsale/client";
        const { reservations } = new Flashsale({ baseUrl: "${cluster.url}" }).forBuyer("alice");
        const { id } = await reservations.purchase("packed", { quantity: 1, payment_method: "pm_card_visa" });
        const result: Reservation = await reservations.waitForPayment(id);
        console.log(result.status);
        // @ts-expect-error: the quantity is a number.
        export const invalid = () => reservations.create("packed", { quantity: "1" });`,
    );
    const tsc = join(PACKAGE, "../node_modules/.bin/tsc");
    await run(project, tsc, "buy.ts", "--strict", "--module", "nodenext", "--skipDefaultLibCheck");
    expect((await run(project, process.execPath, "buy.js")).stdout).toBe("paid\n");
});
