/** Runs one suite over real sockets against every implementation of `Transport`, to show that they behave alike. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createServer } from 'node:net';
import { after, describe, it } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { descriptorOf } from '../../../src/net/socket-handle.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import type { LinkSpeed } from '../../../src/tools/cluster/wire.ts';
import { certified, newAuthority } from '../tls/certified.ts';
import { dial, End, LIMITS, type Limits, rawConnect, rawExchange, rawUpgraded, Server, UPGRADE } from './ends.ts';
import { IS_UWS_INSTALLED, UWS_DOES_NOT_LOAD } from './uws-skip.ts';

const pattern = (length: number, seed: number): Buffer => {
  const bytes = Buffer.allocUnsafe(length);
  for (let at = 0; at < length; at += 1) bytes[at] = (at * 31 + seed) & 0xff;
  return bytes;
};

const credentials = await Credentials.open(
  await certified(await newAuthority(), { role: 'worker', id: 'w' }),
  silentLogger,
);
after(() => credentials.close());

/** The transports of the side that listens, and of the side that dials. Old and new servers mix. */
const CASES = {
  uws: { name: 'uws', listens: 'uws', dials: 'uws' },
  ws: { name: 'ws', listens: 'ws', dials: 'ws' },
  tls: { name: 'tls', listens: 'ws', dials: 'ws' },
  native: { name: 'ws', listens: 'auto', dials: 'auto' },
  'native, with TLS': { name: 'tls', listens: 'auto', dials: 'auto' },
  'uws, dialled natively': { name: 'uws', listens: 'uws', dials: 'auto' },
  'tls, dialled natively': { name: 'tls', listens: 'ws', dials: 'auto' },
} as const;

for (const [title, { name: choice, listens, dials }] of Object.entries(CASES)) {
  describe(`transport ${title}`, { skip: choice === 'uws' && UWS_DOES_NOT_LOAD }, async () => {
    const security = { credentials: choice === 'tls' ? credentials : null, insecure: false };
    const listening = await selectTransport(listens, security, 'scribe');
    const transport = listens === dials ? listening : await selectTransport(dials, security, 'worker');
    const context = choice === 'tls' ? credentials.context : undefined;
    const started: Server[] = [];
    const relays: Relay[] = [];
    const serve = async (limits: Limits = LIMITS): Promise<Server> => {
      const server = await Server.start(listening, limits);
      started.push(server);
      return server;
    };
    const pair = async (limits: Limits = LIMITS): Promise<{ server: Server; near: End; far: End }> => {
      const server = await serve(limits);
      const near = await dial(transport, server.address);
      return { server, near, far: await server.next() };
    };
    /** Like `pair`, but the dialling end is a raw socket on which the test writes frames itself. */
    const rawPair = async () => {
      const server = await serve();
      return { socket: await rawUpgraded(server.listener.port, context), far: await server.next() };
    };
    /** Like `pair`, but with a relay of limited speed between the two ends. */
    const distant = async (speed: LinkSpeed): Promise<{ server: Server; near: End; far: End }> => {
      const server = await serve();
      const [port] = await freePorts(1);
      const address = `127.0.0.1:${port}`;
      const relay = await Relay.start(address, server.address, speed);
      relays.push(relay);
      const near = await dial(transport, address);
      return { server, near, far: await server.next() };
    };
    after(() => {
      for (const relay of relays) relay.close();
      return Promise.all(started.map((server) => server.listener.close()));
    });

    it('is the implementation that was asked for', async () => {
      const { near, far } = await pair();
      assert.equal(listening.name, choice);
      assert.equal(far.link!.native != null, listens === 'auto');
      assert.equal(near.link!.native != null, dials === 'auto' && (listens === 'auto' || choice === 'tls'));
    });

    it('keeps frames whole and in order, both ways', async () => {
      const { near, far } = await pair();
      const sizes = Array.from({ length: 600 }, (_, turn) => (turn * 977) % 5000);
      for (const [turn, size] of sizes.entries()) assert.ok(near.link!.send(pattern(size, turn)));
      for (const [turn, size] of sizes.entries()) assert.ok(far.link!.send(pattern(size, turn + 1)));
      await Promise.all([near.frameCount(sizes.length), far.frameCount(sizes.length)]);
      for (const [turn, size] of sizes.entries()) {
        assert.deepEqual(far.frames[turn], pattern(size, turn));
        assert.deepEqual(near.frames[turn], pattern(size, turn + 1));
      }
    });

    it('carries a frame of exactly the limit, both ways', async () => {
      const { near, far } = await pair();
      const frame = pattern(LIMITS.maxFrameBytes, 7);
      near.link!.send(frame);
      far.link!.send(frame);
      await Promise.all([near.frameCount(1), far.frameCount(1)]);
      assert.deepEqual(far.frames[0], frame);
      assert.deepEqual(near.frames[0], frame);
    });

    it('N01: closes with 1009 on a frame beyond the limit and delivers nothing of it', async () => {
      const { near, far } = await pair();
      near.link!.send(new Uint8Array(LIMITS.maxFrameBytes + 1));
      await Promise.all([near.untilClosed(), far.untilClosed()]);
      assert.equal(far.closes[0]!.code, 1009);
      assert.equal(far.frames.length, 0);
    });

    it('N01: closes as soon as a header declares a length of 2^31, 2^32-1 or 2^63', async () => {
      const server = await serve();
      for (const [turn, declared] of [2n ** 31n, 2n ** 32n - 1n, 2n ** 63n].entries()) {
        const socket = await rawUpgraded(server.listener.port, context);
        const header = Buffer.alloc(14);
        header[0] = 0x82;
        header[1] = 0x80 | 127;
        header.writeBigUInt64BE(declared, 2);
        socket.resume();
        socket.write(header);
        await once(socket, 'close');
        const far = await server.next(turn);
        await far.untilClosed();
        assert.equal(far.frames.length, 0);
      }
    });

    it('N02: delivers the same frames whether their bytes arrive one by one or all at once', async () => {
      const { socket, far } = await rawPair();
      const frame = (text: string): Buffer =>
        Buffer.concat([Buffer.from([0x82, 0x80 | text.length, 0, 0, 0, 0]), Buffer.from(text)]);
      socket.setNoDelay(true);
      for (const byte of frame('slowly')) await new Promise((sent) => socket.write(Buffer.from([byte]), sent));
      socket.write(Buffer.concat([frame('two'), frame(''), frame('three')]));
      await far.frameCount(4);
      assert.deepEqual(
        far.frames.map((bytes) => bytes.toString()),
        ['slowly', 'two', '', 'three'],
      );
      socket.destroy();
    });

    it('N14: closes with 1013 instead of dropping frames when the outbox of a peer is full', async () => {
      const { socket, far } = await rawPair();
      socket.pause();
      const frame = new Uint8Array(256 * 1024);
      let accepted = 0;
      while (far.link!.send(frame)) {
        accepted += 1;
        assert.ok(far.link!.outboxBytes <= LIMITS.maxOutboxBytes + 1024, 'the outbox grew beyond its bound');
        assert.ok(accepted < 10_000, 'send never refused');
        if (accepted % 8 === 0) await new Promise(setImmediate);
      }
      assert.equal(far.link!.send(frame), false, 'a frame after the gap');
      assert.equal(far.closes.length, 0, 'closed was called from within send');
      await far.untilClosed();
      assert.equal(far.closes[0]!.code, 1013);
      socket.destroy();
    });

    if (title === 'native, with TLS')
      it('reports the reason when a TLS record is damaged', async () => {
        const { socket, far } = await rawPair();
        const reasons: string[] = [];
        Object.assign(far, { violated: (reason: string) => reasons.push(reason) });
        writeSync(descriptorOf(socket)!, Uint8Array.of(23, 3, 3, 0, 32, ...pattern(32, 0)));
        await far.untilClosed();
        assert.match(reasons.join(), /^TLS: decryption failed/);
        socket.destroy();
      });

    it('N16: refuses text frames with 1003', async () => {
      const { socket, far } = await rawPair();
      socket.resume();
      socket.write(Buffer.concat([Buffer.from([0x81, 0x82, 0, 0, 0, 0]), Buffer.from('hi')]));
      await far.untilClosed();
      assert.equal(far.closes[0]!.code, 1003);
      assert.equal(far.frames.length, 0);
    });

    it('N16: joins fragments into one frame, to which the size limit applies', async () => {
      const { socket, far } = await rawPair();
      socket.resume();
      const part = (opcode: number, bytes: Buffer): Buffer => {
        const header = Buffer.alloc(14);
        header[0] = opcode;
        header[1] = 0x80 | 127;
        header.writeBigUInt64BE(BigInt(bytes.length), 2);
        return Buffer.concat([header, bytes]);
      };
      const third = pattern(LIMITS.maxFrameBytes / 4, 3);
      socket.write(Buffer.concat([part(0x02, third), part(0x00, third), part(0x80, third)]));
      await far.frameCount(1);
      assert.deepEqual(far.frames[0], Buffer.concat([third, third, third]));
      const closed = once(socket, 'close');
      for (let sent = 0; sent < 5; sent += 1) socket.write(part(sent === 0 ? 0x02 : 0x00, third));
      await Promise.all([closed, far.untilClosed()]);
      assert.equal(far.closes[0]!.code, 1009);
      assert.equal(far.frames.length, 1);
    });

    it('delivers the close code and reason exactly once, as the last event after the queued frames', async () => {
      for (const closer of ['near', 'far'] as const) {
        const ends = await pair();
        const [active, passive] = closer === 'near' ? [ends.near, ends.far] : [ends.far, ends.near];
        active.link!.send(pattern(100_000, 1));
        active.link!.close(4001, 'enough');
        assert.equal(active.closes.length, 0, 'closed was called from within close');
        active.link!.close(4002, 'again');
        assert.equal(active.link!.send(pattern(1, 1)), false);
        passive.link!.send(pattern(10, 2));
        await Promise.all([active.untilClosed(), passive.untilClosed()]);
        assert.equal(passive.frames.length, 1);
        assert.deepEqual(passive.closes, [{ code: 4001, reason: 'enough' }]);
        assert.equal(active.closes[0]!.code, 4001);
        assert.equal(active.frames.length, 0);
        await new Promise(setImmediate);
        assert.equal(active.closes.length + passive.closes.length, 2);
      }
    });

    it('N19: delivers the frames queued before a close on a slow link, while the other side still sends', async () => {
      const say = async (closer: 'near' | 'far' | 'listener'): Promise<void> => {
        // A closing listener waits only a few seconds for its links to drain, so it sends less.
        const length = closer === 'listener' ? LIMITS.maxFrameBytes / 8 : LIMITS.maxFrameBytes;
        const frames = Array.from({ length: 3 }, (_, turn) => pattern(length, turn));
        const ends = await distant({ bytesPerSecond: 2 * 1024 * 1024 });
        const [active, passive] = closer === 'near' ? [ends.near, ends.far] : [ends.far, ends.near];
        for (const frame of frames) assert.ok(active.link!.send(frame));
        for (const frame of frames) assert.ok(passive.link!.send(frame));
        if (closer === 'listener') await ends.server.listener.close();
        else active.link!.close(4001, 'enough');
        await passive.untilClosed();
        // Avoids deepEqual: printing a diff of megabytes would block until the other tests time out.
        const arrived = frames.filter((frame, turn) => passive.frames[turn]?.equals(frame) === true);
        assert.equal(arrived.length, frames.length, `of what ${closer} had sent`);
        assert.equal(passive.closes[0]!.code, closer === 'listener' ? 1001 : 4001);
      };
      await Promise.all([say('near'), say('far'), say('listener')]);
    });

    it('N19: reports the parts of a large frame as signs of life, in both directions', async () => {
      const { near, far } = await distant({ bytesPerSecond: 4 * 1024 * 1024 });
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        const seen = new Set<number>();
        let parts = 0;
        to.partial = () => {
          if (to.frames.length > 0) return;
          parts += 1;
          seen.add(to.link!.received);
        };
        from.link!.send(pattern(LIMITS.maxFrameBytes, 1));
        await to.frameCount(1);
        assert.ok(parts > 4 && seen.size > 4, `${parts} parts, ${seen.size} of them counted`);
      }
    });

    it('N19: sends rate-limited signs of life from a side that only receives', async () => {
      const { near, far } = await pair();
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        let signs = 0;
        const startedAt = performance.now();
        await new Promise<void>((resolve) => {
          from.partial = () => {
            signs += 1;
            resolve();
          };
          for (let turn = 0; turn < 48; turn += 1) from.link!.send(new Uint8Array(64 * 1024));
        });
        await to.frameCount(48 + (to === near ? 1 : 0));
        to.link!.send(new Uint8Array(1));
        await from.frameCount(from === near ? 1 : 49);
        // One extra sign may be the answer to a sign from the previous direction.
        assert.ok(signs <= 2 + (performance.now() - startedAt) / 25, `${signs} signs of life`);
      }
    });

    it('reuses its read buffer when it dials, and when it accepts natively', async () => {
      const { near, far } = await pair();
      const memories = new Set<ArrayBufferLike>();
      near.onFrame = (frame) => memories.add(frame.buffer);
      far.onFrame = listens === 'auto' ? near.onFrame : far.onFrame;
      for (let turn = 1; turn <= 3; turn += 1) {
        near.link!.send(pattern(10, turn));
        await far.frameCount(turn);
        far.link!.send(pattern(10, turn));
        await near.frameCount(turn);
      }
      assert.equal(memories.size, 1);
    });

    it('N12: serves real callers while silent or half-upgraded sockets exceed the connection limit', async () => {
      const server = await serve({ ...LIMITS, maxConnections: 16 });
      const before = await dial(transport, server.address);
      const unauthenticated = await Promise.all(
        Array.from({ length: 100 }, () => rawConnect(server.listener.port, context)),
      );
      for (const [turn, connection] of unauthenticated.entries()) {
        connection.on('error', () => undefined);
        if (turn % 2 === 0) connection.write(UPGRADE);
      }
      const after = await dial(transport, server.address);
      for (const [turn, end] of [before, after].entries()) {
        end.link!.send(pattern(10, 1));
        await (await server.next(turn)).frameCount(1);
      }
      for (const anonymous of unauthenticated) anonymous.destroy();
    });

    it('N12: serves real callers when silent sockets connect in between them', async () => {
      const server = await serve({ ...LIMITS, maxConnections: 8 });
      const silent = [];
      for (let turn = 0; turn < 7; turn++) {
        silent.push((await rawConnect(server.listener.port, context)).on('error', () => undefined));
        (await dial(transport, server.address)).link!.send(pattern(10, 1));
        await (await server.next(turn)).frameCount(1);
      }
      for (const socket of silent) socket.destroy();
    });

    it("N21: replaces control characters in the peer's close reason", async () => {
      const { socket, far } = await rawPair();
      const reason = Buffer.from('bye\n\u001b[2J');
      const status = Buffer.from([0x0f, 0xa1]);
      const header = Buffer.from([0x88, 0x80 | (2 + reason.length), 0, 0, 0, 0]);
      socket.write(Buffer.concat([header, status, reason]));
      await far.untilClosed();
      assert.deepEqual(far.closes, [{ code: 4001, reason: 'bye??[2J' }]);
      socket.destroy();
    });

    it('reports 1006 when the connection breaks without a close frame', async () => {
      const { socket, far } = await rawPair();
      socket.destroy();
      await far.untilClosed();
      assert.equal(far.closes[0]!.code, 1006);
      assert.equal(far.link!.send(new Uint8Array(1)), false);
    });

    it('refuses a port that is taken with PORT_IN_USE', async () => {
      const server = await serve();
      await assert.rejects(Server.start(listening, LIMITS, server.listener.port), { code: 'PORT_IN_USE' });
    });

    it('closes every link and frees the port at once when the listener closes', async () => {
      const { server, near, far } = await pair();
      await server.listener.close();
      const again = await Server.start(listening, LIMITS, server.listener.port);
      await again.listener.close();
      await Promise.all([near.untilClosed(), far.untilClosed()]);
      assert.equal(near.closes[0]!.code, 1001);
      await assert.rejects(dial(transport, server.address), /ECONNREFUSED/);
      await server.listener.close();
    });

    it('N17: keeps serving after it has refused stray HTTP and garbage', async () => {
      const server = await serve();
      const port = server.listener.port;
      assert.match(
        await rawExchange(port, 'GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n', context),
        /^HTTP\/1\.1 426/,
      );
      assert.match(
        await rawExchange(port, `${UPGRADE.replace('GET / ', 'GET /elsewhere ')}\r\n`, context),
        /^HTTP\/1\.1 426/,
        'an upgrade elsewhere',
      );
      assert.doesNotMatch(await rawExchange(port, `${'\0'.repeat(64)}\r\n\r\n`, context), /^HTTP\/1\.1 101/);
      assert.doesNotMatch(
        await rawExchange(port, `GET / HTTP/1.1\r\nHost: x\r\nX: ${'y'.repeat(200_000)}\r\n\r\n`, context),
        /^HTTP\/1\.1 101/,
      );
      assert.equal(server.accepted.length, 0);
      const near = await dial(transport, server.address);
      near.link!.close(1000, '');
    });

    it('refuses upgrades from pages in browsers', async () => {
      const server = await serve();
      const answer = await rawExchange(server.listener.port, `${UPGRADE}Origin: http://evil.example\r\n\r\n`, context);
      assert.match(answer, /^HTTP\/1\.1 403/);
      assert.equal(server.accepted.length, 0);
    });

    it('N11: serves other callers while an upgrade request is incomplete', async () => {
      const server = await serve();
      const stuck = await rawConnect(server.listener.port, context);
      stuck.on('error', () => undefined);
      stuck.write(UPGRADE);
      const near = await dial(transport, server.address);
      near.link!.send(new Uint8Array(3));
      await (await server.next()).frameCount(1);
      stuck.destroy();
    });
  });
}

describe('dialling', async () => {
  const transport = await selectTransport('ws');

  it('reports a refused connection', async () => {
    await assert.rejects(dial(transport, '127.0.0.1:1'), /ECONNREFUSED/);
  });

  it('fails for a host that does not resolve', async () => {
    await assert.rejects(dial(transport, 'no-such-host.invalid:1'));
  });

  it('N17: fails when the server speaks another protocol', async () => {
    const other = createServer((socket) => socket.end('220 mail.example ESMTP\r\n'));
    await once(other.listen(0, '127.0.0.1'), 'listening');
    const { port } = other.address() as { port: number };
    await assert.rejects(dial(transport, `127.0.0.1:${port}`));
    other.close();
  });

  it('reports a failure when the caller cancels it', async () => {
    const silent = createServer(() => undefined);
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    const { port } = silent.address() as { port: number };
    const failed = new Promise<string>((resolve) => {
      const giveUp = transport.dial({
        address: `127.0.0.1:${port}`,
        ...LIMITS,
        opened: () => new End(),
        failed: resolve,
      });
      silent.once('connection', () => giveUp());
    });
    assert.ok(await failed);
    silent.close();
  });
});

describe('the choice of a transport', () => {
  it('finds uWebSockets.js installed, so that its tests are not skipped unnoticed', () => {
    assert.ok(IS_UWS_INSTALLED, 'run `npm run setup`');
  });

  it('loads the native uWebSockets.js here, not a stand-in', { skip: UWS_DOES_NOT_LOAD }, async () => {
    assert.equal((await selectTransport('uws')).name, 'uws');
    const report = process.report.getReport() as unknown as { sharedObjects: string[] };
    assert.ok(
      report.sharedObjects.some((name) => /uws_[a-z0-9_]+\.node$/.test(name)),
      'no uws_*.node among the shared objects',
    );
  });

  it('does not select uWebSockets.js automatically, even where it loads', { skip: UWS_DOES_NOT_LOAD }, async () => {
    assert.equal((await selectTransport('auto', undefined, 'worker')).name, 'ws');
  });

  it('refuses uws where uWebSockets.js is not installed, and says how to get it', () => {
    const hook = `export const resolve = (name, context, next) =>
      next(name === 'uWebSockets.js' ? 'a-package-that-is-not-there' : name, context);`;
    const program = `
      import { register } from 'node:module';
      register('data:text/javascript,' + encodeURIComponent(${JSON.stringify(hook)}));
      const { selectTransport } = await import(${JSON.stringify(import.meta.resolve('../../../src/net/links/transport/select.js'))});
      await selectTransport('uws').catch(({ code, message }) => console.log(code, message));
    `;
    const args = ['--input-type=module', '--eval', program];
    assert.match(
      execFileSync(process.execPath, args, { encoding: 'utf8' }),
      /^BAD_OPTION transport uws: uWebSockets\.js is not installed; run `npm install github:uNetworking\/uWebSockets\.js#v[\d.]+`$/m,
    );
  });
});
