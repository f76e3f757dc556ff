/** Starts the servers of nodes in this process, with real ports, disks and TLS. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../src/base/log.ts';
import { type NodeSettings, type Servers, startServers } from '../../src/embed/servers.ts';
import type { LogService } from '../../src/index.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';

const LONG = { deadlineMillis: 60_000 };
export const secret = 's'.repeat(32);

export function machineOf(version: number) {
  const source = `export default () => {
    let all = '';
    return {
      toString: () => 'version ${version}',
      apply: (command) => void (all += Buffer.from(command)),
      read: () => Buffer.from(all),
      snapshot: () => [Buffer.from(all)],
      restore(blocks) { for (const block of blocks) all += Buffer.from(block); },
    };
  };`;
  return { module: pathToFileURL(join(writeTree({ 'list.mjs': source }), 'list.mjs')) };
}

export const machine = machineOf(1);
export const write = (service: LogService, text: string) => service.propose(Buffer.from(text), LONG);
export const read = async (service: LogService) => Buffer.from(await service.read(Buffer.of(0), LONG)).toString();

export const untilSays = (servers: Servers, why: RegExp) =>
  until(`${why}`, () => why.test(servers.whyNotReady() ?? 'ready') || undefined, 120_000).catch(() =>
    assert.match(servers.whyNotReady() ?? 'ready', why),
  );

/** Stops the servers without the snapshot that a worker takes at an orderly stop, which saves time. */
export async function kill(servers: Servers): Promise<void> {
  await servers.worker?.kill();
  await servers.stop();
}

export async function threeAt(context: TestContext, host: string) {
  const peers = (await freePorts(3)).map((port) => `${host}:${port}`);
  const root = temporaryDirectory();
  const of = (n: number) => ({ directory: join(root, 'missing', `${n}`), address: peers[n]!, peers, secret, machine });
  const start = async (settings: NodeSettings): Promise<Servers> => {
    const servers = await startServers(settings, { log: silentLogger });
    context.after(() => kill(servers).catch(() => {}));
    return servers;
  };
  return { peers, of, start };
}
