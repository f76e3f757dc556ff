/**
 * Re-exports fast-check, an optional peer dependency. Only modules that are loaded on demand may import this file, so
 * that `scriptorium/testing` can be imported without fast-check.
 */
export { type Arbitrary, default as fc } from 'fast-check';
