/** Hosts of state machines, which end with the test that has started them. */
import { afterEach } from 'node:test';
import { MachineHost } from '../../../src/node/machine/host.ts';

const hosts: MachineHost[] = [];

export const startHost: typeof MachineHost.start = async (...given) => {
  const host = await MachineHost.start(...given);
  hosts.push(host);
  return host;
};

afterEach(async () => {
  for (const host of hosts.splice(0)) await host.stop();
});
