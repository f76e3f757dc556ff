/**
 * Loads one bundle after another as a worker does, which freezes this process. Prints for each the outcomes of each command and its
 * query, or why it cannot be loaded.
 */
import { readFileSync } from 'node:fs';
import Module from 'node:module';
import type { Machine } from '../../../../src/machine.ts';
import { loadProgram } from '../../../../src/node/machine/programs/load.ts';
import { Running } from '../runtime/running.ts';

// It throws there, and no row that runs there imports a guarded function.
if ('Deno' in globalThis) Module.syncBuiltinESMExports = () => {};

const outcomesOf = (machine: Machine) =>
  Object.keys(machine.definition.commands).map((name) => {
    const running = new Running(machine);
    running.nowMillis = Date.UTC(2030, 0, 1, 20);
    running.call(name);
    return [running.call(name), running.query(name)];
  });

const all = [];
for (const { bundle, home } of JSON.parse(readFileSync(process.argv[2]!, 'utf8')))
  all.push(await loadProgram(bundle, home).then((machine) => outcomesOf(machine as Machine), String));
console.log(JSON.stringify(all));
