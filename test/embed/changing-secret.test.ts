/** Tests changes of the secret, and failed TLS handshakes, on real nodes with real TLS. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../src/base/log.ts';
import { type NodeSettings, type Servers, startServers } from '../../src/embed/servers.ts';
import { Client } from '../../src/index.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { readBundles, writeObject } from '../../src/net/rpc/objects.ts';
import { signCode, whyNotSigned } from '../../src/net/tls/code-signature.ts';
import { Secret } from '../../src/net/tls/secret.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import { encodeBundle, MAX_BUNDLE_BYTES, signatureOf } from '../../src/node/machine/programs/stored-bundle.ts';
import { askForCluster } from '../../src/ops/bootstrap/reach-cluster.ts';
import { checkHealth } from '../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../src/ops/operator/monitor/cluster-status.ts';
import { environment, PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere } from '../cli/in-process.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { read, untilSays, write } from './peers-rig.ts';

const OLD = 'o'.repeat(32);
const NEW = 'n'.repeat(32);
const BOTH = { secret: NEW, previousSecret: OLD };
/** Each poll of the cluster makes a TLS handshake with every server, so polls are rare. */
const POLL_MILLIS = 500;
const files = writeTree({ old: OLD, new: NEW });

function machineOf(version: number) {
  const source = `export default () => {
    let all = '';
    return {
      apply: (command) => void (all += Buffer.from(command)),
      read: () => Buffer.from(all + ' by version ${version}'),
      snapshot: () => [Buffer.from(all)],
      restore(blocks) { for (const block of blocks) all += Buffer.from(block); },
    };
  };`;
  return { module: pathToFileURL(join(writeTree({ 'list.mjs': source }), 'list.mjs')) };
}

const FIRST = machineOf(1);
const SECOND = machineOf(2);

/** Repeats a command until its error has this text. On a busy host, a command may give up on a server too early. */
const untilFails = (why: RegExp, ...args: readonly string[]) =>
  until(`${args[0]} to fail with ${why}`, async () => why.test((await runHere(...args)).stderr) || undefined);

/** Returns the means to run `count` peers. The node with the number `count` is not a peer, and can run a worker. */
async function clusterOf(context: TestContext, count: number) {
  const addresses = (await freePorts(count + 1)).map((port) => `127.0.0.1:${port}`);
  const peers = addresses.slice(0, count);
  const root = temporaryDirectory();
  const nodes: Servers[] = [];
  /** Stops a node without the snapshot that a worker takes at an orderly stop. */
  const kill = async (at: number): Promise<void> => {
    await nodes[at]?.worker?.kill();
    await nodes[at]?.stop();
    delete nodes[at];
  };
  context.after(() => Promise.all(addresses.map((_, at) => kill(at))));
  const restart = async (at: number, settings: Partial<NodeSettings>): Promise<Servers> => {
    await nodes[at]?.stop();
    const place = { directory: join(root, `${at}`), address: addresses[at]!, peers, electionTimeoutMillis: 1500 };
    nodes[at] = await startServers(
      { ...place, segmentBytes: SEGMENT_BYTES, machine: SECOND, ...settings },
      { log: silentLogger },
    );
    return nodes[at];
  };
  const restartAll = async (settings: Partial<NodeSettings>): Promise<void> => {
    await Promise.all(peers.map((_, at) => kill(at)));
    await Promise.all(peers.map((_, at) => restart(at, settings)));
    for (const node of nodes) await untilSays(node, /^ready$/);
  };
  /** Waits until the health checker shows an alarm with this code and message to an operator who has `secret`. */
  const untilAlarm = async (code: string, message: RegExp, secret: string): Promise<void> => {
    const trust = await Secret.from(secret);
    context.after(() => trust.close());
    const { access } = await until('the cluster', () =>
      askForCluster(peers, trust).catch(() => pause(POLL_MILLIS, undefined)),
    );
    await until(`the alarm ${code}`, async () => {
      await pause(POLL_MILLIS);
      const cluster = await new ClusterWatch().poll({ access, scribes: peers, workers: [] });
      return checkHealth({ cluster }).find((alarm) => alarm.code === code && message.test(alarm.message));
    });
  };
  const accessWith = async (given: string, previous?: string) => {
    const { clusterId } = nodes[0]!.scribe!;
    const secret = await Secret.from(given, previous);
    const security = await secret.securityOf({ clusterId, role: 'worker', id: 'test' }, [], silentLogger);
    secret.close();
    return { clusterId, security };
  };
  /** Whether the scribes have the code of `machine` with a signature that a worker with only the new secret trusts. */
  const isSignedAnew = async ({ module }: typeof FIRST): Promise<boolean> => {
    const { hash } = await bundleModule(module);
    const { credentials } = (await accessWith(NEW)).security;
    for await (const stored of readBundles(await accessWith(NEW, OLD), peers, hash, MAX_BUNDLE_BYTES))
      if (whyNotSigned(credentials, stored.bytes, signatureOf(stored)) === null) return true;
    return false;
  };
  /** Stores the code of `machine` on the scribes with a signature from `signer`, as a holder of `secret`. */
  const plant = async ({ module }: typeof FIRST, signer: string, secret: string): Promise<void> => {
    const { credentials } = (await accessWith(signer)).security;
    const { meta, bytes } = encodeBundle(await bundleModule(module), (content) => signCode(credentials, content));
    await writeObject(await accessWith(secret), peers, count, 'bundle', [bytes], meta);
  };
  return { peers, root, nodes, kill, restart, restartAll, untilAlarm, isSignedAnew, plant };
}

const WITH_OLD = ['--secret-file', join(files, 'old')];

test('the secret is changed node by node', async (context) => {
  const { peers, nodes, restart, restartAll, untilAlarm } = await clusterOf(context, 3);
  await restartAll({ secret: OLD });
  const client = await Client.connect({ workers: peers, secret: OLD });
  context.after(() => client.close());
  await write(client, 'a');

  await context.test('a node that drops the old secret too early says so, and so does the health checker', async () => {
    await untilSays(
      await restart(0, { secret: NEW }),
      /not of this secret; .* give the old one as the previous secret/,
    );
    await untilAlarm('other-secret', /previous secret/, OLD);
  });

  await context.test('a node with both secrets serves beside nodes that have only the old secret', async () => {
    await untilSays(await restart(0, BOTH), /^ready$/);
    await write(nodes[0]!.worker!, 'b');
    const both = ['--secret-file', join(files, 'new'), '--previous-secret-file', join(files, 'old')];
    await until('`status` to show the alarm', async () => {
      const { stdout } = await runHere('status', '--peers', peers.join(), ...both);
      return /: changing-secret: .*is not the secret of scribe/.test(stdout) || undefined;
    });
  });

  await context.test('a client with only the old secret is served, and named as a reason to keep it', async () => {
    for (const at of [1, 2]) await untilSays(await restart(at, BOTH), /^ready$/);
    await write(client, 'c');
    await untilAlarm('changing-secret', /^the previous secret is used by client client-\w+$/, NEW);
    await client.close();
  });

  await context.test('the old secret is dropped node by node once the health checker allows that', async () => {
    await untilAlarm('droppable-secret', /./, NEW);
    await using moved = await Client.connect({ workers: peers, ...BOTH });
    for (const at of [0, 1, 2]) {
      await untilSays(await restart(at, { secret: NEW }), /^ready$/);
      await write(moved, `${at}`);
    }
    assert.equal(await read(moved), 'abc012 by version 2');
  });

  await context.test('the old secret gives no access afterwards', async () => {
    await untilFails(
      /BAD_CERTIFICATE: a server runs at .* not of this secret/,
      'status',
      '--peers',
      peers.join(),
      ...WITH_OLD,
    );
  });
});

test('all nodes are restarted with only a new secret just after a deploy', async (context) => {
  const { nodes, restartAll, isSignedAnew, plant } = await clusterOf(context, 2);
  const strangers = machineOf(3);
  await restartAll({ secret: OLD, machine: FIRST });
  await write(nodes[0]!.worker!, 'a');
  await plant(strangers, 'x'.repeat(32), OLD);
  await restartAll({ secret: OLD });
  await until('the deploy', async () => (await read(nodes[0]!.worker!)).endsWith('2') || undefined);
  await restartAll({ secret: NEW });

  await context.test('the cluster serves its state, and trusts the code from before the deploy', async () => {
    assert.equal(await read(nodes[0]!.worker!), 'a by version 2');
    assert.equal(await isSignedAnew(FIRST), true);
  });

  await context.test("code that was signed under a stranger's secret stays untrusted", async () => {
    assert.equal(await isSignedAnew(strangers), false);
  });

  await context.test('code that is signed under the dropped secret later stays untrusted', async () => {
    await plant(strangers, OLD, NEW);
    await restartAll({ secret: NEW });
    assert.equal(await isSignedAnew(strangers), false);
  });
});

test('a leader with both secrets signs earlier code anew, although no scribe has been restarted', async (context) => {
  const { restart, isSignedAnew, plant } = await clusterOf(context, 1);
  const strangers = machineOf(3);
  await (await restart(0, { secret: OLD, roles: ['scribe'] })).started;
  await plant(FIRST, OLD, OLD);
  await plant(strangers, 'x'.repeat(32), OLD);
  const node = await restart(1, { ...BOTH, roles: ['worker'] });
  await until('the signatures', () => node.worker?.status().isCodeSigned || undefined);
  assert.deepEqual([await isSignedAnew(FIRST), await isSignedAnew(strangers)], [true, false]);
});

test('a host whose OpenSSL does not allow TLS 1.3', async (context) => {
  const { peers, root, nodes, restart, untilAlarm } = await clusterOf(context, 3);
  /** Starts the third peer as a process with this line in its openssl.cnf. */
  const startLimited = (limit: string) => {
    const text = `nodejs_conf = all\n[all]\nssl_conf = ssl\n[ssl]\nsystem_default = limits\n[limits]\n${limit}\n`;
    const configuration = `--openssl-config=${join(writeTree({ 'openssl.cnf': text }), 'openssl.cnf')}`;
    const flags = ['--dir', join(root, '2'), '--advertise', peers[2]!, '--peers', peers.join(), ...WITH_OLD];
    const child = spawn(process.execPath, [configuration, PROGRAM, 'scribe', ...flags], { env: environment() });
    const exited = once(child, 'exit');
    let log = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (log += chunk));
    return {
      untilLogs: (line: RegExp) => until(`${line}`, () => line.test(log) || undefined),
      [Symbol.asyncDispose]: async () => void (child.kill('SIGKILL') && (await exited)),
    };
  };
  for (const at of [0, 1]) await restart(at, { secret: OLD });

  await context.test('is named by both sides and by `check` while the cluster forms', async () => {
    await using limited = startLimited('Protocol = -TLSv1.3');
    await limited.untilLogs(/could not connect: the TLS handshake failed: .*TLS 1\.3/);
    await untilSays(nodes[0]!, /the TLS handshake failed: the other side does not allow TLS 1\.3/);
    const refused = () => nodes[0]!.security.credentials!.alarms.find(({ message }) => /TLS 1\.3/.test(message));
    await until('the alarm of the side that was dialled', refused);
    await untilFails(/TLS 1\.3/, 'check', '--peers', peers.join(), ...WITH_OLD);
  });

  // Node.js overrides `MaxProtocol` for its own sockets, so the cluster forms, and only the addon's handshakes fail.
  await context.test('is named by both sides and by the health checker if only native links fail', async () => {
    await using limited = startLimited('MaxProtocol = TLSv1.2');
    await limited.untilLogs(/could not connect: the TLS handshake failed: .*TLS 1\.3/);
    await untilAlarm('failed-handshake', /the other side does not allow TLS 1\.3/, OLD);
    await untilAlarm('refused-caller', /TLS 1\.3/, OLD);
  });
});
