/**
 * Runs the applications in this folder. Each repeats a step that uses one library as its README shows, and prints its
 * name after each successful step. A step may fail when its connection is lost. A wrong answer ends the process.
 *
 *   node main.mjs REDIS-PORT SENTINEL-PORT,… APPLICATION…
 */
import { AssertionError } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';

const BETWEEN_MILLIS = 50;

const [port, sentinelPorts, ...names] = process.argv.slice(2);
const at = (number) => ({ host: '127.0.0.1', port: Number(number) });
const where = { ...at(port), sentinels: sentinelPorts.split(',').map(at) };

async function run(name) {
  const { default: start } = await import(`./${name}.mjs`);
  const { step } = await start(name === 'sentinel-clients' ? where : at(port));
  for (let number = 0; ; number++) {
    try {
      await step(number);
      console.log(name);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      console.error(`${name}: ${error}`);
    }
    await pause(BETWEEN_MILLIS);
  }
}

await Promise.all(names.map(run));
