/**
 * A child process for libraries.test.ts. It loads bundles in turn as a worker does, which freezes the built-in objects
 * of the process. For each bundle, it prints the outcomes of every command and of the query with the same name, or the
 * error from loading.
 */
import { readFileSync } from 'node:fs';
import Module from 'node:module';
import type { Machine } from '../../../../src/machine.ts';
import { loadProgram } from '../../../../src/node/machine/programs/load.ts';
import { Running } from '../runtime/running.ts';

// This function throws in Deno. It is not needed there, because no row that runs in Deno imports a guarded function.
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
