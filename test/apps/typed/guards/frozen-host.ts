/** Loads a bundle as a worker does, which freezes this process. Prints the outcomes of each command and its query. */
import { readFileSync } from 'node:fs';
import type { Machine } from '../../../../src/machine.ts';
import { loadProgram } from '../../../../src/node/machine/programs/load.ts';
import { Running } from '../runtime/running.ts';

const { bundle, home } = JSON.parse(readFileSync(process.argv[2]!, 'utf8'));
const machine = (await loadProgram(bundle, home)) as Machine;
const outcomes = Object.keys(machine.definition.commands).map((name) => {
  const running = new Running(machine);
  running.nowMillis = Date.UTC(2030, 0, 1, 20);
  running.call(name);
  return [running.call(name), running.query(name)];
});
console.log(JSON.stringify(outcomes));
