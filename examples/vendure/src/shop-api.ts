import { createHmac } from "node:crypto";
import { Inject } from "@nestjs/common";
import { Args, Mutation, Query, Resolver } from "@nestjs/graphql";
import { Allow, Ctx, InternalServerError, type Order, Permission, RequestContext } from "@vendure/core";
import { gql } from "graphql-tag";
import { Holds } from "./holds";
import { type FlashsaleOptions, OPTIONS } from "./options";

/** A token must outlast the wait for the sale and the queue. */
const TOKEN_SECONDS = 24 * 60 * 60;

export const schema = gql`
    extend type Query {
        "A JWT with which the signed-in customer waits and reserves at flashsale."
        flashsaleToken: String!
    }

    extend type Mutation {
        "Adds the items of the signed-in customer's reservation to the active order. It is safe to repeat."
        addFlashsaleReservationToOrder(reservationId: String!): Order!
    }
`;

@Resolver()
export class ShopResolver {
    constructor(
        @Inject(OPTIONS) private readonly options: FlashsaleOptions,
        private readonly holds: Holds,
    ) {}

    @Query()
    @Allow(Permission.Authenticated)
    async flashsaleToken(@Ctx() ctx: RequestContext): Promise<string> {
        const { jwtSecret } = this.options;
        if (!jwtSecret) throw new InternalServerError("flashsaleToken needs the plugin's jwtSecret option");
        const exp = Math.floor(Date.now() / 1000) + TOKEN_SECONDS;
        const claims = { sub: await this.holds.buyerId(ctx), aud: "flashsale", exp };
        const content = [{ alg: "HS256", typ: "JWT" }, claims]
            .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
            .join(".");
        return `${content}.${createHmac("sha256", jwtSecret).update(content).digest("base64url")}`;
    }

    @Mutation()
    @Allow(Permission.Authenticated)
    addFlashsaleReservationToOrder(
        @Ctx() ctx: RequestContext,
        @Args("reservationId") id: string,
    ): Promise<Order> {
        return this.holds.addToOrder(ctx, id);
    }
}
