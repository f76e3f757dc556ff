/** Tests links with TLS over real sockets: who is admitted, under which name, and how certificates change. */

import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import { after, before, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect as connectSecurely, createSecureContext, type SecureContext } from 'node:tls';
import { silentLogger } from '../../../src/base/log.ts';
import { descriptorLimit, reserveDescriptors } from '../../../src/net/descriptor-budget.ts';
import { LOG_READER } from '../../../src/net/links/permission.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { openPort } from '../../../src/net/port.ts';
import type { CertifiedName } from '../../../src/net/tls/certified-name.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import type { CertificateWithKey } from '../../../src/net/tls/issue.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { rotation } from '../../harness/rotation.ts';
import { MESSAGES } from '../../wire/samples.ts';
import { certified, newAuthority, writeCertificate } from '../tls/certified.ts';
import { LinkNode, type NodeOptions } from './link-nodes.ts';

let authority: CertificateWithKey;
const opened: Credentials[] = [];
const nodes: LinkNode[] = [];

before(async () => {
  authority = await newAuthority();
});
after(async () => {
  await Promise.all(nodes.map((node) => node.links.close()));
  for (const credentials of opened) credentials.close();
});

/** Creates a node that uses the certificate in `directory`. By default, a certificate is issued for the node. */
async function node(
  role: NodeOptions['role'],
  key: string,
  { directory, isOptional = false, ...more }: Partial<NodeOptions> & { directory?: string; isOptional?: boolean } = {},
): Promise<LinkNode> {
  const id = more.id ?? `node-${key}`;
  const place = directory ?? (await certified(authority, { role, id }));
  if (isOptional) writeFileSync(join(place, 'optional'), '');
  const credentials = await Credentials.open(place, { ...silentLogger, warn: (...line) => made.log.warn(...line) });
  opened.push(credentials);
  const made: LinkNode = new LinkNode({
    transport: await selectTransport('auto', { credentials, insecure: false }),
    role,
    key,
    ...more,
  });
  nodes.push(made);
  return made;
}

async function plainNode(role: NodeOptions['role'], key: string): Promise<LinkNode> {
  const made = new LinkNode({ transport: await selectTransport('auto'), role, key });
  nodes.push(made);
  return made;
}

const untilLogged = (at: LinkNode, pattern: RegExp): Promise<void> =>
  at.until(() => at.logged.some((line) => pattern.test(line)));

test('N09: a scribe and a worker connect when one authority has issued their certificates', async () => {
  const scribe = await node('scribe', 'a0');
  const worker = await node('worker', 'b0');
  worker.want(await scribe.listen());
  await Promise.all([worker.untilCount('up', 1), scribe.untilCount('up', 1)]);
  worker.links.send(scribe.key, MESSAGES.probe);
  await scribe.untilCount('message', 1);
});

test('N09: a scribe refuses a caller whose certificate is missing, foreign or for another identity', async () => {
  const scribe = await node('scribe', 'a1');
  const address = await scribe.listen();
  const other = await newAuthority();
  const attempts: [Promise<LinkNode>, RegExp][] = [
    [plainNode('worker', 'b1'), /BAD_CERTIFICATE/],
    [
      node('worker', 'b2', { directory: await certified(other, { role: 'worker', id: 'node-b2' }, [authority]) }),
      /BAD_CERT/,
    ],
    [
      node('worker', 'b3', { directory: await certified(authority, { role: 'worker', id: 'w9' }) }),
      /worker w9 is not for/,
    ],
    [
      node('scribe', 'a2', { directory: await certified(authority, { role: 'scribe', id: 'a9' }) }),
      /scribe a9 is not for/,
    ],
    [
      node('scribe', 'a3', { directory: await certified(authority, { role: 'admin', id: 'node-a3' }) }),
      /is not for scribe/,
    ],
    [
      node('worker', 'b4', {
        directory: await certified(authority, { role: 'worker', id: 'node-b4', clusterId: '9'.repeat(32) }),
      }),
      /cluster 9999/,
    ],
  ];
  for (const [made, reason] of attempts) {
    const intruder = await made;
    intruder.want(address);
    await untilLogged(scribe, reason);
    await intruder.links.close();
  }
  assert.equal(scribe.count('up'), 0);
});

test("a worker refuses a scribe that presents another scribe's certificate", async () => {
  const impostor = await node('scribe', 'a4', {
    directory: await certified(authority, { role: 'scribe', id: 'a9' }),
  });
  const worker = await node('worker', 'b5');
  worker.want(await impostor.listen());
  await untilLogged(worker, /scribe a9 is not for scribe node-a4/);
  assert.equal(worker.count('up'), 0);
});

test('a client certificate allows reading the log, and any other message closes the link', async () => {
  const scribe = await node('scribe', 'a5');
  const directory = await certified(authority, { role: 'client', id: 'app' });
  const reader = await node('worker', 'b6', { directory, id: LOG_READER });
  reader.want(await scribe.listen());
  await reader.untilCount('up', 1);
  reader.links.send(scribe.key, MESSAGES.read);
  await scribe.untilCount('message', 1);
  reader.links.send(scribe.key, MESSAGES.vote);
  await scribe.untilCount('down', 1);
  assert.equal(scribe.count('message'), 1);
});

test('N12: a scribe limits log readers so that workers and other clients can still connect', async () => {
  reserveDescriptors(descriptorLimit() - 18); // Allows eight links: seven for clients, at most six for one client.
  const scribe = await node('scribe', 'a9').finally(() => reserveDescriptors(null));
  const address = await scribe.listen();
  let readers = 0;
  const read = async (id: string): Promise<LinkNode> => {
    const directory = await certified(authority, { role: 'client', id });
    const reader = await node('worker', `d${readers++}`, { directory, id: LOG_READER });
    reader.want(address);
    await reader.until(() => reader.events.length > 0);
    return reader;
  };
  const refusalOf = async (id: string): Promise<string> => {
    const { links, logged } = await read(id);
    await links.close();
    while (scribe.links.status().accepted > scribe.count('up')) await nextTurn();
    return logged.join();
  };
  for (let count = 0; count < 6; count += 1) await read('greedy');
  assert.match(await refusalOf('greedy'), /client greedy has 6 links already/);
  assert.equal((await read('other')).count('up'), 1);
  assert.match(await refusalOf('third'), /too many links/);
  const worker = await node('worker', 'bb');
  worker.want(address);
  await worker.untilCount('up', 1);
});

test('N10: a worker closes its links one at a time when their authority is removed', async () => {
  const next = await newAuthority();
  const directory = await certified(next, { role: 'worker', id: 'node-bc' }, [authority, next]);
  const worker = await node('worker', 'bc', { directory });
  const addresses: string[] = [];
  for (const key of ['aa', 'ab', 'ac']) {
    const own = await certified(authority, { role: 'scribe', id: `node-${key}` }, [authority, next]);
    addresses.push(await (await node('scribe', key, { directory: own })).listen());
  }
  worker.want(...addresses);
  await worker.untilCount('up', 3);
  writeFileSync(join(directory, 'ca.crt'), next.certificate);
  const ended = (): number => worker.logged.filter((line) => line.startsWith('a connection was ended')).length;
  await worker.until(() => ended() > 0);
  assert.equal(ended(), 1);
  await worker.untilCount('down', 3);
});

test('N10: a scribe closes and refuses the link of a worker whose authority it no longer trusts', async () => {
  const next = await newAuthority();
  const directory = await certified(next, { role: 'scribe', id: 'node-ad' }, [authority, next]);
  const scribe = await node('scribe', 'ad', { directory });
  const former = await certified(authority, { role: 'worker', id: 'node-bd' }, [authority, next]);
  (await node('worker', 'bd', { directory: former })).want(await scribe.listen());
  await scribe.untilCount('up', 1);
  writeFileSync(join(directory, 'ca.crt'), next.certificate);
  await scribe.untilCount('down', 1);
  await untilLogged(scribe, /handshake failed/);
  assert.equal(scribe.count('up'), 1);
});

test('N10: certificates can change while links are open', async (context) => {
  const directories = await Promise.all([
    certified(authority, { role: 'scribe', id: 'node-a6' }),
    certified(authority, { role: 'worker', id: 'node-b7' }),
  ]);
  const [own, others] = directories;
  const scribe = await node('scribe', 'a6', { directory: own });
  const worker = await node('worker', 'b7', { directory: others });
  const address = await scribe.listen();
  worker.want(address);
  await Promise.all([worker.untilCount('up', 1), scribe.untilCount('up', 1)]);

  // Another authority signs the scribe's new certificate; both are trusted while the change goes on.
  const next = await newAuthority();
  const changed = new Promise<void>((resolve) => opened.find((it) => it.directory === own)!.onChange(resolve));
  writeFileSync(join(others, 'ca.crt'), authority.certificate + next.certificate);
  const trusts = new Promise<void>((resolve) => opened.find((it) => it.directory === others)!.onChange(resolve));
  await writeCertificate(own, next, { role: 'scribe', id: 'node-a6' } satisfies Partial<CertifiedName>, [
    authority,
    next,
  ]);
  await Promise.all([changed, trusts]);
  const late = await node('worker', 'b8', { directory: await certified(next, { role: 'worker', id: 'node-b8' }) });

  await context.test('a scribe serves its new certificate and keeps its open links', async () => {
    late.want(address);
    await late.untilCount('up', 1);
    assert.equal(scribe.count('down'), 0, 'the change has ended a link');
  });

  await context.test('a scribe closes only the link whose certificate is revoked', async () => {
    const { serialNumber } = new X509Certificate(readFileSync(join(others, 'tls.crt')));
    writeFileSync(join(own, 'revoked'), `# lost laptop\n${serialNumber.toLowerCase()}\n`);
    await scribe.untilCount('down', 1);
    await untilLogged(scribe, /node-b7 was withdrawn/);
    assert.equal(late.count('down'), 0, 'another worker lost its link as well');
  });
});

test('N10: a key that does not match its certificate causes a warning on reload and an error on open', async () => {
  const directory = await certified(authority, { role: 'scribe', id: 'a' });
  const other = await certified(authority, { role: 'scribe', id: 'a' });
  const lines: string[] = [];
  const warned = new Promise<void>((resolve) => {
    const warn = (fields: object): void => {
      lines.push(JSON.stringify(fields));
      resolve();
    };
    void Credentials.open(directory, { ...silentLogger, warn }).then((credentials) => {
      opened.push(credentials);
      copyFileSync(join(other, 'tls.key'), join(directory, 'tls.key'));
    });
  });
  await warned;
  assert.match(lines[0]!, /tls.key does not fit tls.crt/);
  await assert.rejects(Credentials.open(directory, silentLogger), { code: 'BAD_CERTIFICATE', message: /does not fit/ });
});

test('N10: opening credentials fails with the path of a missing file', async () => {
  await assert.rejects(Credentials.open('/nowhere', silentLogger), {
    code: 'BAD_CERTIFICATE',
    message: /\/nowhere\/tls.key/,
  });
});

test('servers with optional certificates connect to servers with and without certificates', async () => {
  const scribe = await node('scribe', 'a7', { isOptional: true });
  const late = await plainNode('scribe', 'a8');
  const worker = await node('worker', 'b9', { isOptional: true });
  const old = await plainNode('worker', 'ba');
  const addresses = [await scribe.listen(), await late.listen()];
  worker.want(...addresses);
  old.want(...addresses);
  await Promise.all([worker.untilCount('up', 2), old.untilCount('up', 2)]);
});

// Fuzzing: callers without a certificate of the cluster connect to a port that requires such a certificate.

const CALLERS = 2000;
/** Callers of each kind that do a full handshake, for every 48 cheap callers. They are 4 % of all callers. */
const WHOLE_HANDSHAKES = 1;
/** The start of a TLS record with a ClientHello. */
const TLS_RECORD = [0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3];

const keysIn = (directory: string): SecureContext =>
  createSecureContext({
    key: readFileSync(join(directory, 'tls.key')),
    cert: readFileSync(join(directory, 'tls.crt')),
  });

/** The bytes with which Node begins a TLS handshake. */
async function clientHello(): Promise<Buffer> {
  const sent = new PassThrough();
  const caller = connectSecurely({ socket: Duplex.from({ readable: new PassThrough(), writable: sent }) });
  caller.on('error', () => {});
  const [hello] = (await once(sent, 'data')) as [Buffer];
  caller.destroy();
  return hello;
}

async function closed(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  socket.resume();
  if (!socket.closed) await once(socket, 'close').catch(() => {});
}

test(`N09 N11 N17: a port admits none of ${CALLERS} callers that lack a certificate of the cluster`, async (context) => {
  const authority = await newAuthority();
  const credentials = await Credentials.open(await certified(authority, { role: 'scribe', id: 'a' }), silentLogger);
  const guests: string[] = [];
  const causes = new Set<string | undefined>();
  const port = await openPort({
    host: '127.0.0.1',
    port: 0,
    security: { credentials, insecure: false },
    capacity: 1000,
    hasLoginTimeout: true,
    connected: (socket, name) => {
      guests.push(`${name?.role}/${name?.id}`);
      socket.end();
    },
    refused: (_remote, { cause }) => void causes.add((cause as NodeJS.ErrnoException | undefined)?.code),
    refusal: (reason) => reason,
  });
  context.after(async () => {
    await port.close();
    credentials.close();
  });
  const { host } = port;
  const address = { host, port: port.port };
  const random = new Random(rotation.seed);
  const foreign = keysIn(await certified(await newAuthority(), { role: 'scribe', id: 'b' }));
  const anonymous = createSecureContext();
  const secure = (secureContext: SecureContext): Socket =>
    connectSecurely({ ...address, secureContext, rejectUnauthorized: false });
  const plain = (bytes: Uint8Array | string): Socket => {
    const socket = connect(address);
    socket.end(bytes);
    return socket;
  };
  const noise = (length: number): number[] => Array.from({ length }, () => random.integer(0, 256));
  const hello = await clientHello();
  const changedHello = (): Buffer => {
    const bytes = Buffer.from(hello);
    bytes[random.integer(0, bytes.length)]! ^= 1 << random.integer(0, 8);
    return bytes;
  };
  /** Each kind of caller, with the number of its callers that connect at once. */
  const kinds: readonly (readonly [number, () => Socket])[] = [
    [11, () => plain(Buffer.from(noise(200)))],
    [11, () => plain(Buffer.from([...TLS_RECORD, ...noise(194)]))],
    [11, () => plain('GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')],
    [11, () => plain(hello.subarray(0, random.integer(1, hello.length)))],
    [4, () => plain(changedHello())],
    [WHOLE_HANDSHAKES, () => secure(anonymous)],
    [WHOLE_HANDSHAKES, () => secure(foreign)],
  ];
  const callers = kinds.flatMap(([count, call]) => new Array<() => Socket>(count).fill(call));
  for (let count = 0; count < CALLERS; count += callers.length) {
    await Promise.all(callers.map((call) => closed(call())));
    assert.ok(!causes.has('ERR_TLS_HANDSHAKE_TIMEOUT'), 'a caller that has stopped sending is not waited for');
  }
  // This port admits no scribe. Only the port for links does.
  await closed(secure(keysIn(await certified(authority, { role: 'scribe', id: 'b' }))));
  assert.deepEqual(guests, []);
  await closed(secure(keysIn(await certified(authority, { role: 'worker', id: 'w1' }))));
  assert.deepEqual(guests, ['worker/w1']);
});

test('N12: a port that is full of idle clients still admits an admin', async (context) => {
  const credentials = await Credentials.open(await certified(authority, { role: 'worker', id: 'w' }), silentLogger);
  const reported = new Set<string>();
  const port = await openPort({
    host: '127.0.0.1',
    port: 0,
    security: { credentials, insecure: false },
    capacity: 2,
    alarms: { raise: ({ code }) => void reported.add(code) },
    hasLoginTimeout: true,
    connected: (socket) => {
      port.admit(socket);
      socket
        .on('end', () => socket.end())
        .resume()
        .write('hello');
    },
  });
  const served: boolean[] = [];
  for (const role of ['client', 'client', 'client', 'admin', 'client'] as const) {
    const secureContext = keysIn(await certified(authority, { role }));
    const socket = connectSecurely({ host: port.host, port: port.port, secureContext, rejectUnauthorized: false });
    context.after(() => socket.destroy());
    socket.on('error', () => {});
    served.push(
      await new Promise((resolve) => socket.on('data', () => resolve(true)).on('close', () => resolve(false))),
    );
  }
  context.after(() => port.close().then(() => credentials.close()));
  assert.deepEqual(served, [true, true, false, true, false]);
  assert.deepEqual([...reported], ['full-port']);
});
