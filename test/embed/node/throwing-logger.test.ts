/** Tests that a command's log line cannot end the process, although the application's logger throws on its fields. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pino } from 'pino';
import { startNode } from '../../../src/index.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type desk from '../../apps/typed/telemetry/desk.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE } from './rig.ts';

const directory = temporaryDirectory();

test('a line on which a serializer throws is written without its fields', async () => {
  const lines: Record<string, unknown>[] = [];
  const serializers = { job: (job: { owner: { name: string } }) => job.owner.name };
  const logger = pino({ serializers }, { write: (line) => void lines.push(JSON.parse(line)) });
  const machine = new URL('../../apps/typed/telemetry/desk.js', import.meta.url);
  await using node = await startNode<typeof desk>({ directory, machine, logger });
  await node.commands.order(7, LONG_DEADLINE);
  const line = await until('the line', () => lines.find(({ msg }) => msg === 'ordered'));
  assert.match(String(line.loggerError), /^TypeError/);
});
