/** Compares the formats of tracing with test/golden/traces-v1.json, which must never change. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { encodeTracesQuery, TRACES } from '../../../../src/apps/logs/format/traces.ts';
import { withStageTimes } from '../../../../src/apps/typed/format/telemetry.ts';
import { ROOT } from '../../../harness/root.ts';
import desk from './desk.ts';
import { callOf, Reporting } from './reporting.ts';

test('the trace contexts in a snapshot, their query and the stage times have their recorded bytes', () => {
  const trace = `00-${'1'.repeat(32)}-${'a'.repeat(16)}-01`;
  const copy = new Reporting(desk);
  copy.call(callOf('order', 1, { annotations: { trace } }), callOf('remindIn', 9, { annotations: { trace } }));
  const times = {
    index: 7,
    queueMicros: 1,
    replicationMicros: 2,
    machineMicros: 3,
    handlers: [{ position: 4, micros: 5 }],
  };
  const encoded = {
    // The trace contexts follow the head, the names of the fields and the placement. An empty piece ends each of the three lists.
    snapshot: Buffer.concat([...copy.machine.snapshot!()].slice(3, 8)),
    query: encodeTracesQuery([{ log: 'jobs', logId: 2, index: 3 }]),
    answer: TRACES.encode([trace, null]),
    stageTimes: withStageTimes(new Uint8Array(0), times),
  };
  assert.deepEqual(
    Object.fromEntries(Object.entries(encoded).map(([name, bytes]) => [name, Buffer.from(bytes).toString('hex')])),
    JSON.parse(readFileSync(join(ROOT, 'test', 'golden', 'traces-v1.json'), 'utf8')),
  );
});
