// Signs in at the shop's identity provider by OpenID Connect, and keeps the ID token current.

import type { Shop } from "@flashsale/client";
import type { AuthorizationServer, Client, TokenEndpointResponse } from "oauth4webapi";
import { now } from "./clock";
import { claims, PAGE_URL, returnUrl, signOut } from "./identity";
import type * as Library from "./oauth";
import { load, store } from "./storage";
import { jitter, notify } from "./updates";

type Provider = { server: AuthorizationServer; clientId: string };

/** A sign-in for which the buyer has left the page. It is shared, because the provider can end it in another tab. */
type Departure = Provider & { state: string; verifier: string; scope: string; returnTo: string };

export type Session = Provider & {
    refreshToken: string;
    renewAt: number;
    /** Whether the token has replaced one that a node rejected. */
    isReplacement?: boolean;
};

/** One address for all sales, because a provider must know each. */
const REDIRECT_URI = `${location.origin}/shop`;
const BASIC_SCOPE = "openid email";
const DEPARTURES_MAX = 5;
const TIMEOUT_MS = 10_000;
const RETRY_MS = 10_000;
/** A token with less time left is renewed before a request. */
const MARGIN_MS = 2000;

let oauth: typeof Library;
let failedLoadCount = 0;

/** Sets `oauth`. A browser remembers a failed import, so each retry has another address. */
async function loadLibrary(): Promise<void> {
    const url = `/assets/oauth.js#${failedLoadCount}`;
    try {
        oauth = (await import(url)) as typeof Library;
    } catch (error) {
        failedLoadCount += 1;
        throw error;
    }
}

/** The nodes judge a token's times, so a wrong clock on this device must not. */
const clientOf = ({ clientId }: Provider): Client => ({
    client_id: clientId,
    [oauth.clockTolerance]: 1e9,
});

function requestOptions(issuer: string): { signal: AbortSignal; [oauth.allowInsecureRequests]: boolean } {
    // The configuration allows plain HTTP only on loopback.
    return {
        signal: AbortSignal.timeout(TIMEOUT_MS),
        [oauth.allowInsecureRequests]: issuer.startsWith("http:"),
    };
}

export async function leaveToSignIn({ issuer, client_id }: NonNullable<Shop["openid"]>): Promise<void> {
    await loadLibrary();
    const response = await oauth.discoveryRequest(new URL(issuer), requestOptions(issuer));
    // Some issuers end with a slash, which the configuration does not keep.
    const named = ((await response.clone().json()) as AuthorizationServer).issuer;
    const server = await oauth.processDiscoveryResponse(
        new URL(named === `${issuer}/` ? named : issuer),
        response,
    );

    // Without `offline_access`, many providers give no refresh token, or one that does not outlast a sleeping tab.
    const wanted = ["profile", "offline_access"].filter((scope) => server.scopes_supported?.includes(scope));
    await leave({ server, clientId: client_id }, [BASIC_SCOPE, ...wanted].join(" "), returnUrl());
}

async function leave({ server, clientId }: Provider, scope: string, returnTo: string): Promise<void> {
    const [state, verifier] = [oauth.generateRandomState(), oauth.generateRandomCodeVerifier()];
    const departure: Departure = { server, clientId, state, verifier, scope, returnTo };
    store("departures", [departure, ...(load<Departure[]>("departures") ?? [])].slice(0, DEPARTURES_MAX));

    const url = new URL(server.authorization_endpoint ?? "");
    if (url.protocol !== new URL(server.issuer).protocol)
        throw new Error("the provider's address is not safe");
    const parameters = {
        client_id: clientId,
        redirect_uri: REDIRECT_URI,
        response_type: "code",
        scope,
        state,
        code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
        code_challenge_method: "S256",
        // The provider's session would otherwise sign the same person in again.
        ...(load("signed-out") ? { prompt: "login" } : {}),
    };
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
    location.assign(url);
}

export function isReturningFromProvider(): boolean {
    const query = new URLSearchParams(location.search);
    return PAGE_URL === REDIRECT_URI && query.has("state") && (query.has("code") || query.has("error"));
}

/** Exchanges the code in the address for tokens, and opens the page from which the buyer left. */
export async function returnFromProvider(): Promise<void> {
    const query = new URLSearchParams(location.search);
    const departures = load<Departure[]>("departures") ?? [];
    const departure = departures.find(({ state }) => state === query.get("state"));
    if (!departure) return location.replace(load("token") ? REDIRECT_URI : `${REDIRECT_URI}#sign_in_failed`);
    store(
        "departures",
        departures.filter((other) => other !== departure),
    );

    const { server, state, verifier, scope, returnTo } = departure;
    try {
        await loadLibrary();
        const client = clientOf(departure);
        const response = await oauth.authorizationCodeGrantRequest(
            server,
            client,
            oauth.None(),
            oauth.validateAuthResponse(server, client, query, state),
            REDIRECT_URI,
            verifier,
            requestOptions(server.issuer),
        );
        const options = { requireIdToken: true };
        keep(departure, await oauth.processAuthorizationCodeResponse(server, client, response, options));
        store("signed-out", null);
        location.replace(returnTo);
    } catch (error) {
        console.error(error);
        // Keycloak answers `not_allowed` for an account without the role for offline tokens.
        const lacksScope = ["invalid_scope", "not_allowed"].includes(refusalOf(error) ?? "");
        if (lacksScope && scope !== BASIC_SCOPE) await leave(departure, BASIC_SCOPE, returnTo);
        else location.replace(`${returnTo}#sign_in_failed`);
    }
}

/** Returns the provider's error code, or undefined if it has not answered. */
function refusalOf(error: unknown): string | undefined {
    // The error can also be that the library did not load.
    const code = (error as { error?: unknown } | null)?.error;
    return typeof code === "string" ? code : undefined;
}

function keep(from: Provider & Partial<Session>, tokens: TokenEndpointResponse, isReplacement = false): void {
    const { server, clientId } = from;
    const { id_token: token, refresh_token: refreshToken = from.refreshToken } = tokens;
    const { iat, exp } = claims(token ?? "");
    // The spread keeps a crowd that signed in together from renewing together.
    const renewAt = Number(iat) * 1000 + jitter((Number(exp) - Number(iat)) * 600);
    store(
        "session",
        token && refreshToken ? { server, clientId, refreshToken, renewAt, isReplacement } : null,
    );
    if (token) store("token", token);
}

/** Leaves the session as it is if the provider cannot be reached. */
async function renew(isDue: (session: Session) => boolean, isReplacement = false): Promise<void> {
    // A refresh token may work only once, so the tabs take turns.
    await navigator.locks.request("flashsale renewal", async () => {
        const session = load<Session>("session");
        if (!session || !isDue(session)) return;
        const { server, refreshToken } = session;
        // The buyer can sign out meanwhile.
        const isCurrent = () => load<Session>("session")?.refreshToken === refreshToken;

        try {
            await loadLibrary();
            const client = clientOf(session);
            const options = requestOptions(server.issuer);
            const response = await oauth.refreshTokenGrantRequest(
                server,
                client,
                oauth.None(),
                refreshToken,
                options,
            );
            const tokens = await oauth.processRefreshTokenResponse(server, client, response);
            if (isCurrent()) keep(session, tokens, isReplacement);
        } catch (error) {
            if (!isCurrent()) return;
            const isEnded = refusalOf(error) === "invalid_grant";
            store("session", isEnded ? null : { ...session, renewAt: now() + jitter(RETRY_MS) });
        }
    });
    notify();
}

let renewal: Promise<void> | undefined;

function renewIfDue(): Promise<void> | undefined {
    const isDue = (session: Session | null) => !!session && session.renewAt <= now();
    if (isDue(load<Session>("session"))) renewal ??= renew(isDue).finally(() => (renewal = undefined));
    return renewal;
}

export function renewInBackground(): void {
    setInterval(() => void renewIfDue(), 1000);
}

/** Returns the stored token. If it has run out, as in a tab that slept, this waits for a new one. */
export async function currentToken(): Promise<string> {
    const stored = () => load<string>("token") ?? "";
    if (Number(claims(stored()).exp) * 1000 < now() + MARGIN_MS) await renewIfDue();
    return stored();
}

/** Replaces a token that a node has rejected, or else signs the buyer out. */
export async function replaceToken(token: string): Promise<void> {
    const isStored = () => load("token") === token;
    const session = load<Session>("session");
    if (!isStored()) return;
    const hasExpired = Number(claims(token).exp) * 1000 <= now();
    if (session && (hasExpired || !session.isReplacement)) await renew(isStored, true);
    else signOut(hasExpired ? "expired" : "rejected");
}

/** Signs out on the buyer's request. The provider's own session stays. */
export function endSession(): void {
    const session = load<Session>("session");
    store("signed-out", true);
    signOut();
    if (!session?.server.revocation_endpoint) return;

    const { server, refreshToken } = session;
    const revoke = () =>
        oauth.revocationRequest(
            server,
            clientOf(session),
            oauth.None(),
            refreshToken,
            requestOptions(server.issuer),
        );
    loadLibrary().then(revoke).catch(console.error);
}
