/** The public conformance suite, as vitest runs it for conformance.test.ts. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { runConformanceTests } from '@durable-streams/server-conformance-tests';

// Some tests wait for a long poll to end, but for less than 30 s. The reference server gets a shorter timeout too.
const shortened = (url: string | URL | Request) =>
  typeof url === 'string' && url.includes('live=long-poll') ? `${url}&timeout=4` : url;

// One test computes for so long that the server may close an idle connection. The client must notice the close before
// it reuses the connection.
const { fetch } = globalThis;
globalThis.fetch = (url, options) => nextTurn().then(() => nextTurn().then(() => fetch(shortened(url), options)));

runConformanceTests({ baseUrl: process.env.STREAMS_URL as string });
