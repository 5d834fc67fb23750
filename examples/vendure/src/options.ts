import type { ClientOptions } from "@flashsale/client";
import type { RequestContext } from "@vendure/core";

export const OPTIONS = Symbol("FlashsaleOptions");

export interface FlashsaleOptions {
    /** The nodes' URLs and a `service` token. */
    client: ClientOptions;
    /** One of the cluster's `auth.jwt.secrets`. The `flashsaleToken` query needs it. */
    jwtSecret?: string;
    /** Returns the signed-in customer's buyer id. Default: `vendure:` and the user's id. */
    buyerId?: (ctx: RequestContext) => string | Promise<string>;
}
