/** Tests the key-value store's RESP server over real sockets, with `OrderedLog` in place of a cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterEach, test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createClient } from '@redis/client';
import { type RespServer, type RespServerOptions, startRespServer } from '../../../src/apps/kv/server.ts';
import { Session } from '../../../src/apps/kv/session.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { splitAddress } from '../../../src/net/address.ts';
import { LOOPBACK_ONLY } from '../../../src/net/security.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';
import { OrderedLog } from './ordered-log.ts';

const servers: RespServer[] = [];
const sockets: Socket[] = [];

async function start(options: Partial<RespServerOptions> = {}): Promise<{ server: RespServer; log: OrderedLog }> {
  const log = new OrderedLog();
  const server = await startRespServer({
    host: '127.0.0.1',
    port: 0,
    security: LOOPBACK_ONLY,
    worker: log,
    ...options,
  });
  servers.push(server);
  return { server, log };
}

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) await server.close();
});

async function open(server: RespServer): Promise<Socket> {
  const socket = connect(splitAddress(server.address));
  socket.on('error', () => {});
  sockets.push(socket);
  await once(socket, 'connect');
  return socket;
}

/** Sends `input`, and reads until `length` bytes have arrived or the server has ended the connection. */
async function talk(socket: Socket, input: string | Buffer, length: number): Promise<string> {
  if (input.length > 0) socket.write(input, 'latin1');
  let text = '';
  while (text.length < length) {
    const chunk: Buffer | null = socket.read();
    if (chunk !== null) text += chunk.toString('latin1');
    else if (socket.readableEnded) break;
    else await Promise.race([once(socket, 'readable'), once(socket, 'end')]);
  }
  return text;
}

const expectTalk = async (socket: Socket, input: string | Buffer, output: string): Promise<void> =>
  assert.equal(await talk(socket, input, output.length), output);

/** Sends `input`, and reads until the server ends the connection. */
const untilEnd = (socket: Socket, input: string | Buffer): Promise<string> => talk(socket, input, Number.MAX_VALUE);

const request = (...words: string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word, 'latin1')}\r\n${word}\r\n`).join('')}`;

const code = (expected: string) => (error: unknown) => isScriptoriumError(error) && error.code === expected;

test('inline requests are answered', async () => {
  const { server } = await start();
  const socket = await open(server);
  await expectTalk(socket, 'PING\r\nset k "a b\\x41\\n"\n\r\nget k\r\n', '+PONG\r\n+OK\r\n$5\r\na bA\n\r\n');
});

test('a request in array form is answered when it arrives byte by byte', async () => {
  const { server } = await start();
  const socket = await open(server);
  for (const byte of request('PING', 'slow')) {
    socket.write(byte);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await expectTalk(socket, '', '$4\r\nslow\r\n');
});

test('keys and values are binary-safe', async () => {
  const { server } = await start();
  const socket = await open(server);
  const every = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString('latin1');
  await expectTalk(socket, request('SET', every, every), '+OK\r\n');
  await expectTalk(socket, request('GET', every), `$256\r\n${every}\r\n`);
});

test('pipelined commands take effect and are answered in the order in which they were sent', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const input = [
    'SET a 1',
    'GET a',
    'SET a 2',
    'SET a 3',
    'PING x',
    'INCR a',
    'GET a',
    'STRLEN a',
    'PING',
    'DEL a',
    'GET a',
  ];
  await expectTalk(
    socket,
    input.map((line) => request(...line.split(' '))).join(''),
    '+OK\r\n$1\r\n1\r\n+OK\r\n+OK\r\n$1\r\nx\r\n:4\r\n$1\r\n4\r\n:1\r\n+PONG\r\n:1\r\n$-1\r\n',
  );
  assert.deepEqual(log.calls, [1], 'one round and one log entry for all');
});

test('C05 pipelined reads behind writes are answered in order however large their replies are', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const value = (number: number): string => String(number % 10).repeat(number % 3 === 0 ? 300_000 : 5000);
  let input = '';
  let output = '';
  for (let number = 0; number < 60; number++) {
    input += request('SET', 'a', value(number)) + request('GET', 'a') + request('STRLEN', 'a') + request('GETDEL', 'a');
    const text = value(number);
    output += `+OK\r\n$${text.length}\r\n${text}\r\n:${text.length}\r\n$${text.length}\r\n${text}\r\n`;
  }
  await expectTalk(socket, input, output);
  log.calls.length = 0;
  const small = Array.from({ length: 200 }, (_, number) => request('SET', 'a', `${number}`) + request('GET', 'a'));
  const replies = small.map((_, number) => `+OK\r\n$${String(number).length}\r\n${number}\r\n`);
  await expectTalk(socket, small.join(''), replies.join(''));
  assert.ok(log.calls.length < 10, `${log.calls.length} rounds`);
});

test('a transaction is one log entry if it is executed, and has no effect if it is aborted', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  await expectTalk(
    socket,
    'MULTI\r\nSET a 1\r\nINCR a\r\nGET a\r\nINCR a x\r\nEXEC\r\n',
    "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n-ERR wrong number of arguments for 'incr' command\r\n" +
      '-EXECABORT Transaction discarded because of previous errors.\r\n',
  );
  await expectTalk(socket, 'PING\r\nGET a\r\n', '+PONG\r\n$-1\r\n'); // a read after a PING needs no entry
  assert.equal(log.entries.length, 0);
  await expectTalk(
    socket,
    'MULTI\r\nSET a 1\r\nINCR a\r\nGET a\r\nSET b x\r\nINCR b\r\nEXEC\r\n',
    '+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n' +
      '*5\r\n+OK\r\n:2\r\n$1\r\n2\r\n+OK\r\n-ERR value is not an integer or out of range\r\n',
  );
  assert.equal(log.entries.length, 1);
  await expectTalk(socket, 'MULTI\r\nSET a 9\r\nDISCARD\r\nGET a\r\n', '+OK\r\n+QUEUED\r\n+OK\r\n$1\r\n2\r\n');
});

/** The lines that one connection sends, and their replies. `|` stands for CRLF, and `…` for omitted text. */
const SESSIONS: readonly (readonly [lines: string, replies: string])[] = [
  ['HELLO 4', '-NOPROTO unsupported protocol version|'],
  ['HELLO 3 AUTH default x|AUTH x|GET a', '-ERR …--engine|-ERR …--engine redis-server|$-1|'],
  ['ECHO hi|ECHO|CONFIG GET maxmemory', "$2|hi|-ERR wrong number of arguments for 'echo' command|*0|"],
  ['SELECT 1', "-ERR unknown command 'SELECT': …--engine redis-server|"],
  ['DEL a|GET a|HELLO 3|GETDEL a|CONFIG GET save|HELLO 2|GET a', ':0|$-1|%5|…|_|%1|$4|save|$0||*10|…|$-1|'],
  ['HELLO 3|MULTI|GET a|SET a $-1|GET a|EXEC', '%5|…|+OK|+QUEUED|+QUEUED|+QUEUED|*3|_|+OK|$3|$-1|'],
  ['INCR a|MULTI|INCR a|EXEC|MULTI|EXEC|EXEC', ':1|+OK|+QUEUED|*1|:2|+OK|*0|-ERR EXEC without MULTI|'],
  ['MULTI|INCR a|HELLO 3|EXEC|GET a', '+OK|+QUEUED|-ERR …|-EXECABORT …|$-1|'],
];

for (const [lines, replies] of SESSIONS) {
  test(`${lines.replaceAll('|', '; ')} is answered in order`, async () => {
    const { server } = await start();
    const text = await untilEnd(await open(server), `${lines.replaceAll('|', '\r\n')}\r\nQUIT\r\n`);
    const pattern = `${replies}+OK|`
      .split('…')
      .map((part) => part.replaceAll('|', '\r\n').replace(/[\\$*+?^()[\]]/g, '\\$&'));
    assert.match(text, new RegExp(`^${pattern.join('[^_]*?')}$`));
  });
}

test('C04: a command that is too large for the log is refused without affecting other commands', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const large = 'x'.repeat(1024 * 1024);
  const input = request('SET', 'a', '1') + request('SET', 'b', large) + request('SET', 'c', '3') + request('QUIT');
  const refusal = '-ERR this takes 1048597 bytes in the log, the bound is 1048576\r\n';
  assert.equal(await untilEnd(socket, input), `+OK\r\n${refusal}+OK\r\n+OK\r\n`);
  assert.ok(log.entries.every((entry) => entry.length < 1000));
  const half = request('SET', 'b', large.slice(500_000));
  assert.match(
    await untilEnd(await open(server), `MULTI\r\n${half}${half}EXEC\r\nDBSIZE\r\nQUIT\r\n`),
    /^\+OK\s+\+QUEUED\s+-ERR this takes .*\s+-EXECABORT .*\s+:2\s/,
  );
});

test('C12 the reply to a failure of the log says whether the command took effect', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const fail = (code: 'NO_LEADER' | 'OVERLOADED' | 'LEADERSHIP_LOST' | 'TOO_LARGE'): void => {
    log.failure = new ScriptoriumError(code, `because\r\n${code}`);
  };
  fail('NO_LEADER');
  await expectTalk(
    socket,
    'SET a 1\r\nGET a\r\n',
    '-CLUSTERDOWN because  NO_LEADER\r\n-CLUSTERDOWN because  NO_LEADER\r\n',
  );
  fail('OVERLOADED');
  await expectTalk(socket, 'SET a 1\r\n', '-TRYAGAIN because  OVERLOADED\r\n');
  fail('LEADERSHIP_LOST');
  await expectTalk(
    socket,
    'SET a 1\r\nGET a\r\n',
    '-UNKNOWN outcome: because  LEADERSHIP_LOST\r\n-TRYAGAIN because  LEADERSHIP_LOST\r\n',
  );
  await expectTalk(
    socket,
    'SET a 1\r\nGET a\r\nSET a 1\r\n',
    '-UNKNOWN outcome: because  LEADERSHIP_LOST\r\n-TRYAGAIN because  LEADERSHIP_LOST\r\n' +
      '-UNKNOWN outcome: because  LEADERSHIP_LOST\r\n',
  );
  fail('TOO_LARGE');
  await expectTalk(socket, 'SET a 1\r\n', '-ERR because  TOO_LARGE\r\n');
  log.failure = new ScriptoriumError('TOO_LARGE', 'dropped', { outcome: 'executed' });
  await expectTalk(socket, 'SET a 1\r\nPING\r\nSET a 2\r\n', '-ERR dropped\r\n+PONG\r\n-UNKNOWN outcome: dropped\r\n');
  log.failure = null;
  await expectTalk(socket, 'SET a 1\r\n', '+OK\r\n');
});

test('INFO replication reports the term and the leader, and calls every worker a master', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  assert.match(
    await talk(socket, 'INFO replication\r\n', 200),
    /role:master\r\n[\s\S]*term:7\r\n[\s\S]*leader_id:w1\r\n/,
  );
  const before = log.status();
  log.status = () => ({ ...before, role: 'learner', leader: { workerId: 'w2', address: '127.0.0.1:2' } });
  const text = await talk(await open(server), 'INFO replication\r\nQUIT\r\n', Number.MAX_VALUE);
  assert.match(text, /role:master\r\n[\s\S]*role:learner\r\n[\s\S]*term:7\r\n[\s\S]*leader_id:w2\r\n/);
});

const REFUSED: readonly (readonly [name: string, input: string, output: string])[] = [
  [
    'N01 a length that Redis refuses',
    '*2\r\n$3\r\nGET\r\n$536870913\r\n',
    '-ERR Protocol error: invalid bulk length\r\n',
  ],
  ['N01 a length of 2^32', '*1\r\n$4294967296\r\n', '-ERR Protocol error: invalid bulk length\r\n'],
  ['N05 more words than Redis takes', '*2147483648\r\n', '-ERR Protocol error: invalid multibulk length\r\n'],
  ['N05 a negative word length', '*1\r\n$-1\r\n', '-ERR Protocol error: invalid bulk length\r\n'],
  ['N03 a word of another type', '*1\r\n:1\r\n', "-ERR Protocol error: expected '$', got ':'\r\n"],
  ['N03 nested arrays', '*1\r\n*1\r\n', "-ERR Protocol error: expected '$', got '*'\r\n"],
  ['N03 a count that is no number', '*x\r\n', '-ERR Protocol error: invalid multibulk length\r\n'],
  [
    'N03 a word longer than declared',
    '*1\r\n$1\r\nabc\r\n',
    '-ERR Protocol error: expected CRLF after a bulk string\r\n',
  ],
  ['an open quote', 'GET "a\r\n', '-ERR Protocol error: unbalanced quotes in request\r\n'],
  ['an endless count', `*${'1'.repeat(70)}`, '-ERR Protocol error: too big mbulk count string\r\n'],
];

for (const [name, input, output] of REFUSED) {
  test(`${name} causes a protocol error after the earlier requests are answered`, async () => {
    const { server } = await start();
    assert.equal(await untilEnd(await open(server), `SET a 1\r\n${input}`), `+OK\r\n${output}`);
    await expectTalk(await open(server), 'GET a\r\n', '$1\r\n1\r\n');
  });
}

test('N01 a request beyond a limit gets an error that names the limit, and the connection stays open', async () => {
  const { server } = await start();
  const socket = await open(server);
  const large = 'x'.repeat(5_000_000);
  await expectTalk(
    socket,
    `${request('INCR', 'a')}${request('SET', 'b', large)}${request('INCR', 'a')}`,
    ':1\r\n-ERR a word of a request has at most 1048576 bytes, this one has 5000000\r\n:2\r\n',
  );
  await expectTalk(
    socket,
    `${large}\r\nGET b\r\n`,
    '-ERR a request typed as a line has at most 65536 bytes\r\n$-1\r\n',
  );
  const many = request('DEL', ...Array<string>(65_536).fill('a'));
  await expectTalk(
    socket,
    `MULTI\r\n${many}EXEC\r\nGET a\r\n`,
    '+OK\r\n-ERR a request has at most 65536 words, this one has 65537\r\n' +
      '-EXECABORT Transaction discarded because of previous errors.\r\n$1\r\n2\r\n',
  );
  assert.equal(
    await talk(socket, 'x'.repeat(70_000), 10),
    '-ERR a request typed as a line has at most 65536 bytes\r\n',
  );
});

test('N05 replies reach a client that keeps sending after the server has ended its connection', async () => {
  const { server } = await start();
  for (const last of ['QUIT\r\n', '*1\r\n:1\r\n']) {
    const socket = await open(server);
    socket.pause(); // like a busy program, the client reads only after it has sent everything
    const value = 'v'.repeat(100_000);
    socket.write(request('SET', 'a', value) + request('GET', 'a').repeat(5) + last);
    for (let sent = 0; sent < 100; sent++) if (!socket.write(value)) await once(socket, 'drain');
    const text = await untilEnd(socket, '');
    assert.equal(text.split(value).length, 6, 'five replies');
    assert.ok(socket.readableEnded);
  }
});

test('C05 the server stops reading from a client that never reads, and still serves others', async () => {
  const { server, log } = await start();
  const deaf = await open(server);
  deaf.pause();
  const value = 'v'.repeat(100_000);
  deaf.write(request('SET', 'big', value));
  let sent = 0;
  let taken = true;
  while (taken && sent < 200_000) {
    taken = deaf.write(request('GET', 'big').repeat(1000));
    sent += 1000;
    await new Promise((resolve) => setImmediate(resolve));
  }
  await expectTalk(await open(server), 'STRLEN big\r\n', ':100000\r\n');
  const reads = log.calls.filter((call) => call === 'read').length;
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  assert.ok(log.calls.filter((call) => call === 'read').length <= reads + 50);
  assert.ok(reads < sent);
});

test('C05 the server fetches large replies from the log only as fast as the client reads them', async () => {
  const { server, log } = await start();
  const deaf = await open(server);
  deaf.pause();
  const others = await open(server);
  const value = 'v'.repeat(1024 * 1024 - 64);
  await expectTalk(others, request('SET', 'big', value), '+OK\r\n');
  deaf.write(request('GET', 'big').repeat(100));
  const reads = (): number => log.calls.filter((call) => call === 'read').length;
  while (reads() < 2) await new Promise((resolve) => setImmediate(resolve));
  for (let turn = 0; turn < 100; turn++) await expectTalk(others, request('STRLEN', 'big'), ':1048512\r\n');
  assert.ok(reads() < 100 + 50, `the log was asked ${reads()} times`);
  const reply = `$${value.length}\r\n${value}\r\n`;
  assert.equal((await talk(deaf, '', 100 * reply.length)).length, 100 * reply.length);
});

test('C05 a pipeline that stops at large replies does not propose its remainder repeatedly', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const value = 'v'.repeat(17_000);
  await expectTalk(socket, request('SET', 'big', value), '+OK\r\n');
  log.entries.length = 0;
  const input = 'SET a 1\r\nGET big\r\n'.repeat(100) + 'SET a 2\r\n'.repeat(500);
  await expectTalk(socket, input, `+OK\r\n$17000\r\n${value}\r\n`.repeat(100) + '+OK\r\n'.repeat(500));
  assert.ok(Buffer.concat(log.entries).length < 10 * input.length);
  assert.ok(log.entries.length < 120, 'the rounds grow again');
});

test('C05 a flood of INFO requests is answered without blocking the event loop', async (context) => {
  const { server, log } = await start();
  const status = context.mock.method(log, 'status');
  const interpret = context.mock.method(Session.prototype, 'interpret').mock;
  let hasEnded = false;
  const replies = untilEnd((await open(server)).end('INFO\n'.repeat(5000)), '').finally(() => (hasEnded = true));
  let turns = 0;
  let maxRequests = 0;
  for (; !hasEnded; turns++) {
    interpret.resetCalls();
    await new Promise((resolve) => setImmediate(resolve));
    maxRequests = Math.max(maxRequests, interpret.callCount());
  }
  assert.equal((await replies).split('# Replication').length, 5001);
  assert.ok(maxRequests <= 2048, `${maxRequests} requests in one turn`);
  assert.ok(status.mock.callCount() <= turns);
});

test('N05 a waiting command does not keep its network buffers in memory', async (context) => {
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  const usedBytes = (): number => {
    for (let round = 0; round < 2; round++) collect(); // the second collection waits for the first to free its buffers
    return process.memoryUsage().arrayBuffers + process.memoryUsage().heapUsed;
  };
  const padded = Buffer.from(`${request('DBSIZE')}${' '.repeat(65_000)}\r\n`.repeat(300));
  const tiny = Buffer.from(request('DEL', ...Array<string>(1000).fill('')).repeat(200));
  const { interpret } = Session.prototype; // not mocked, since a mock keeps its arguments
  context.after(() => (Session.prototype.interpret = interpret));
  for (const parts of [['MULTI\r\n', padded], ['MULTI\r\n', tiny], [padded]]) {
    const { server, log } = await start();
    let answer = (): void => {};
    const answered = new Promise<void>((resolve) => (answer = resolve));
    log.read = (query) => answered.then(() => OrderedLog.prototype.read.call(log, query));
    const socket = await open(server);
    const before = usedBytes();
    for (const part of parts) socket.write(part);
    socket.resume().write('QUIT\r\n');
    const grownBytes = await new Promise<number>((resolve) => {
      Session.prototype.interpret = function (words) {
        if (String(words) === 'QUIT') resolve(usedBytes() - before);
        return interpret.call(this, words);
      };
    });
    answer();
    assert.ok(grownBytes < 8_000_000, `${grownBytes} bytes`);
  }
});

test('N12 a connection beyond the limit is refused with an error', async () => {
  const { server, log } = await start({ maxConnections: 2 });
  const clients = [await open(server), await open(server)];
  for (const client of clients) await expectTalk(client, 'PING\r\n', '+PONG\r\n');
  assert.equal(await untilEnd(await open(server), ''), '-ERR max number of clients reached\r\n');
  assert.equal(log.alarms.list()[0]?.code, 'full-port');
  for (const client of clients) await expectTalk(client, 'PING\r\n', '+PONG\r\n');
});

test('N12 a connection without a complete request is closed to admit a new one at the limit', async () => {
  const { server } = await start({ maxConnections: 2 });
  const client = await open(server);
  await expectTalk(client, 'PING\r\n', '+PONG\r\n');
  const silent = [await open(server)];
  for (const half of ['', '*2\r\n$3\r\nGET', 'PI']) {
    const first = silent.shift() as Socket;
    const next = await open(server);
    next.write(half);
    silent.push(next);
    assert.equal(await untilEnd(first, ''), '');
  }
  await expectTalk(silent[0] as Socket, 'NG\r\n', '+PONG\r\n');
  await expectTalk(client, 'PING\r\n', '+PONG\r\n');
});

test('a client that closes its side after its last request gets all replies', async () => {
  const { server } = await start();
  const socket = await open(server);
  socket.end('SET a 1\r\nGET a\r\nQUIT\r\nGET a\r\n');
  assert.equal(await untilEnd(socket, ''), '+OK\r\n$1\r\n1\r\n+OK\r\n');
});

test('closing the server ends its connections after their pending replies', async () => {
  const { server } = await start();
  const busy = await open(server);
  const idle = await open(server);
  await expectTalk(busy, 'PING\r\n', '+PONG\r\n');
  busy.write('SET a 1\r\n');
  await once(busy, 'readable');
  const ended = Promise.all([untilEnd(busy, ''), untilEnd(idle, '')]);
  await server.close();
  assert.deepEqual(await ended, ['+OK\r\n', '']);
});

test('closing the server waits for a slow reply', async (context) => {
  const { server, log } = await start();
  const proposeBatch = log.proposeBatch.bind(log);
  context.mock.method(log, 'proposeBatch', async (commands: readonly Uint8Array[]) => {
    void server.close();
    await new Promise((resolve) => setTimeout(resolve, 700)); // a commit that has to wait for an election
    return await proposeBatch(commands);
  });
  assert.equal(await untilEnd(await open(server), 'INCR a\r\n'), ':1\r\n');
});

test('the server refuses to start on a port in use', async () => {
  const { server } = await start();
  await assert.rejects(start(splitAddress(server.address)), code('PORT_IN_USE'));
});

test('the server refuses to start without TLS on a host that is not loopback', async () => {
  for (const host of ['0.0.0.0', '::', '10.0.0.1', 'example.org'])
    await assert.rejects(start({ host }), code('BAD_OPTION'));
});

test("M15: only commands that need more memory are refused when the leader's memory is full", async () => {
  const { server, log } = await start();
  const socket = await open(server);
  await expectTalk(socket, 'SET a 1\r\nSET b 2\r\nSET c 3\r\n', '+OK\r\n'.repeat(3));
  log.isFull = true;
  const full = "-OOM command not allowed when the leading worker's memory is full.\r\n";
  await expectTalk(socket, 'SET d 4\r\n', full);
  await expectTalk(socket, 'APPEND a 5\r\nSET d 4\r\nDEL a\r\nGET b\r\n', `${full}${full}:1\r\n$1\r\n2\r\n`);
  await expectTalk(socket, 'MULTI\r\nDEL b\r\nSET d 4\r\nEXEC\r\n', `+OK\r\n+QUEUED\r\n+QUEUED\r\n${full}`);
  await expectTalk(socket, 'MULTI\r\nDEL b\r\nEXEC\r\nDBSIZE\r\n', '+OK\r\n+QUEUED\r\n*1\r\n:1\r\n:1\r\n');
});

test('the server admits node-redis over TLS only with a client certificate', async (context) => {
  const authority = await newAuthority();
  const credentials = await Credentials.open(await certified(authority, { role: 'worker', id: 'w1' }), silentLogger);
  context.after(() => credentials.close());
  const { port } = splitAddress((await start({ security: { credentials, insecure: false } })).server.address);
  const transact = async (role: 'client' | 'scribe', showsCertificate: boolean) => {
    const own = await certified(authority, { role, id: 'app' });
    const file = (name: string): string => readFileSync(join(own, name), 'utf8');
    const tls = { ca: file('ca.crt'), ...(showsCertificate && { key: file('tls.key'), cert: file('tls.crt') }) };
    const client = createClient({ socket: { host: 'localhost', port, tls: true, reconnectStrategy: false, ...tls } });
    await client.on('error', () => {}).connect();
    const replies = await client.multi().incr('n').get('none').exec();
    client.destroy();
    return replies;
  };
  await assert.rejects(transact('client', false));
  await assert.rejects(transact('scribe', true));
  assert.deepEqual(await transact('client', true), [1, null]);
});
