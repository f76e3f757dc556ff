/** Runs the manual's calls of `startNode` that name three hosts. The hosts are network namespaces. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ServerProcess } from '../../../src/tools/cluster/server-process.ts';
import { compile } from '../../cli/document-programs.ts';
import { writeTree } from '../../harness/temporary.ts';
import { fileOn } from '../../manual/snippets.ts';
import { isolate } from '../fleet/shell.ts';
import { type HostNumber, NEEDS_NAMESPACES, Network } from './network.ts';

if (!NEEDS_NAMESPACES.skip) await isolate(import.meta.filename);

const HOSTS = [1, 2, 3];
const SECRET = randomBytes(32).toString('hex');
const REPORT = `
  await node.ready({ deadlineMillis: 120_000 });
  console.log('members:', node.members.map(({ address }) => address).join());
  process.send?.('ready');`;

/** Returns the host name that the StatefulSet of docs/guides/containers.md gives a pod. */
const nameOf = (host: HostNumber): string => `shop-${host - 1}`;

/**
 * Runs a program on each host, and asserts that their nodes form one cluster of `members`. The hosts share a file system,
 * so absolute paths in the program are moved into a folder for each host.
 *
 * @param files - Further files of that folder, by path.
 */
async function assertForms(
  members: string[],
  programOf: (host: HostNumber) => string,
  files: Record<string, string>,
): Promise<void> {
  const programs = HOSTS.map((host) => [`main-${host}.ts`, programOf(host).replaceAll("'/", "'./") + REPORT] as const);
  const compiled = await compile({ ...files, ...Object.fromEntries(programs) });
  const network = new Network('IPv4');
  for (const host of HOSTS) network.add(host);
  const names = HOSTS.map((host) => `10.0.0.${host} ${nameOf(host)}.shop\n`).join('');
  const starting = HOSTS.map(async (host) => {
    appendFileSync(`/etc/netns/vm${host}/hosts`, names);
    const folder = writeTree(files, join(compiled, nameOf(host)));
    const program = join(compiled, `dist/main-${host}.js`);
    const named = ['unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', nameOf(host)];
    const within = [...network.on(host), ...named, 'env', '-C', folder, `SECRET=${SECRET}`];
    return await ServerProcess.start([], { name: nameOf(host), program, within });
  });
  try {
    for (const { output } of await Promise.all(starting)) assert.ok(output.includes(`members: ${members}\n`), output);
  } finally {
    await Promise.allSettled(starting.map(async (server) => (await server).killHard()));
    network.remove();
  }
}

test('the five usual options of startNode form a cluster', NEEDS_NAMESPACES, async () => {
  const page = 'reference/node-options.md';
  await assertForms(
    HOSTS.map((host) => `10.0.0.${host}:7101`),
    (host) => fileOn(page, 'server.ts').replace("address: '10.0.0.1", `address: '10.0.0.${host}`),
    { 'machine.ts': fileOn(page, 'machine.ts') },
  );
});

test('three pods with the same options find their addresses by their host names', NEEDS_NAMESPACES, async () => {
  await assertForms(
    HOSTS.map((host) => `${nameOf(host)}.shop:7101`),
    () => fileOn('guides/containers.md', 'main.ts'),
    { 'run/secrets/shop/token': SECRET },
  );
});
