/** Tests `bench` and `stress` with a user's typed state machine, also under faults. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { reservePortBlock } from '../../../src/net/free-ports.ts';
import { portableModule } from '../../../src/node/machine/bundle.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { loadMachine } from '../../../src/tools/machine/calls.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { load, moduleWith, stressOn } from './runs.ts';

const example = (name: string): string =>
  fileURLToPath(new URL(`../../../examples/ledger/${name}.js`, import.meta.url));

test('stress checks the invariants of a typed machine that is bundled as for a fleet', async (context) => {
  const machine = example('ledger');
  const stress = await stressOn(context, moduleWith(await portableModule(machine)));
  assert.equal(
    await stress(await loadMachine({ machine, calls: example('calls'), allowRandomCommands: true })),
    'valid: ',
  );
  const drawn = await load(machine, `export const invariants = { 'no b': ({ accounts }) => !accounts.has('b') };`);
  assert.match(await stress(drawn), /^invalid: .*after entry \d+, the invariant "no b" returns false/);
});

test('bench loads a typed machine, and reports its commands and refusals', async () => {
  const machine = moduleWith(`import { defineMachine, Refusal } from 'scriptorium/machine';
    export default defineMachine({ name: 'two', state: () => ({}), commands: (command) => ({
      yes: command(() => 1), no: command(() => { throw new Refusal('NO'); }) }) });`);
  const out = join(temporaryDirectory(), 'run.json');
  const given = `--details --queue-depth 2 --seconds 1 --warmup-seconds 0 --scribe-count 1 --allow-buffered --base-port ${await reservePortBlock()}`;
  const { stdout, stderr } = await scriptorium('bench', '--machine', machine, '--out', out, ...given.split(' '));
  assert.match(
    stdout,
    /Most calls of no \(it is refused with NO\).*\(empty\) +\d.*\nyes +\d.*\nno +100\s%/s,
    stdout + stderr,
  );
  assert.ok(Math.abs(JSON.parse(readFileSync(out, 'utf8')).machine.refusedShare - 0.5) < 0.2);
});

const stress = (...args: string[]) => scriptorium('stress', '--out-dir', temporaryDirectory(), ...args);

test('stress finds the ledger example valid under faults', async () => {
  const sound = await stress('--machine', example('ledger'), '--calls', example('calls'), '--faults', 'kill,snapshot');
  assert.equal(sound.code, 0, sound.stdout + sound.stderr);
});

test('stress detects a machine that keeps a variable outside its state', async () => {
  const machine = moduleWith(`import { defineMachine } from 'scriptorium/machine';
    let count = 0;
    export default defineMachine({ name: 'ids', state: () => ({}), commands: (command) => ({ next: command(() => ++count) }) });`);
  const { stdout, stderr } = await stress('--machine', machine, '--faults', 'kill');
  assert.match(stdout, /not deterministic.*\ninvalid\n$/s, stdout + stderr);
});
