import { test as base, expect } from "../../tests/fixtures";
import { Flashsale, FlashsaleError } from "../src/index";
import { FaultyProxy } from "./proxy";

export { Cluster, expect } from "../../tests/fixtures";

export const test = base.extend<{ admin: Flashsale; proxy: FaultyProxy }>({
    admin: ({ cluster }, use) => use(new Flashsale({ baseUrl: cluster.urls, token: cluster.token("admin") })),
    proxy: async ({ cluster }, use) => {
        const proxy = await FaultyProxy.start(cluster.url);
        await use(proxy);
        await proxy.stop();
    },
});

/** Returns the error with which `call` rejects. */
export async function failure(call: Promise<unknown>) {
    const error = await call.catch((error: unknown) => error);
    expect(error).toBeInstanceOf(FlashsaleError);
    return error as FlashsaleError;
}
