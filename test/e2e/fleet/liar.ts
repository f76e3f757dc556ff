/** A package whose scribes acknowledge before their fsync. `stress` must find it out. */
import assert from 'node:assert/strict';
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../../../src/cli/exit-codes.ts';
import { ROOT } from '../../harness/root.ts';
import { applyPatches } from '../../sim/mutants/patched-core.ts';
import { SERVER_MUTANTS } from '../../tools/stress/mutants.ts';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator } from './operator.ts';

/** The options of `stress` that find it. The real package must be valid with the same. */
export const POWER_LOSS = '--seconds 1 --faults power-loss --allow-reboot';

/** Returns its `scriptorium` script. `fleet up` brings the package that it is run from. */
function makePackage(folder: string): string {
  for (const path of ['package.json', 'dist/src']) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  for (const path of ['node_modules', 'build']) symlinkSync(join(ROOT, path), join(folder, path));
  const { patches } = SERVER_MUTANTS.find(({ name }) => name === 'acknowledge before fsync')!;
  applyPatches(join(folder, 'dist', 'src'), patches);
  return join(folder, 'dist', 'src', 'cli', 'main.js');
}

export async function liarIsFound(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts, makePackage(join(hosts.folder, 'package')));
  await operator.fleetUp();
  assert.match(await operator.run(`stress ${CLUSTER} ${POWER_LOSS}`, EXIT.foundWrong), /^invalid$/m);
}
