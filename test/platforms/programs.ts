/** Programs as a user writes them, in a project that depends on this package. */
import assert from 'node:assert/strict';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';

/** Code that the programs share. Its records have sizes on both sides of the limits for copying and pooling frames. */
const RECORDS = `
  import assert from 'node:assert';
  const records = [1, 3000, 70_000, 600_000].map((length) => Buffer.alloc(length, String(length)));
  async function roundTrip(log) {
    await Promise.all(records.map((bytes) => log.append(bytes)));
    const found = [];
    for await (const { bytes } of log.read()) found.push(Buffer.from(bytes));
    assert.deepStrictEqual(found.sort((left, right) => left.length - right.length), records);
  }
  const report = (work) => work().then(console.log, (error) => console.log(error.code, error.message));
`;

const PROGRAMS = {
  /** Arguments: a worker's address, the name of a new log, and optionally a directory with certificates. */
  'client.mjs': `${RECORDS}
    import { Client } from 'scriptorium';
    import { NamedLogs } from 'scriptorium/logs';
    const [worker, name, tls] = process.argv.slice(2);
    report(async () => {
      const client = await Client.connect({ workers: [worker], tls });
      await roundTrip(new NamedLogs(client).log(name)).finally(() => client.close());
      return 'ok';
    });`,
  /** A bundler cannot tell which exports this uses, so it keeps all of them. */
  'all-exports.mjs': `
    import('scriptorium').then((all) => console.log(typeof Reflect.get(all, 'Client')));`,
  /** Argument: a new directory. Prints the statistics of the log after opening it again. */
  'journal.mjs': `${RECORDS}
    import { DurableLog } from 'scriptorium/journal';
    const options = { directory: process.argv[2], create: true, segmentBytes: ${SEGMENT_BYTES} };
    report(async () => {
      const log = await DurableLog.open(options);
      await roundTrip(log).finally(() => log.close());
      const again = await DurableLog.open(options);
      const { writeMode, directIo, durabilityWarning } = again.stats();
      assert.strictEqual(await again.append(records[0]), records.length + 1);
      await again.close();
      return \`ok \${writeMode} \${directIo ? 'direct' : 'buffered'}; \${durabilityWarning}\`;
    });`,
  'scribe.mjs': `${RECORDS}
    import { startNode } from 'scriptorium';
    report(() => startNode({ directory: 'none', roles: ['scribe'] }));`,
};

/**
 * Makes a new project with these files, and returns its folder. The project is outside the checkout, so that its
 * programs cannot find the checkout's packages, and a build of the checkout cannot follow the link back into it.
 */
export function project(files: Readonly<Record<string, string>> = {}): string {
  const folder = temporaryDirectory();
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules', 'scriptorium'));
  writeFileSync(join(folder, 'package.json'), '{"dependencies":{"scriptorium":"*"}}');
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

/** Writes a program into a new project, and returns the program's path. */
export const program = (name: keyof typeof PROGRAMS): string => join(project({ [name]: PROGRAMS[name] }), name);

/** Runs a command, which must end by itself and succeed. Returns its standard output. */
export async function outputOf(...[command, ...args]: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(command!, ...args);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

export const SMALL_CLUSTER = { scribes: 1, workers: 1, machine: 'scriptorium/logs' } as const;
