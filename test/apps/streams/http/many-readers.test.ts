/** Many readers of one log, over server-sent events at a worker that does not lead. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { test } from 'node:test';
import type { HttpStatus } from '../../../../src/apps/streams/http/port.ts';
import { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { budget } from '../../../harness/tier.ts';
import { LIBRARIES } from './ports.ts';

const READERS = budget(200, 5000);
const RECORDS = Array.from({ length: budget(10, 50) }, (_, position) => position);
const headers = { 'content-type': 'application/json' };

async function open(url: string, offset: string): Promise<IncomingMessage> {
  const [response] = await once(get(`${url}?offset=${offset}&live=sse`, { agent: false }), 'response');
  assert.equal(response.statusCode, 200);
  return response.setEncoding('utf8');
}

/** Reads until the log is closed, and goes on at the last offset if the server ends the response before. */
async function recordsOf(url: string, first: IncomingMessage): Promise<unknown[]> {
  const records: unknown[] = [];
  for (let [response, offset] = [first, '-1']; ; response = await open(url, offset)) {
    const text = (await response.toArray()).join('');
    for (const [, type, lines = ''] of text.matchAll(/^event: ?(\w+)\n((?:.+\n)+)\n/gm)) {
      const data = JSON.parse((lines.match(/(?<=^data:).*/gm) ?? []).join('\n'));
      if (type === 'data') records.push(...data);
      else if (data.streamClosed === true) return records;
      else offset = data.streamNextOffset;
    }
  }
}

for (const { library, transport, skip } of budget(LIBRARIES.slice(0, 1), [...LIBRARIES]))
  test(`${READERS} readers of one log all get every record, with ${library}`, { skip }, () =>
    Cluster.with(
      { scribes: 1, workers: 2, machine: 'scriptorium/logs', flags: ['--transport', transport] },
      async (cluster) => {
        const leader = await cluster.leader();
        const follower = cluster.workers.find((it) => it !== leader)!;
        const [toWrite, toRead] = [leader, follower].map(({ http }) => `http://${http}/v1/stream/news`) as [
          string,
          string,
        ];
        assert.equal((await fetch(toWrite, { method: 'PUT', headers })).status, 201);
        const readers: Promise<unknown[]>[] = [];
        while (readers.length < READERS)
          for (const response of await Promise.all(Array.from({ length: 100 }, () => open(toRead, '-1'))))
            readers.push(recordsOf(toRead, response));
        const { http } = (await (await fetch(`http://${follower.admin}/status`)).json()) as { http: HttpStatus };
        assert.deepEqual([http.library, http.waitingReaders], [library, READERS]);
        for (const record of RECORDS)
          assert.ok((await fetch(toWrite, { method: 'POST', headers, body: `${record}` })).ok);
        assert.ok((await fetch(toWrite, { method: 'POST', headers: { 'stream-closed': 'true' } })).ok);
        for (const records of await Promise.all(readers)) assert.deepEqual(records, RECORDS);
      },
    ),
  );
