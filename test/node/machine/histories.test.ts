/**
 * Replays the golden histories (see histories.ts) on the built-in state machines. A machine that gives a different
 * result needs a new version.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { factoryOfVersion } from '../../../src/apps/logs/state/machine.ts';
import { OLDEST_RUNTIME_VERSION, RUNTIME_VERSION } from '../../../src/apps/typed/format/runtimes.ts';
import { MACHINE_RUNTIME } from '../../../src/apps/typed/runtime/bundle.ts';
import { hashOfVersion, namingCommand } from '../../../src/node/machine/code.ts';
import type { StateMachine } from '../../../src/node/machine/contract.ts';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { type History, MACHINES, step } from './histories.ts';

function assertSame(machine: StateMachine, steps: readonly string[], first: number): void {
  for (const [count, expected] of steps.entries()) {
    const found = step(machine, expected.split(' ')[0]!, first + count);
    assert.equal(found, expected, `entry ${first + count} is answered differently: that needs a new version`);
  }
}

function assertGolden(path: string, create: () => StateMachine): void {
  const { before, snapshot, after } = JSON.parse(readFileSync(path, 'utf8')) as History;
  assertSame(create(), [...before, ...after], 1);
  const restored = create();
  restored.restore?.(snapshot.map((piece) => Buffer.from(piece, 'base64')));
  assertSame(restored, after, 1 + before.length);
}

for (const { name, version, path, create } of MACHINES)
  test(`${name}, version ${version}, reproduces its golden history, from the start and from the snapshot`, () =>
    assertGolden(path, create));

test('the typed runtime reproduces the golden history of every runtime version that it loads', async () => {
  const { path, create } = MACHINES.find(({ name }) => name === 'typed runtime')!;
  for (let version = OLDEST_RUNTIME_VERSION; version <= RUNTIME_VERSION; version++) {
    await MACHINE_RUNTIME.load(`// typed runtime ${version}\n`, async () => {});
    assertGolden(path.replace(/\d+\.json$/, `${version}.json`), create);
  }
});

test('the named logs reproduce the golden history of every version that they can behave as', () => {
  const { path } = MACHINES.find(({ name }) => name === NAMED_LOGS.name)!;
  for (let version = NAMED_LOGS.oldestVersion; version <= NAMED_LOGS.version; version++)
    assertGolden(path.replace(/\d+\.json$/, `${version}.json`), factoryOfVersion(version));
});

test('a built-in machine refuses a code upgrade to an older version of itself', async () => {
  const { name, version, module } = KEY_VALUE_STORE;
  const host = await MachineHost.start({ name, version, module });
  const upgrading = host.upgradeCode(namingCommand(name, { file: name, hash: hashOfVersion(version - 1) }), 2);
  await assert.rejects(
    upgrading.finally(() => host.stop()),
    { code: 'CODE_MISSING', message: /is for version \d+ of/ },
  );
});
