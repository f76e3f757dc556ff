/** fast-check, which is an optional peer: only what `checkMachine` loads late may import this file. */
export { type Arbitrary, default as fc } from 'fast-check';
