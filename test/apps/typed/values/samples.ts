/** The values of test/golden/values-v1.json. */
export const SAMPLES = {
  constants: [undefined, null, false, true],
  counts: [0, 127, 128, 2 ** 32 - 1],
  floats: [-0, -1, 0.1, 2 ** 32, Number.NaN, Infinity, -Infinity],
  strings: ['', 'seat', '\ufeffé€😀', 'a\ud800'],
  bigints: [0n, 255n, 256n, -(2n ** 64n)],
  dates: [new Date(0), new Date(1_700_000_000_123), new Date(Number.NaN)],
  bytes: [new Uint8Array(), Uint8Array.of(1, 2, 3, 4, 255)],
  object: JSON.parse('{"b":1,"__proto__":{},"10":2,"9":3,"a":[]}') as unknown,
  map: new Map<unknown, unknown>([
    ['b', { n: 1 }],
    [1, 'number'],
    [1n, 'bigint'],
    [Number.NaN, new Map()],
  ]),
  set: new Set([3, 'a', null, 1]),
};
