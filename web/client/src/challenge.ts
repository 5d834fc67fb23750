import { FlashsaleError } from "./error.js";
import type { RequestOptions } from "./options.js";
import { abortable } from "./retry.js";
import { iteratedSha256 } from "./sha256.js";
import type { CaptchaChallenge } from "./types.js";

/** An ALTCHA version 2 challenge. It also has signed fields that the solver returns unchanged. */
interface ProofOfWork {
    parameters: {
        algorithm: string;
        cost: number;
        keyLength: number;
        keyPrefix: string;
        nonce: string;
        salt: string;
    };
}

/** How long the solver runs before it lets the page render and handle input. */
const SLICE_MS = 10;
/** A node accepts a solution for this long. */
const SOLVE_MS = 600_000;

/** Returns the `Challenge-Solution` header for a `challenge_required` error, or throws that error. */
export async function solve(
    error: FlashsaleError,
    { solveCaptcha, signal }: RequestOptions,
): Promise<string> {
    const challenge = error.problem.challenge as CaptchaChallenge | ProofOfWork | undefined;
    try {
        if (challenge && "parameters" in challenge) return await solveProofOfWork(challenge, signal);
        if (challenge && solveCaptcha) return await abortable(solveCaptcha(challenge, signal), signal);
        error.cause = new Error("the cluster requires a CAPTCHA; set the client's solveCaptcha option");
    } catch (cause) {
        if (cause instanceof FlashsaleError) throw cause;
        error.cause = cause;
    }
    throw error;
}

async function solveProofOfWork(challenge: ProofOfWork, signal: AbortSignal | undefined): Promise<string> {
    const { algorithm, cost, keyLength, keyPrefix, nonce, salt } = challenge.parameters;
    if (algorithm !== "SHA-256")
        throw new Error(`cannot solve a ${algorithm} challenge; upgrade @flashsale/client`);
    const started = performance.now();
    let sliceStarted = started;
    for (let counter = 0; sliceStarted - started < SOLVE_MS; counter++) {
        const hex = salt + nonce + counter.toString(16).padStart(8, "0");
        const message = (hex.match(/../g) ?? []).map((byte) => parseInt(byte, 16));
        const derivedKey = iteratedSha256(message, cost).slice(0, keyLength * 2);
        if (derivedKey.startsWith(keyPrefix))
            return btoa(JSON.stringify({ challenge, solution: { counter, derivedKey } }));
        if (performance.now() - sliceStarted > SLICE_MS) {
            await abortable(nextTask(), signal);
            sliceStarted = performance.now();
        }
    }
    throw new Error(
        "the challenge expired before it was solved; wait a minute, which lowers its cost, and retry",
    );
}

/** Uses a message, because browsers delay the timers of a background tab by a second or more. */
function nextTask(): Promise<void> {
    const { port1, port2 } = new MessageChannel();
    return new Promise((resolve) => {
        port1.onmessage = () => {
            port1.close();
            resolve();
        };
        port2.postMessage(null);
    });
}
