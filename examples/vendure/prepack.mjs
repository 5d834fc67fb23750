// Prepares dist/ for the compiler. The client is in no registry, so the package carries it. As one of the
// `bundleDependencies`, its `file:` version would make `npm ls` fail in the shop.

import { cpSync, rmSync } from "node:fs";

rmSync("dist", { recursive: true, force: true });
cpSync("../../LICENSE", "LICENSE");
for (const name of ["package.json", "dist"]) {
    cpSync(`../../web/client/${name}`, `dist/node_modules/@flashsale/client/${name}`, { recursive: true });
}
