/** Compiles the programs in docs/guides against the installed package, and runs them on a real cluster. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { commandsIn, compile, programsIn, runProgram, runShell, startShell } from './document-programs.ts';
import { firstLine, start } from './program.ts';

const folder = temporaryDirectory();
const [counter = '', ...counterClients] = programsIn('docs/guides/state-machine.md');
const PROGRAMS = {
  'embedded-journal': programsIn('docs/guides/embedded-journal.md').join('\n'),
  'consumer-groups': programsIn('docs/guides/consumer-groups.md').join('\n'),
  'named-logs': programsIn('docs/guides/named-logs.md').join('\n'),
  'state-machine': counterClients.join('\n'),
};
let basePort = 0;

before(async () => {
  basePort = await reservePortBlock();
  const guides = Object.entries(PROGRAMS).map(([name, program]) => [`${name}-guide`, program]);
  await compile(folder, basePort, { counter, ...Object.fromEntries(guides) });
});

async function printsWhatItPromises(name: keyof typeof PROGRAMS): Promise<void> {
  const promised = [...PROGRAMS[name].matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line);
  assert.deepEqual((await runProgram(folder, `${name}-guide`)).trimEnd().split('\n'), promised);
}

test('the program of embedded-journal.md prints what the guide says', () => printsWhatItPromises('embedded-journal'));

for (const [directory, machine, names] of [
  ['logs', 'scriptorium/logs', ['consumer-groups', 'named-logs']],
  ['counter', join(folder, 'counter.js'), ['state-machine']],
] as const)
  test(`on a cluster that runs the ${directory} machine`, { timeout: 300_000 }, async (context) => {
    const flags = ['--dir', join(folder, directory), '--base-port', String(basePort), '--scribe-count', '1'];
    const dev = start('dev', ...flags, '--machine', machine);
    try {
      await firstLine(dev);
      for (const name of names)
        await context.test(`the program of ${name}.md prints what the guide says`, () => printsWhatItPromises(name));
    } finally {
      dev.kill('SIGTERM');
      await once(dev, 'close');
    }
  });

test('the backup guide restores the state of the backup, without later writes', { timeout: 300_000 }, async () => {
  const port = await reservePortBlock();
  const data = join(folder, 'data');
  const [verify = '', fromArchive = '', again = '', , takeAndExport = '', restore = ''] = commandsIn(
    'docs/guides/back-up-and-restore.md',
    port,
  );
  const flags = ['--scribe-count', '1', '--worker-count', '1', '--archive', join(folder, 'archive')];
  const dev = start('dev', '--dir', data, '--base-port', String(port), ...flags);
  try {
    await firstLine(dev);
    const redis = await RedisClient.connect(`127.0.0.1:${port + 21}`);
    assert.equal(await redis.call('SET', 'greeting', 'hello'), 'OK');
    await runShell(folder, takeAndExport);
    assert.equal(await redis.call('SET', 'greeting', 'too late'), 'OK');
    redis.close();
    await until('the archive', () =>
      runShell(folder, verify).then(
        () => true,
        () => undefined,
      ),
    );
    await runShell(folder, fromArchive);
    rmSync(join(folder, 'restored'), { recursive: true });
    await runShell(folder, restore);
  } finally {
    dev.kill('SIGTERM');
    await once(dev, 'close');
  }
  const restored = startShell(folder, again);
  try {
    await firstLine(restored);
    const redis = await RedisClient.connect(`127.0.0.1:${port + 45}`);
    assert.equal(await redis.call('GET', 'greeting'), 'hello');
    assert.equal(await redis.call('SET', 'greeting', 'again'), 'OK');
    redis.close();
  } finally {
    restored.kill('SIGTERM');
    await once(restored, 'close');
  }
});
