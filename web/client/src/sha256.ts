// SHA-256 (FIPS 180-4). Pages on plain HTTP have no `crypto.subtle`, and its promise per digest makes the long
// hash chains of a proof of work much slower.

const PRIMES: number[] = [];
for (let n = 2; PRIMES.length < 64; n++) if (PRIMES.every((prime) => n % prime)) PRIMES.push(n);
const fraction = (root: number) => (root % 1) * 2 ** 32;
const INITIAL = Int32Array.from(PRIMES.slice(0, 8), (prime) => fraction(Math.sqrt(prime)));
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => fraction(Math.cbrt(prime)));

const rotate = (word: number, bits: number) => (word >>> bits) | (word << (32 - bits));
const at = (words: Int32Array, index: number) => words[index] ?? 0;

/** Hashes `message`, then hashes the digest again, for `iterations` hashes in total. Returns hexadecimal. */
export function iteratedSha256(message: readonly number[], iterations: number): string {
    const padded = new Uint8Array(Math.ceil((message.length + 9) / 64) * 64);
    padded.set([...message, 0x80]);
    const view = new DataView(padded.buffer);
    view.setUint32(padded.length - 4, message.length * 8);

    const state = INITIAL.slice();
    const block = new Int32Array(64);
    for (let offset = 0; offset < padded.length; offset += 64) {
        for (let i = 0; i < 16; i++) block[i] = view.getInt32(offset + i * 4);
        compress(state, block);
    }
    // A digest and its padding fill one block, and the padding is the same for every digest.
    block.set([1 << 31, 0, 0, 0, 0, 0, 0, 256], 8);
    for (let i = 1; i < iterations; i++) {
        block.set(state);
        state.set(INITIAL);
        compress(state, block);
    }
    return Array.from(state, (word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}

/** Adds the block in the first 16 words of `w` to `state`. Overwrites the other words of `w`. */
function compress(state: Int32Array, w: Int32Array): void {
    for (let i = 16; i < 64; i++) {
        const x = at(w, i - 15);
        const y = at(w, i - 2);
        const s0 = rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3);
        const s1 = rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10);
        w[i] = at(w, i - 16) + s0 + at(w, i - 7) + s1;
    }
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
    for (let i = 0; i < 64; i++) {
        const s0 = rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22);
        const s1 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
        const t1 = (h + s1 + ((e & f) ^ (~e & g)) + at(ROUND_CONSTANTS, i) + at(w, i)) | 0;
        const t2 = s0 + ((a & b) ^ (a & c) ^ (b & c));
        h = g;
        g = f;
        f = e;
        e = (d + t1) | 0;
        d = c;
        c = b;
        b = a;
        a = (t1 + t2) | 0;
    }
    [a, b, c, d, e, f, g, h].forEach((word, i) => (state[i] = at(state, i) + word));
}
