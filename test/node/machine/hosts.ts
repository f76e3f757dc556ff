/** Helpers for the tests of `MachineHost`. A host from `startHost` is stopped when its test ends. */
import { afterEach } from 'node:test';
import { MachineHost } from '../../../src/node/machine/host.ts';
import type { MachineBatch } from '../../../src/node/machine/tasks.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';

const hosts: MachineHost[] = [];

export const startHost: typeof MachineHost.start = async (...given) => {
  const host = await MachineHost.start(...given);
  hosts.push(host);
  return host;
};

export const read = async (host: MachineHost, query = ''): Promise<string> => {
  const [answer] = await host.read([Buffer.from(query)]);
  if (!(answer instanceof Uint8Array)) throw answer;
  return Buffer.from(answer).toString();
};

export function batch(firstIndex: number, ...commands: string[]): MachineBatch {
  const writer = new EntryWriter();
  for (const command of commands) writer.append(Buffer.from(command));
  return { firstIndex, term: 3, timestampMillis: 1000 + firstIndex, wantsResults: true, ...writer.take() };
}

afterEach(async () => {
  for (const host of hosts.splice(0)) await host.stop();
});
