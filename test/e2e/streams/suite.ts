/** The public conformance suite, as vitest runs it for conformance.test.ts. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { runConformanceTests } from '@durable-streams/server-conformance-tests';

// The suite names its streams after the millisecond, and two runs share a cluster: one gets the even ones, one the odd.
const { now } = Date;
const parity = Number(process.env.STREAMS_PARITY);
Date.now = () => Math.floor(now() / 2) * 2 + parity;

// Some tests wait for a long poll to end, and not for 30 s. The reference server is also given a shorter time for them.
const shortened = (url: string | URL | Request) =>
  typeof url === 'string' && url.includes('live=long-poll') ? `${url}&timeout=4` : url;

// One test computes for so long that the server may close an idle connection. The client must see that before it uses one.
const { fetch } = globalThis;
globalThis.fetch = (url, options) => nextTurn().then(() => nextTurn().then(() => fetch(shortened(url), options)));

runConformanceTests({ baseUrl: process.env.STREAMS_URL as string });
