/** From three fresh hosts to three reports and back, with five commands. */
import assert from 'node:assert/strict';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator, secondsSince } from './operator.ts';
import { everythingOn } from './traces.ts';

const FIRST_REPORT_SECONDS = 180;

interface BenchReport {
  readonly steps: readonly { readonly limit: { readonly kind: string } }[];
}

/** Returns the limit that `bench` has named for its lightest load. */
export async function fiveCommands(hosts: Hosts, stressOptions: string): Promise<string> {
  const before = await everythingOn(hosts);
  const operator = new Operator(hosts);

  const began = performance.now();
  await operator.fleetUp();
  await operator.run(`bench ${CLUSTER} --seconds 3 --warmup-seconds 1 --out bench.json --html bench.html`);
  const seconds = secondsSince(began);
  console.log(`  the first report came after ${seconds} s; the bar is ${FIRST_REPORT_SECONDS} s`);
  assert.ok(seconds <= FIRST_REPORT_SECONDS);
  const page = operator.read('bench.html');
  for (const { name } of hosts.all) assert.ok(page.includes(name), `the report names ${name}`);

  const snippet = await operator.run(`tune ${CLUSTER} --seconds 30`);
  for (const section of ['[worker]', '[scribe]']) assert.ok(snippet.includes(section), `tune prints ${section}`);

  assert.match(await operator.run(`stress ${CLUSTER} ${stressOptions}`), /^valid$/m);

  await operator.run('fleet down');
  assert.deepEqual(await everythingOn(hosts), before);
  console.log('  nothing is left on the hosts');
  return (JSON.parse(operator.read('bench.json')) as BenchReport).steps[0]!.limit.kind;
}
