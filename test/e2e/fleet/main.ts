/** `npm run e2e -- fleet [PART …]`, as root: `fleet`, `bench`, `tune` and `stress` on three fresh hosts for each part. */
import assert from 'node:assert/strict';
import { fiveCommands } from './five-commands.ts';
import { Hosts, type HostsOptions } from './hosts.ts';
import { killedController } from './killed.ts';
import { liarIsFound, POWER_LOSS } from './liar.ts';
import { lifecycle } from './lifecycle.ts';
import { secondsSince } from './operator.ts';
import { isolate } from './shell.ts';

const PARTS: Readonly<Record<string, HostsOptions & { run(hosts: Hosts): Promise<void> }>> = {
  commands: { run: async (hosts) => assert.notEqual(await fiveCommands(hosts, '--seconds 1'), 'network') },
  network: {
    delayMillis: 2,
    run: async (hosts) => assert.equal(await fiveCommands(hosts, POWER_LOSS), 'network'),
  },
  lifecycle: { run: lifecycle },
  killed: { run: killedController },
  liar: { run: liarIsFound },
};

const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
assert.ok(
  chosen.every((name) => name in PARTS),
  `choose among ${Object.keys(PARTS).join(', ')}`,
);
await isolate(import.meta.filename);

const interrupted = new Promise<never>((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => reject(new Error(signal)));
});
interrupted.catch(() => {});

for (const name of chosen) {
  console.log(name);
  const began = performance.now();
  const part = PARTS[name]!;
  const hosts = await Hosts.start(part);
  try {
    await Promise.race([part.run(hosts), interrupted]);
  } catch (error) {
    for (const host of hosts.all) console.log(await hosts.run(host, 'tail -n 15 /mnt/nvme/*/logs/*').catch(String));
    throw error;
  } finally {
    await hosts.end();
  }
  console.log(`${name}: passed in ${secondsSince(began)} s`);
}
