/**
 * `npm run bench -- against STORES [FLAG …]` runs `scriptorium bench` with the flags, and repeats each load on other stores.
 * STORES is a list with commas. Its store `uws` is a second temporary cluster, which uses uWebSockets.js.
 */
import assert from 'node:assert/strict';
import { type BenchSettings, bench, isJoined, openSubject, runBench } from '../src/cli/commands/measure/bench.ts';
import type { RunContext } from '../src/cli/commands/measure/load-host.ts';
import { parseCommandLine } from '../src/cli/program.ts';
import { reservePortBlock } from '../src/net/free-ports.ts';
import type { Subject } from '../src/tools/load/subject.ts';
import { Unavailable } from './others/store.ts';
import { OTHERS, type Other, openOther } from './others/stores.ts';

const [list = '', ...flags] = process.argv.slice(2);
const names = new Set(list.split(','));
for (const name of names) assert.ok([...OTHERS, 'uws'].includes(name), `the stores are ${OTHERS.join(', ')} and uws`);

const parsed = parseCommandLine([{ ...bench, summary: '' }], ['bench', ...flags], process.env);
if ('text' in parsed) assert.fail(parsed.text);
const given = parsed.settings as BenchSettings;
assert.ok(!isJoined(given) && given.machine === undefined, 'other stores cannot run your machine or use your hosts');
const settings: BenchSettings = {
  ...given,
  // A comparison is fair only if every store keeps the data.
  workload: given.workload === 'auto' ? 'set' : given.workload,
  queueDepth: given.queueDepth.length > 0 || given.rate !== undefined ? given.queueDepth : [1, 512],
};

async function open(name: string, directory: string, context: RunContext): Promise<Subject> {
  const { workload, compressibility, writePercent, blockSize } = settings;
  if (name === 'uws') {
    const second = { ...settings, transport: 'uws', basePort: await reservePortBlock() } as const;
    return { ...(await openSubject(second, directory, context)), mode: 'uws' };
  }
  if (workload !== 'get' && workload !== 'scan') return await openOther(name as Other, directory);
  return await openOther(name as Other, directory, {
    workload,
    compressibility,
    writePercent,
    blockSize: blockSize[0] ?? 256,
  });
}

process.exitCode = await runBench(settings, async function* (directory, context) {
  for (const name of names)
    try {
      yield await open(name, directory, context);
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      context.note(`${name} is not measured: ${error.message}`);
    }
});
