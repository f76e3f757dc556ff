import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { type RespServer, type RespServerOptions, startRespServer } from '../../../src/apps/kv/server/resp-server.ts';
import createKeyValueStore from '../../../src/apps/kv/store/machine.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { madeUpWorker } from '../../harness/made-up-status.ts';
import { OrderedLog } from './ordered-log.ts';

const STATUS = madeUpWorker({ workerId: 'w1', role: 'leader', term: 7, tailIndex: 5, commitIndex: 5, appliedIndex: 4 });

const WRONG_PASSWORD = '-WRONGPASS invalid username-password pair or user is disabled.';
const NO_DATABASE = '-ERR DB index is out of range';
const servers: RespServer[] = [];
const sockets: Socket[] = [];

async function start(options: Partial<RespServerOptions> = {}): Promise<{ server: RespServer; log: OrderedLog }> {
  const log = new OrderedLog(createKeyValueStore());
  const server = await startRespServer({
    port: 0,
    service: log,
    describe: () => STATUS,
    clock: { now: () => log.clockMillis, aheadMillis: 0 },
    log: silentLogger,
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
  const socket = connect(server.port, '127.0.0.1');
  socket.on('error', () => {});
  sockets.push(socket);
  await once(socket, 'connect');
  return socket;
}

/** Sends `input` and reads until `length` bytes have come or the other side ended. */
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

/** Everything up to the end of the connection. */
const untilEnd = (socket: Socket, input: string | Buffer): Promise<string> => talk(socket, input, Number.MAX_VALUE);

const request = (...words: string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word, 'latin1')}\r\n${word}\r\n`).join('')}`;

test('inline requests and arrays are answered, also when they come byte by byte', async () => {
  const { server } = await start();
  const socket = await open(server);
  await expectTalk(socket, 'PING\r\nset k "a b\\x41\\n"\n\r\nget k\r\n', '+PONG\r\n+OK\r\n$5\r\na bA\n\r\n');
  for (const byte of request('ECHO', 'slow')) {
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

test('pipelined reads see the writes before them and not those after them, and replies keep their order', async () => {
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
  let [input, output] = ['', ''];
  for (let number = 0; number < 60; number++) {
    input +=
      request('SET', 'a', value(number)) + request('GET', 'a') + request('STRLEN', 'a') + request('GETSET', 'a', 'x');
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

test('a transaction is one entry; a read inside it sees its writes', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  await expectTalk(
    socket,
    'MULTI\r\nSET a 1\r\nINCR a\r\nGET a\r\nINCR a x\r\nEXEC\r\n',
    "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n-ERR wrong number of arguments for 'incr' command\r\n" +
      '-EXECABORT Transaction discarded because of previous errors.\r\n',
  );
  await expectTalk(socket, 'PING\r\nGET a\r\n', '+PONG\r\n$-1\r\n'); // a read behind a known reply needs no entry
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

test('WATCH makes EXEC fail when a watched key was changed by another client', async () => {
  const { server } = await start();
  const [one, two] = [await open(server), await open(server)];
  await expectTalk(one, 'SET a 1\r\nWATCH a b\r\nGET a\r\n', '+OK\r\n+OK\r\n$1\r\n1\r\n');
  await expectTalk(two, 'SET b 1\r\n', '+OK\r\n');
  await expectTalk(one, 'MULTI\r\nSET a 2\r\nEXEC\r\nGET a\r\n', '+OK\r\n+QUEUED\r\n*-1\r\n$1\r\n1\r\n');
  await expectTalk(one, 'WATCH a\r\nMULTI\r\nSET a 2\r\nEXEC\r\n', '+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n');
  await expectTalk(
    one,
    'WATCH a\r\nSET a 3\r\nUNWATCH\r\nMULTI\r\nGET a\r\nEXEC\r\n',
    '+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n3\r\n',
  );
});

/** Each row is sent on a connection of its own; the replies are those of Redis 7. */
const SESSIONS: readonly (readonly [lines: string, replies: string])[] = [
  ['AUTH default x|HELLO 2 AUTH default x SETNAME joe|CLIENT GETNAME', '+OK|*14|…|$3|joe|'],
  ['AUTH other x|HELLO 3 AUTH other x', `${WRONG_PASSWORD}|${WRONG_PASSWORD}|`],
  ['HELLO 3 SETNAME', "-ERR Syntax error in HELLO option 'SETNAME'|"],
  ['HELLO 4', '-NOPROTO unsupported protocol version|'],
  ['GET a|HELLO 3|GET a|MGET a b|CLIENT GETNAME|CONFIG GET port', '$-1|%7|…|_|*2|_|_|_|%1|$4|port|…'],
  ['HELLO 3|WATCH a|SET a 1|MULTI|GET a|EXEC|HELLO 2|GET b', '%7|…|+OK|+OK|+OK|+QUEUED|_|*14|…|$-1|'],
  ['HELLO 3|MULTI|GET a|SET a $-1|GET a|EXEC', '%7|…|+OK|+QUEUED|+QUEUED|+QUEUED|*3|_|+OK|$3|$-1|'],
  [
    'MULTI|PING|ECHO x|SELECT 0|UNWATCH|CLIENT GETNAME|EXEC',
    '+OK|+QUEUED|+QUEUED|+QUEUED|+QUEUED|+QUEUED|*5|+PONG|$1|x|+OK|+OK|$-1|',
  ],
  ['MULTI|PING|SET a 1|ECHO x|GET a|EXEC', '+OK|+QUEUED|+QUEUED|+QUEUED|+QUEUED|*4|+PONG|+OK|$1|x|$1|1|'],
  ['SET a 0|SELECT 1|GET a|SET a 1|GET a|SELECT 0|GET a', '+OK|+OK|$-1|+OK|$1|1|+OK|$1|0|'],
  ['SELECT 16|SELECT -1|SELECT x', `${NO_DATABASE}|${NO_DATABASE}|-ERR value is not an integer or out of range|`],
  [
    'MULTI|SET a 0|SELECT 3|SET a 3|SELECT 16|EXEC|GET a|SELECT 0|GET a',
    `+OK|+QUEUED|+QUEUED|+QUEUED|+QUEUED|*4|+OK|+OK|+OK|${NO_DATABASE}|$1|3|+OK|$1|0|`,
  ],
  ['MULTI|SET a 0|SELECT 3|EXEC|SELECT 0|SET a 1|GET a', '+OK|+QUEUED|+QUEUED|*2|+OK|+OK|+OK|+OK|$1|1|'],
  ['WATCH a|SET a 0|MULTI|SELECT 3|EXEC|GET a', '+OK|+OK|+OK|+QUEUED|*-1|$1|0|'],
  ['MULTI|SELECT 3|EXEC|SET a 3|SELECT 0|GET a', '+OK|+QUEUED|*1|+OK|+OK|+OK|$-1|'],
  ['SELECT 2|WATCH a|SELECT 0|SET a 0|MULTI|GET a|EXEC', '+OK|+OK|+OK|+OK|+OK|+QUEUED|*1|$1|0|'],
  ['SELECT 2|WATCH a|SET a 1|DEL a|SELECT 0|MULTI|GET a|EXEC', '+OK|+OK|+OK|:1|+OK|+OK|+QUEUED|*-1|'],
  ['SELECT 2|SET a 1|RESET|GET a', '+OK|+OK|+RESET|$-1|'],
  [
    'ROLE|CLIENT NO-EVICT on|CLIENT NO-TOUCH x|CLIENT SETINFO LIB-NAME x',
    '*3|$6|master|:0|*0|+OK|-ERR syntax error|+OK|',
  ],
];

for (const [lines, replies] of SESSIONS) {
  test(`${lines.replaceAll('|', '; ')} is answered as by Redis`, async () => {
    const { server } = await start();
    const text = await untilEnd(await open(server), `${lines.replaceAll('|', '\r\n')}\r\nQUIT\r\n`);
    const pattern = `${replies}+OK|`
      .split('…')
      .map((part) => part.replaceAll('|', '\r\n').replace(/[\\$*+?^()[\]]/g, '\\$&'));
    assert.match(text, new RegExp(`^${pattern.join('[^_]*?')}$`));
  });
}

test('CLIENT LIST tells who is connected, by which library, and where', async () => {
  const { server } = await start();
  const [one, two] = [await open(server), await open(server)];
  await expectTalk(one, 'CLIENT SETINFO LIB-NAME lib\r\nSELECT 4\r\nCLIENT SETNAME joe\r\n', '+OK\r\n+OK\r\n+OK\r\n');
  const text = await untilEnd(two, 'CLIENT LIST TYPE normal\r\nCLIENT LIST ID 2\r\nQUIT\r\n');
  assert.match(text, /id=1 addr=127\.0\.0\.1:\d+ name=joe flags=N db=4 .*lib-name=lib .*\nid=2 /);
  assert.equal(text.match(/id=1 /g)?.length, 1);
  assert.equal(text.match(/id=2 /g)?.length, 2);
});

test('N05: keys are watched up to what a transaction can carry, and UNWATCH makes room', async () => {
  const { server } = await start();
  const socket = await open(server);
  const watch = (letter: string): Buffer =>
    Buffer.from(`*2\r\n$5\r\nWATCH\r\n$400000\r\n${letter.repeat(400_000)}\r\n`);
  await expectTalk(socket, Buffer.concat([watch('a'), watch('b'), watch('b')]), '+OK\r\n+OK\r\n+OK\r\n');
  await expectTalk(socket, watch('c'), '-ERR the watched keys are larger than 1048576 bytes\r\n');
  await expectTalk(socket, Buffer.concat([Buffer.from('UNWATCH\r\n'), watch('c')]), '+OK\r\n+OK\r\n');
});

test('C04: a command that is too large for the log is refused alone, and not with those it came with', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  const large = 'x'.repeat(1024 * 1024);
  const input = request('SET', 'a', '1') + request('SET', 'b', large) + request('SET', 'c', '3') + request('QUIT');
  const refusal = '-ERR the command takes 1048602 bytes in the log, the bound is 1048576\r\n';
  assert.equal(await untilEnd(socket, input), `+OK\r\n${refusal}+OK\r\n+OK\r\n`);
  assert.equal(log.entries.length, 2);
});

test('a key that is gone by the reader clock only is read again after a tick of logged time', async () => {
  const { server, log } = await start();
  const socket = await open(server);
  await expectTalk(socket, 'SET k v PX 100\r\nPTTL k\r\n', '+OK\r\n:100\r\n');
  log.clockMillis += 100;
  log.calls.length = 0;
  await expectTalk(socket, 'GET k\r\nDBSIZE\r\n', '$-1\r\n:0\r\n');
  assert.deepEqual(log.calls, ['read', 1, 'read']);
});

test('a reader whose clock runs ahead of the leader is answered by logged time', async () => {
  let ahead = 0;
  const log = new OrderedLog(createKeyValueStore());
  const { server } = await start({ service: log, clock: { now: () => log.clockMillis + ahead, aheadMillis: 0 } });
  const socket = await open(server);
  ahead = 60_000;
  await expectTalk(socket, 'SET k v PX 100\r\nGET k\r\n', '+OK\r\n$1\r\nv\r\n');
});

test('a moment named by the wall is translated where logged time is ahead of that or behind', async () => {
  const log = new OrderedLog(createKeyValueStore());
  log.clockMillis = 1_700_000_000_000;
  for (const aheadMillis of [0, 400, 86_400_000, -400_000]) {
    const { server } = await start({ service: log, clock: { now: () => log.clockMillis, aheadMillis } });
    const wall = log.clockMillis - aheadMillis;
    const late = aheadMillis === 400 ? 400 : 0;
    const socket = await open(server);
    await expectTalk(socket, `SET a v pxat ${wall + 5000}\r\nPTTL a\r\n`, `+OK\r\n:${5000 - late}\r\n`);
    await expectTalk(socket, `SET a v\r\nPEXPIREAT a ${wall + 5000}\r\nPTTL a\r\n`, `+OK\r\n:1\r\n:${5000 - late}\r\n`);
    await expectTalk(socket, `SET a v EX 7\r\nPTTL a\r\n`, '+OK\r\n:7000\r\n');
    await expectTalk(
      socket,
      `MULTI\r\nEXPIREAT a 1\r\nGET a\r\nEXEC\r\n`,
      '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n$-1\r\n',
    );
  }
});

test('C12 failures of the log say whether the command took effect', async () => {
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
  log.failure = null;
  await expectTalk(socket, 'SET a 1\r\n', '+OK\r\n');
});

test('INFO replication tells role, term and leader, and that any worker takes writes', async () => {
  let status = STATUS;
  const { server } = await start({ describe: () => status });
  const socket = await open(server);
  assert.match(
    await talk(socket, 'INFO replication\r\n', 200),
    /role:master\r\n[\s\S]*term:7\r\n[\s\S]*leader_id:w1\r\n/,
  );
  status = { ...STATUS, role: 'learner', leader: { workerId: 'w2', address: '127.0.0.1:2' } };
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
  test(`${name} is a protocol error, after the requests before it were answered`, async () => {
    const { server } = await start();
    assert.equal(await untilEnd(await open(server), `SET a 1\r\n${input}`), `+OK\r\n${output}`);
    await expectTalk(await open(server), 'GET a\r\n', '$1\r\n1\r\n');
  });
}

test('N01 a request beyond a limit is refused with the bound, and the connection goes on', async () => {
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

test('N05 replies reach a client that goes on sending after its connection was ended', async () => {
  const { server } = await start();
  for (const last of ['QUIT\r\n', '*1\r\n:1\r\n']) {
    const socket = await open(server);
    socket.pause(); // it reads only when all is sent, as a busy program does
    const value = 'v'.repeat(100_000);
    socket.write(request('SET', 'a', value) + request('GET', 'a').repeat(5) + last);
    for (let sent = 0; sent < 100; sent++) if (!socket.write(value)) await once(socket, 'drain');
    const text = await untilEnd(socket, '');
    assert.equal(text.split(value).length, 6, 'five replies');
    assert.ok(socket.readableEnded);
  }
});

test('C05 a client that never reads is not read from any more, and others are served', async () => {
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

test('C05 large replies are asked of the log as the client reads them, and not all at once', async () => {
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

test('N12 more connections than the cap are refused with an error', async () => {
  const { server } = await start({ maxConnections: 2 });
  const clients = [await open(server), await open(server)];
  for (const client of clients) await expectTalk(client, 'PING\r\n', '+PONG\r\n');
  assert.equal(await untilEnd(await open(server), ''), '-ERR max number of clients reached\r\n');
  for (const client of clients) await expectTalk(client, 'PING\r\n', '+PONG\r\n');
});

test('N12 whoever has asked nothing yet makes way for the next when all places are taken', async () => {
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

test('close answers what is being answered and closes', async () => {
  const { server } = await start();
  const [busy, idle] = [await open(server), await open(server)];
  await expectTalk(busy, 'PING\r\n', '+PONG\r\n');
  busy.write('SET a 1\r\n');
  await once(busy, 'readable');
  const ended = Promise.all([untilEnd(busy, ''), untilEnd(idle, '')]);
  await server.close();
  assert.deepEqual(await ended, ['+OK\r\n', '']);
});

test('close waits for a reply that takes long', async (context) => {
  const { server, log } = await start();
  const proposeBatch = log.proposeBatch.bind(log);
  context.mock.method(log, 'proposeBatch', async (commands: readonly Uint8Array[]) => {
    void server.close();
    await new Promise((resolve) => setTimeout(resolve, 700)); // a commit that has to wait for an election
    return await proposeBatch(commands);
  });
  assert.equal(await untilEnd(await open(server), 'INCR a\r\n'), ':1\r\n');
});

test('a port in use and a host that is not loopback are refused', async () => {
  const { server } = await start();
  const code = (expected: string) => (error: unknown) => isScriptoriumError(error) && error.code === expected;
  await assert.rejects(start({ port: server.port }), code('PORT_IN_USE'));
  for (const host of ['0.0.0.0', '::', '10.0.0.1', 'example.org'])
    await assert.rejects(start({ host }), code('BAD_OPTION'));
  await assert.rejects(start({ maxConnections: 0 }), code('BAD_OPTION'));
});

test("M15: when the leader's memory is full, only commands that need more are refused, also within a pipeline", async () => {
  const { server, log } = await start();
  const socket = await open(server);
  await expectTalk(socket, 'MSET a 1 b 2 c 3\r\n', '+OK\r\n');
  log.isFull = true;
  const full = "-OOM command not allowed when the leading worker's memory is full.\r\n";
  await expectTalk(socket, 'SET d 4\r\n', full);
  await expectTalk(socket, 'GETSET a 5\r\nSET d 4\r\nDEL a\r\nGET b\r\n', `${full}${full}:1\r\n$1\r\n2\r\n`);
  await expectTalk(socket, 'MULTI\r\nDEL b\r\nSET d 4\r\nEXEC\r\n', `+OK\r\n+QUEUED\r\n+QUEUED\r\n${full}`);
  await expectTalk(socket, 'MULTI\r\nDEL b\r\nEXEC\r\nDBSIZE\r\n', '+OK\r\n+QUEUED\r\n*1\r\n:1\r\n:1\r\n');
});
