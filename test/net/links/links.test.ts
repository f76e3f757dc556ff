/** Tests `Links` over real sockets, once with each transport: handshakes, delivery, refusals and liveness checks. */
import assert from 'node:assert/strict';
import { after, describe, it, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import type { Append } from '../../../src/core/messages.ts';
import { describeTransport, findDuplicate } from '../../../src/net/links/links.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { encodeRequest } from '../../../src/wire/client-protocol.ts';
import { PING, PONG } from '../../../src/wire/frame.ts';
import {
  ANY_CLUSTER,
  answerHello,
  decodeHandshake,
  encodeHandshake,
  hello,
  type LinkIdentity,
  PROTOCOL_MAX,
  PROTOCOL_MIN,
} from '../../../src/wire/handshake.ts';
import { encodeMessage } from '../../../src/wire/message.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { MESSAGES, REQUESTS } from '../../wire/samples.ts';
import { certified, newAuthority } from '../tls/certified.ts';
import { dial, type End, Server } from './ends.ts';
import { CLUSTER, LinkNode, type NodeOptions } from './link-nodes.ts';
import { UWS_DOES_NOT_LOAD } from './uws-skip.ts';

const CLIENT: LinkIdentity = { role: 'client', id: 'client', key: 'cc'.repeat(16), address: null };
const WORKER: LinkIdentity = { role: 'worker', id: 'raw', key: 'dd'.repeat(16), address: '127.0.0.1:9' };

for (const choice of ['uws', 'ws'] as const) {
  describe(`links over ${choice}`, { skip: choice === 'uws' && UWS_DOES_NOT_LOAD }, async () => {
    const transport = await selectTransport(choice);
    const nodes: LinkNode[] = [];
    const node = (role: NodeOptions['role'], key: string, options: Partial<NodeOptions> = {}): LinkNode => {
      const made = new LinkNode({ transport, role, key, ...options });
      nodes.push(made);
      return made;
    };
    /** A scribe that listens and a worker that is linked to it. */
    const linked = async (options: Partial<NodeOptions> = {}) => {
      const scribe = node('scribe', 'aa', options);
      const worker = node('worker', 'bb', options);
      worker.want(await scribe.listen());
      await Promise.all([worker.untilCount('up', 1), scribe.untilCount('up', 1)]);
      return { scribe, worker };
    };
    /** Dials a node with a bare transport and sends Hello. */
    const greeted = async (address: string, identity: LinkIdentity, clusterId = CLUSTER): Promise<End> => {
      const end = await dial(transport, address);
      end.link!.send(encodeHandshake(hello(clusterId, identity)));
      return end;
    };
    after(() => Promise.all(nodes.map((made) => made.links.close())));

    it('a node behind a proxy advertises the address of the proxy, also after it listens', async () => {
      const scribe = node('scribe', 'a3');
      const worker = node('worker', 'b3', { reachedAt: '127.0.0.1:9' });
      await worker.listen();
      worker.want(await scribe.listen());
      await scribe.untilCount('up', 1);
      const identity = { workerId: 'node-b3', incarnation: 'b3'.repeat(16), address: '127.0.0.1:9' };
      assert.deepEqual(scribe.events[0], { kind: 'up', key: worker.key, peer: { role: 'worker', identity } });
    });

    it('both sides of a new link learn the identity of the other', async () => {
      const { scribe, worker } = await linked();
      const [up] = worker.events;
      assert.deepEqual(up, {
        kind: 'up',
        key: scribe.key,
        peer: { role: 'scribe', storageUuid: 'aa'.repeat(16), scribeId: 'node-aa' },
      });
      const [other] = scribe.events;
      const identity = { workerId: 'node-bb', incarnation: 'bb'.repeat(16), address: '127.0.0.1:0' };
      assert.deepEqual(other, { kind: 'up', key: worker.key, peer: { role: 'worker', identity } });
    });

    it('messages arrive in order in both directions', async () => {
      const { scribe, worker } = await linked();
      for (const message of [MESSAGES.probe, MESSAGES.append, MESSAGES.vote]) worker.links.send(scribe.key, message);
      for (const message of [MESSAGES.probeReply, MESSAGES.appendReply]) scribe.links.send(worker.key, message);
      await Promise.all([scribe.untilCount('message', 3), worker.untilCount('message', 2)]);
      assert.deepEqual(
        scribe.events.flatMap((event) => (event.kind === 'message' ? [event.message] : [])),
        [MESSAGES.probe, MESSAGES.append, MESSAGES.vote],
      );
      assert.deepEqual(
        worker.events.flatMap((event) => (event.kind === 'message' ? [event.message] : [])),
        [MESSAGES.probeReply, MESSAGES.appendReply],
      );
    });

    it('the status of the dialling side has the TCP statistics of the connection', async () => {
      const { scribe, worker } = await linked();
      const [peer] = worker.links.status().peers;
      assert.ok(peer?.line != null && peer.line.packets > 0 && peer.line.roundTripMicros > 0, JSON.stringify(peer));
      assert.equal(scribe.links.status().peers[0]?.line === null, choice === 'uws');
    });

    it('messages that are sent to several peers in turn each arrive unchanged', async () => {
      const worker = node('worker', 'bb');
      const scribes = [node('scribe', 'a1'), node('scribe', 'a2')];
      worker.want(...(await Promise.all(scribes.map((scribe) => scribe.listen()))));
      await worker.untilCount('up', 2);
      const second: Append = { ...MESSAGES.append, round: 5, batches: [] };
      for (const message of [MESSAGES.append, second, MESSAGES.append]) {
        for (const scribe of scribes) assert.ok(worker.links.send(scribe.key, message));
      }
      for (const scribe of scribes) {
        await scribe.untilCount('message', 3);
        const heard = scribe.events.flatMap((event) => (event.kind === 'message' ? [event.message] : []));
        assert.deepEqual(heard, [MESSAGES.append, second, MESSAGES.append]);
      }
    });

    it('batches are intact during delivery when frames are not copied', async () => {
      const { scribe, worker } = await linked({ copyFrames: false });
      let matched = 0;
      scribe.onMessage = (_key, message) => {
        assert.deepEqual(message, MESSAGES.append);
        matched += 1;
      };
      worker.links.send(scribe.key, MESSAGES.append);
      await scribe.untilCount('message', 1);
      assert.equal(matched, 1);
    });

    it('a message to an unconnected peer is refused, not queued', async () => {
      const { worker } = await linked();
      assert.equal(worker.links.send('scribe:ee', MESSAGES.probe), false);
    });

    it('a link closes on both sides when its address is no longer wanted', async () => {
      const { scribe, worker } = await linked();
      worker.want();
      assert.equal(worker.count('down'), 1);
      await scribe.untilCount('down', 1);
      assert.equal(worker.links.send(scribe.key, MESSAGES.probe), false);
    });

    it('a node that comes back on its address is linked again', async () => {
      const { scribe, worker } = await linked();
      const port = Number(scribe.address.split(':')[1]);
      await scribe.links.close();
      await worker.untilCount('down', 1);
      const again = node('scribe', 'aa');
      await again.listen(port);
      await worker.untilCount('up', 2);
    });

    it('N18: a peer is identified by its key, not by its address', async () => {
      const { scribe, worker } = await linked();
      const port = Number(scribe.address.split(':')[1]);
      await scribe.links.close();
      const other = node('scribe', 'ab');
      await other.listen(port);
      await worker.untilCount('up', 2);
      const ups = worker.events.flatMap((event) => (event.kind === 'up' ? [event.key] : []));
      assert.deepEqual(ups, [scribe.key, other.key]);
    });

    it('P14: two workers with the same id are logged by both workers and by their scribe', async () => {
      const scribe = node('scribe', 'aa');
      const first = node('worker', 'b1', { id: 'w' });
      const second = node('worker', 'b2', { id: 'w' });
      const [at, firstAt] = await Promise.all([scribe.listen(), first.listen(), second.listen()]);
      first.want(at);
      second.want(at, firstAt);
      const all = [scribe, first, second];
      await Promise.all(all.map((each) => each.until(() => each.count('up') === 2)));
      for (const { logged } of all)
        assert.match(logged.join(), new RegExp(`^two workers run under one id: w at .*${firstAt}`));
    });

    it('R26: a second scribe on a copy of a directory raises the alarm duplicate-server', async () => {
      const { scribe, worker } = await linked();
      const copy = node('scribe', 'aa');
      worker.want(scribe.address, await copy.listen());
      await worker.until(() => worker.logged.some((line) => line.includes('copies of one directory')));
      const [alarm] = worker.alarms.list();
      assert.equal(alarm?.code, 'duplicate-server');
      assert.ok(alarm.message.includes(scribe.address) && alarm.message.includes(copy.address), alarm.message);
    });

    it('a peer that breaks the protocol raises the alarm faulty-peer', async () => {
      const scribe = node('scribe', 'aa');
      const end = await greeted(await scribe.listen(), WORKER);
      await end.frameCount(1);
      end.link!.send(encodeMessage(MESSAGES.appendReply));
      await end.untilClosed();
      assert.deepEqual(
        scribe.alarms.list().map(({ code, message }) => [code, message]),
        [['faulty-peer', 'worker raw has broken the protocol']],
      );
    });

    it('the newest link of a peer takes the place of the older one, without a linkDown between', async () => {
      const scribe = node('scribe', 'aa');
      await scribe.listen();
      const first = await greeted(scribe.address, WORKER);
      await first.frameCount(1);
      const second = await greeted(scribe.address, WORKER);
      await Promise.all([second.frameCount(1), first.untilClosed()]);
      assert.equal(first.closes[0]!.code, 4000);
      second.link!.send(encodeMessage(MESSAGES.probe));
      await scribe.untilCount('message', 1);
      assert.deepEqual(
        scribe.events.map(({ kind }) => kind),
        ['up', 'up', 'message'],
      );
    });

    it('two nodes that dial each other settle on one link and keep it', async () => {
      const left = node('worker', 'b1');
      const right = node('worker', 'b2');
      await Promise.all([left.listen(), right.listen()]);
      left.want(right.address);
      right.want(left.address);
      await Promise.all([left.untilCount('up', 1), right.untilCount('up', 1)]);
      while (right.links.status().wanted[0]!.state !== 'covered') await nextTurns();
      assert.equal(left.links.status().wanted[0]!.state, 'up', 'the smaller key dialled the one that stays');
      left.links.send(right.key, MESSAGES.indexRequest);
      right.links.send(left.key, MESSAGES.indexRequest);
      await Promise.all([left.untilCount('message', 1), right.untilCount('message', 1)]);
      assert.equal(left.count('down') + right.count('down'), 0);
    });

    it('N06: a node of another cluster is refused, and both sides log both cluster ids', async () => {
      const foreign = 'f0'.repeat(16);
      const scribe = node('scribe', 'aa');
      const worker = node('worker', 'bb', { clusterId: foreign });
      worker.want(await scribe.listen());
      await Promise.all([worker.untilCount('log', 1), scribe.untilCount('log', 1)]);
      for (const { logged } of [worker, scribe]) {
        assert.match(logged[0]!, /WRONG_CLUSTER/);
        assert.ok(logged[0]!.includes(CLUSTER) && logged[0]!.includes(foreign), logged[0]);
      }
      assert.equal(worker.count('up') + scribe.count('up'), 0);
    });

    it('N07: a link to oneself is refused', async () => {
      const worker = node('worker', 'bb');
      worker.want(await worker.listen());
      await worker.untilCount('log', 2);
      assert.ok(
        worker.logged.every((text) => text.includes('a link to oneself')),
        worker.logged.join(),
      );
      assert.equal(worker.count('up'), 0);
    });

    it('N03: garbage for a handshake is refused with 1002', async () => {
      const scribe = node('scribe', 'aa');
      const end = await dial(transport, await scribe.listen());
      end.link!.send(Buffer.from('GET / HTTP/1.1'));
      await end.untilClosed();
      assert.equal(end.closes[0]!.code, 1002);
      assert.equal(scribe.links.status().refusals, 1);
    });

    it('N12: repeated refusals are logged only once', async () => {
      const scribe = node('scribe', 'aa');
      const address = await scribe.listen();
      for (let times = 0; times < 3; times++) {
        const end = await dial(transport, address);
        end.link!.send(Buffer.from('GET / HTTP/1.1'));
        await end.untilClosed();
      }
      assert.equal(scribe.links.status().refusals, 3);
      assert.equal(scribe.count('log'), 1);
    });

    it('P39: a peer with an incompatible protocol is refused, with the reason sent and logged', async () => {
      const scribe = node('scribe', 'aa');
      const end = await dial(transport, await scribe.listen());
      end.link!.send(encodeHandshake({ ...hello(CLUSTER, WORKER), protocolMin: 1, protocolMax: 2 }));
      end.link!.send(encodeMessage(MESSAGES.vote));
      await end.untilClosed();
      const told = decodeHandshake(end.frames[0]!);
      const words = `you speak protocol 1 to 2, but this side speaks ${PROTOCOL_MIN} to ${PROTOCOL_MAX}; upgrade to release 0.3.0 first`;
      assert.deepEqual(told, { kind: 'refusal', code: 'WRONG_PROTOCOL', message: words });
      assert.ok(scribe.logged.some((line) => line.includes('WRONG_PROTOCOL') && line.includes(words)));
      assert.deepEqual([scribe.count('up'), scribe.count('message')], [0, 0]);
    });

    it('P39: a node refused for its protocol logs that once and retries until the peer is upgraded', async () => {
      const server = await Server.start(transport);
      const worker = node('worker', 'bb');
      worker.want(server.address);
      const words = 'you speak protocol 9 to 9, but this side speaks 1 to 2';
      for (let knock = 0; knock < 3; knock += 1) {
        const far = await server.next(knock);
        await far.frameCount(1);
        far.link!.send(encodeHandshake({ kind: 'refusal', code: 'WRONG_PROTOCOL', message: words }));
        await far.untilClosed();
      }
      assert.equal(worker.logged.filter((line) => line.includes(`refused: ${words}`)).length, 1);
      const upgraded = await server.next(3);
      await upgraded.frameCount(1);
      const identity: LinkIdentity = { role: 'scribe', id: 's', key: 'aa'.repeat(16), address: null };
      upgraded.link!.send(encodeHandshake(answerHello(hello(CLUSTER, WORKER), CLUSTER, identity)));
      await worker.untilCount('up', 1);
      await server.listener.close();
    });

    it('N08: a message before the handshake is refused', async () => {
      const scribe = node('scribe', 'aa');
      const end = await dial(transport, await scribe.listen());
      end.link!.send(encodeMessage(MESSAGES.vote));
      await end.untilClosed();
      assert.equal(scribe.count('message'), 0);
    });

    it('N04 N08: a protocol violation closes only the link of the offending peer', async () => {
      const { scribe, worker } = await linked();
      const damaged = Buffer.from(encodeMessage(MESSAGES.append));
      damaged[damaged.length - 1]! ^= 1;
      const offences = [
        encodeMessage(MESSAGES.appendReply),
        encodeMessage(MESSAGES.leaderNotice),
        encodeRequest(REQUESTS.propose),
        encodeHandshake(hello(CLUSTER, WORKER)),
        damaged,
        Buffer.alloc(0),
      ];
      for (const [number, offence] of offences.entries()) {
        const end = await greeted(scribe.address, WORKER);
        await end.frameCount(1);
        end.link!.send(offence);
        await end.untilClosed();
        assert.equal(end.closes[0]!.code, 1002);
        assert.equal(scribe.links.status().violations, number + 1);
      }
      worker.links.send(scribe.key, MESSAGES.probe);
      await scribe.untilCount('message', 1);
      assert.equal(worker.count('down'), 0);
    });

    it("N08: a client's frames go to the client handler and never count as a peer's messages", async () => {
      const heard: Buffer[] = [];
      const served = node('worker', 'bb', {
        client: (_link, client) => {
          assert.deepEqual(client, CLIENT);
          return { message: (frame) => heard.push(Buffer.from(frame)), closed: () => undefined };
        },
      });
      const end = await greeted(await served.listen(), CLIENT, ANY_CLUSTER);
      await end.frameCount(1);
      end.link!.send(encodeMessage(MESSAGES.vote));
      end.link!.send(encodeRequest(REQUESTS.status));
      while (heard.length < 2) await nextTurns();
      assert.equal(served.count('message'), 0);
      assert.deepEqual(served.links.status().peers, []);
    });

    it('N08: a client is refused with 1008 by a node that serves no clients', async () => {
      const closed = node('worker', 'be');
      const refused = await greeted(await closed.listen(), CLIENT);
      await refused.untilClosed();
      assert.equal(refused.closes[0]!.code, 1008);
    });

    it('N12: clients cannot take the links that peers need', async () => {
      const scribe = node('scribe', 'aa', {
        client: () => ({ message: () => undefined, closed: () => undefined }),
      });
      const address = await scribe.listen();
      const clients: End[] = [];
      for (let wave = 0; wave < 14; wave += 1) {
        const ends = await Promise.all(Array.from({ length: 64 }, () => greeted(address, CLIENT)));
        await Promise.all(ends.map((end) => end.frameCount(1)));
        clients.push(...ends);
      }
      const tooMany = await greeted(address, CLIENT);
      await tooMany.untilClosed();
      assert.match(tooMany.closes[0]!.reason, /OVERLOADED/);
      assert.ok(clients.every(({ closes }) => closes.length === 0));
      const worker = node('worker', 'bb');
      worker.want(address);
      await scribe.untilCount('up', 1);
      for (const { link } of clients) link!.close(1000, '');
    });

    it('N11: a caller that sends no handshake within five seconds is disconnected', async () => {
      const clock = new ManualClock();
      const scribe = node('scribe', 'aa', { clock });
      const end = await dial(transport, await scribe.listen());
      while (scribe.links.status().accepted === 0) await nextTurns();
      clock.advance(4999);
      assert.equal(scribe.links.status().accepted, 1);
      clock.advance(1);
      await end.untilClosed();
      assert.equal(end.closes[0]!.code, 1008);
      assert.match(end.closes[0]!.reason, /HANDSHAKE_FAILED/);
    });

    it('N13: a silent peer is pinged, and disconnected when it does not answer', async () => {
      const clock = new ManualClock();
      const server = await Server.start(transport);
      const worker = node('worker', 'bb', { clock });
      worker.want(server.address);
      const far = await server.next();
      await far.frameCount(1);
      const identity: LinkIdentity = { role: 'scribe', id: 's', key: 'aa'.repeat(16), address: null };
      far.link!.send(encodeHandshake({ kind: 'welcome', protocol: PROTOCOL_MAX, clusterId: CLUSTER, identity }));
      await worker.untilCount('up', 1);
      clock.advance(1000);
      await far.frameCount(2);
      assert.deepEqual(far.frames[1], PING);
      far.link!.send(PONG);
      far.link!.send(encodeMessage(MESSAGES.voteReply));
      await worker.untilCount('message', 1);
      clock.advance(3500);
      assert.equal(worker.count('down'), 0);
      clock.advance(500);
      assert.equal(worker.count('down'), 1);
      await server.listener.close();
    });

    it('N13: a link stays open when only the accepting side sends, as a leader does to a learner', async () => {
      const clock = new ManualClock();
      const { scribe, worker } = await linked({ clock });
      for (let heartbeats = 1; heartbeats <= 60; heartbeats += 1) {
        clock.advance(500);
        assert.ok(scribe.links.send(worker.key, MESSAGES.probeReply), `lost before heartbeat ${heartbeats}`);
        await worker.untilCount('message', heartbeats);
      }
      assert.deepEqual([scribe.count('down'), worker.count('down')], [0, 0]);
    });

    it('N13: a node answers a ping with a pong', async () => {
      const scribe = node('scribe', 'aa');
      await scribe.listen();
      const end = await greeted(scribe.address, WORKER);
      await end.frameCount(1);
      end.link!.send(PING);
      await end.frameCount(2);
      assert.deepEqual(end.frames[1], PONG);
      assert.equal(scribe.count('message'), 0);
    });

    it('N07: a node without certificates refuses to listen beyond loopback', async () => {
      const scribe = node('scribe', 'aa');
      for (const host of ['0.0.0.0', '::', '192.168.1.1', 'example.com', '127.0.0.1.example.com']) {
        await assert.rejects(scribe.links.listen({ host, port: 0 }), {
          code: 'BAD_OPTION',
          message: /only with certificates/,
        });
      }
    });

    it('N18: a node refuses to advertise 0.0.0.0', async () => {
      const security = { credentials: null, insecure: true };
      const silent = node('scribe', 'aa', { security, reachedAt: '0.0.0.0:0' });
      const at = { host: '0.0.0.0', port: 0 };
      await assert.rejects(silent.links.listen(at), { code: 'BAD_OPTION', message: /advertise/ });
      await node('scribe', 'bb', { security, reachedAt: '192.0.2.1:7101' }).links.listen(at);
    });

    it('closed links call no handler and dial no address', async () => {
      const { scribe, worker } = await linked();
      const before = worker.events.length;
      await worker.links.close();
      await worker.links.close();
      await scribe.untilCount('down', 1);
      worker.want(scribe.address);
      assert.equal(worker.links.send(scribe.key, MESSAGES.probe), false);
      assert.equal(worker.events.length, before);
    });
  });
}

/** Lets the event loop run once, so that sockets call their callbacks. */
const nextTurns = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

// Detection of two workers that run under the same id.

const worker = (workerId: string, incarnation: string, address: string) => ({ workerId, incarnation, address });

test('P14: a worker counts as a duplicate only if it has the same id, but another incarnation and address', () => {
  const one = worker('w1', '11', '127.0.0.1:1');
  const asPeer = (identity: typeof one) => ({ role: 'worker', identity }) as const;
  const scribe = { role: 'scribe', storageUuid: '22', scribeId: 'w1' } as const;
  const duplicate = worker('w1', '22', '127.0.0.1:2');
  const other = worker('w2', '33', '127.0.0.1:3');
  const before = worker('w1', '44', '127.0.0.1:1'); // A killed incarnation whose links are not all down yet.
  assert.equal(
    findDuplicate(
      one,
      [scribe, one, other, before].map((peer) => ('role' in peer ? peer : asPeer(peer))),
    ),
    null,
  );
  assert.equal(findDuplicate(one, [scribe, asPeer(other), asPeer(duplicate)]), duplicate);
});

for (const hasTls of [false, true])
  test(`the status names the peers with non-native links, ${hasTls ? 'with' : 'without'} TLS`, async (context) => {
    const authority = await newAuthority();
    const start = async (role: NodeOptions['role'], key: string, choice: 'auto' | 'ws'): Promise<LinkNode> => {
      const directory = await certified(authority, { role, id: `node-${key}` });
      const credentials = hasTls ? await Credentials.open(directory, silentLogger) : null;
      const security = { credentials, insecure: false };
      const node = new LinkNode({ transport: await selectTransport(choice, security, role), role, key, security });
      context.after(() => node.links.close().then(() => credentials?.close()));
      return node;
    };
    const scribes = [await start('scribe', 'aa', 'auto'), await start('scribe', 'ab', 'ws')];
    const worker = await start('worker', 'bb', 'auto');
    worker.want(...(await Promise.all(scribes.map((scribe) => scribe.listen()))));
    await Promise.all([worker.untilCount('up', 2), ...scribes.map((scribe) => scribe.untilCount('up', 1))]);
    const [ofWorker, ofNative, ofOther] = [worker, ...scribes].map(({ links }) => describeTransport(links.status()));
    assert.match(ofWorker!, /^native for replication, .*; not with node-ab: /);
    assert.match(ofNative!, /^native for replication, else \w+$/);
    assert.match(ofOther!, /not native, because the transport ws was chosen$/);
  });
