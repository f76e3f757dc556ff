/** The build puts the library's registry in the place of this file (decision 0118). */
// @ts-expect-error This file has no types. The package's index loads dozens more, on the thread that must answer heartbeats.
export { default as Registry } from 'prom-client/lib/registry.js';
