/**
 * Serves one client of the Sentinel port. It implements the part of the Redis Sentinel protocol that clients use to
 * find the master: the `SENTINEL` queries, and subscriptions to events such as `+switch-master`. The cluster's leader
 * is reported as the master. The answers come from sentinel.ts.
 */

import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import {
  ProtocolError,
  type Request,
  RequestParser,
  resp,
  splitAddress,
  systemClock,
  TooLarge,
} from 'scriptorium/service';
import { matchesGlob } from './glob.ts';
import type { OtherSentinel } from './other-sentinels.ts';
import type { Leader, Sentinel } from './sentinel.ts';

/** A client that sends more requests than this in one chunk is disconnected. */
const MAX_WAITING = 64;
/** The version of Redis Sentinel that this port imitates. */
const REDIS_VERSION = '7.0.0';
const NO_SUCH_NAME = resp.error('ERR No such master with that name');
const WHILE_SUBSCRIBED = /^(p?(un)?subscribe|ping|quit)$/;

export class SentinelConnection {
  readonly #socket: Socket;
  readonly #sentinel: Sentinel;
  readonly #subscriptions = new Subscriptions();
  #version: Version = 2;
  #clientName: string | undefined;
  /**
   * The leader's address that this client last learned on this connection. Null if the client was told that there is
   * no leader, and undefined if it has learned nothing yet. While the client has a subscription, only `#announceLeader`
   * updates this field. Without a subscription, the client's queries update it.
   */
  #believed: string | null | undefined;

  constructor(socket: Socket, sentinel: Sentinel) {
    this.#socket = socket;
    this.#sentinel = sentinel;
    const announceLeader = (): void => this.#announceLeader();
    const announceSentinel = (address: string): void => this.#announce('+sentinel', 'sentinel', idOf(address), address);
    sentinel.on('leader', announceLeader).on('sentinel', announceSentinel);
    socket.once('close', () => sentinel.off('leader', announceLeader).off('sentinel', announceSentinel));
    socket.on('error', () => {}); // the 'close' event follows
    void this.#serve().catch(() => socket.destroy());
  }

  async #serve(): Promise<void> {
    const parser = new RequestParser(() => true);
    for await (const chunk of this.#socket as AsyncIterable<Buffer>) {
      const requests: Request[] = [];
      parser.push(
        chunk,
        (request) => requests.push(request),
        () => requests.length > MAX_WAITING,
      );
      if (requests.length > MAX_WAITING || this.#socket.writableNeedDrain) throw new ProtocolError('too many requests');
      for (const request of requests) {
        const words = request instanceof TooLarge ? [] : request.map((word) => word.toString('latin1'));
        const reply = await this.#answer(words);
        await new Promise((resolve) => this.#socket.write(reply, 'latin1', resolve));
        if (words[0]?.toLowerCase() === 'quit') return;
        // The client may have just subscribed. Tell it if the leader has changed since its last query.
        this.#announceLeader();
      }
      // Yield to the event loop. Blank lines are not requests, so the loop above awaits nothing for them, and a flood
      // of them would starve other clients.
      await new Promise<void>((resolve) => systemClock.soon(resolve));
    }
  }

  /**
   * Publishes `+switch-master` to a subscribed client if the leader differs from the one that the client last learned.
   */
  #announceLeader(): void {
    const { name, last } = this.#sentinel;
    if (last === null || this.#subscriptions.count === 0) return;
    const before = this.#believed;
    this.#believed = last.address;
    if (before === undefined || before === last.address) return;
    this.#publish('+switch-master', `${name} ${spaced(before ?? last.address)} ${spaced(last.address)}`);
    // A real Sentinel then announces the old leader as a replica, with `+slave`. The client node-redis 6.4 needs that
    // second event, because it subscribes to `switch-master` without the plus.
    if (before !== null) this.#announce('+slave', 'slave', before, before);
  }

  #announce(channel: string, role: string, id: string, address: string): void {
    const { name, last } = this.#sentinel;
    if (last !== null) this.#publish(channel, `${role} ${id} ${spaced(address)} @ ${name} ${spaced(last.address)}`);
  }

  #publish(channel: string, text: string): void {
    const messages = this.#subscriptions.messages(this.#version, channel, text);
    if (messages === '') return;
    if (this.#socket.writableNeedDrain) this.#socket.destroy();
    else this.#socket.write(messages, 'latin1');
  }

  #answer(words: readonly string[]): string | Promise<string> {
    const [first = '', ...rest] = words;
    const command = first.toLowerCase();
    // In RESP2, replies and published messages look alike, so a subscriber may use only a few commands.
    const isOnlyListening = this.#version === 2 && this.#subscriptions.count > 0;
    if (isOnlyListening && !WHILE_SUBSCRIBED.test(command))
      return resp.error(
        `ERR Can't execute '${command}': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context`,
      );
    switch (command) {
      case 'sentinel':
        return this.#ask(rest);
      case 'subscribe':
      case 'psubscribe':
        return this.#subscriptions.add(this.#version, command, rest);
      case 'unsubscribe':
      case 'punsubscribe':
        return this.#subscriptions.remove(this.#version, command, rest);
      case 'ping':
        if (isOnlyListening) return resp.array(['pong', rest[0] ?? ''].map(resp.bulk));
        return rest[0] === undefined ? resp.status('PONG') : resp.bulk(rest[0]);
      case 'hello':
        return this.#hello(rest);
      case 'role':
        return resp.array([resp.bulk('sentinel'), resp.array([resp.bulk(this.#sentinel.name)])]);
      case 'info':
        return this.#info();
      case 'client':
        return this.#client(rest);
      case 'auth': // accept any password: an application may still send the password of its former Sentinels
      case 'quit':
        return resp.OK;
      default:
        return resp.unknownCommand(words);
    }
  }

  /**
   * Answers a `SENTINEL` subcommand. While there is no leader, it answers as if the master's name were unknown. That is
   * the only answer that makes every client library try the next Sentinel.
   */
  async #ask([word, name]: readonly string[]): Promise<string> {
    const question = word?.toLowerCase();
    switch (question) {
      case undefined:
        return resp.wrongArity('sentinel');
      case 'masters': {
        const leader = await this.#leader(this.#sentinel.name);
        return resp.array(leader === null ? [] : [await this.#describe(leader)]);
      }
      case 'get-master-addr-by-name':
      case 'master':
      case 'sentinels':
      case 'replicas':
      case 'slaves':
        return name === undefined ? resp.wrongArity(`sentinel|${question}`) : await this.#askAbout(name, question);
      default:
        return resp.error(
          `ERR unknown subcommand '${word}'; this port only reports the leader, which the workers elect`,
        );
    }
  }

  async #askAbout(name: string, question: string): Promise<string> {
    const leader = await this.#leader(name);
    if (question === 'get-master-addr-by-name') {
      if (leader === null) return nil(this.#version, resp.NIL_ARRAY);
      const { host, port } = splitAddress(leader.address);
      return resp.array([host, `${port}`].map(resp.bulk));
    }
    if (leader === null) return NO_SUCH_NAME;
    if (question === 'master') return await this.#describe(leader);
    if (question !== 'sentinels') return resp.EMPTY_ARRAY; // list no replicas: only the leader serves clients
    const others = await this.#sentinel.others.list();
    return resp.array(others.map((other) => description(this.#version, sentinelFields(other))));
  }

  async #leader(name: string): Promise<Leader | null> {
    if (name !== this.#sentinel.name) return null;
    const leader = await this.#sentinel.leader();
    if (this.#subscriptions.count === 0) this.#believed = leader?.address ?? null;
    return leader;
  }

  async #describe(leader: Leader): Promise<string> {
    const { name, others } = this.#sentinel;
    return description(this.#version, leaderFields(name, leader, (await others.list()).length));
  }

  #hello([version = `${this.#version}`]: readonly string[]): string {
    if (version !== '2' && version !== '3') return resp.error('NOPROTO unsupported protocol version');
    this.#version = version === '3' ? 3 : 2;
    return resp.map(this.#version, {
      server: resp.bulk('redis'),
      version: resp.bulk(REDIS_VERSION),
      proto: resp.integer(this.#version),
      id: resp.integer(this.#socket.remotePort ?? 0),
      mode: resp.bulk('sentinel'),
      modules: resp.EMPTY_ARRAY,
    });
  }

  #client([word = '', value]: readonly string[]): string {
    switch (word.toLowerCase()) {
      case 'setname':
        this.#clientName = value;
        return resp.OK;
      case 'getname':
        return this.#clientName ? resp.bulk(this.#clientName) : nil(this.#version, resp.NIL);
      case 'id':
        return resp.integer(this.#socket.remotePort ?? 0);
      case 'setinfo':
        return resp.OK;
      default:
        return resp.error(`ERR unknown subcommand '${word}'`);
    }
  }

  async #info(): Promise<string> {
    const { name, others } = this.#sentinel;
    const leader = await this.#sentinel.leader();
    const lines = ['# Server', `redis_version:${REDIS_VERSION}`, 'redis_mode:sentinel', '', '# Sentinel'];
    lines.push(`sentinel_masters:${leader === null ? 0 : 1}`, 'sentinel_tilt:0');
    if (leader !== null) {
      const sentinels = (await others.list()).length + 1;
      lines.push(`master0:name=${name},status=ok,address=${leader.address},slaves=0,sentinels=${sentinels}`);
    }
    return resp.bulk(`${lines.join('\r\n')}\r\n`);
  }
}

/**
 * Anybody can subscribe without logging in, so these limits cap the memory and the pattern-matching time that one
 * connection can use. They are ample: a real Sentinel has about 50 channels.
 */
const MAX_SUBSCRIPTIONS = 128;
const MAX_NAME_BYTES = 128;
const TOO_MANY = resp.error(
  `ERR nothing was subscribed: the limit is ${MAX_SUBSCRIPTIONS} channels and patterns, ` +
    `of at most ${MAX_NAME_BYTES} bytes each`,
);

/** The channels and patterns of one connection to the Sentinel port. */
class Subscriptions {
  readonly #channels = new Set<string>();
  readonly #patterns = new Set<string>();

  get count(): number {
    return this.#channels.size + this.#patterns.size;
  }

  add(version: Version, command: 'subscribe' | 'psubscribe', names: readonly string[]): string {
    const set = command === 'subscribe' ? this.#channels : this.#patterns;
    const added = names.filter((name) => !set.has(name));
    if (names.length === 0) return resp.wrongArity(command);
    if (this.count + added.length > MAX_SUBSCRIPTIONS || added.some(({ length }) => length > MAX_NAME_BYTES))
      return TOO_MANY;
    const replies = names.map((name) => {
      set.add(name);
      return this.#confirm(version, command, resp.bulk(name));
    });
    return replies.join('');
  }

  /** Unsubscribes from `names`, or from all if `names` is empty. Returns the encoded reply. */
  remove(version: Version, command: 'unsubscribe' | 'punsubscribe', names: readonly string[]): string {
    const set = command === 'unsubscribe' ? this.#channels : this.#patterns;
    const replies = (names.length > 0 ? names : [...set]).map((name) => {
      set.delete(name);
      return this.#confirm(version, command, resp.bulk(name));
    });
    return replies.join('') || this.#confirm(version, command, nil(version, resp.NIL));
  }

  /**
   * Encodes an event for this client: one message if it subscribes to the channel, and one for each matching pattern.
   */
  messages(version: Version, channel: string, text: string): string {
    const heads = [
      ...(this.#channels.has(channel) ? [['message']] : []),
      ...[...this.#patterns].filter((pattern) => matchesGlob(pattern, channel)).map((pattern) => ['pmessage', pattern]),
    ];
    return heads.map((head) => push(version, [...head, channel, text].map(resp.bulk))).join('');
  }

  #confirm(version: Version, command: string, name: string): string {
    return push(version, [resp.bulk(command), name, resp.integer(this.count)]);
  }
}

type Version = 2 | 3;
type Fields = Readonly<Record<string, string | number>>;

const nil = (version: Version, inVersion2: string): string => (version === 3 ? '_\r\n' : inVersion2);

const push = (version: Version, items: readonly string[]): string =>
  `${version === 3 ? '>' : '*'}${items.length}\r\n${items.join('')}`;

/** Encodes fields as a map of strings. A real Sentinel also sends numbers as strings. */
const description = (version: Version, fields: Fields): string =>
  resp.map(version, Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, resp.bulk(`${value}`)])));

/** Formats an address as `host port`, the form in Sentinel events. */
function spaced(address: string): string {
  const { host, port } = splitAddress(address);
  return `${host} ${port}`;
}

/** Derives a stable id from an address, in the form of a Redis run id (40 hex digits). */
const idOf = (address: string): string => createHash('sha1').update(address).digest('hex');

function serverFields(name: string, address: string, flags: string): Fields {
  const { host, port } = splitAddress(address);
  return { name, ip: host, port, runid: idOf(address), flags };
}

/** The fields of `SENTINEL MASTER`. `quorum` is 1, because these Sentinels do not vote on failovers. */
const leaderFields = (name: string, { address, term }: Leader, otherSentinels: number): Fields => ({
  ...serverFields(name, address, 'master'),
  'role-reported': 'master',
  'config-epoch': term,
  'num-slaves': 0,
  'num-other-sentinels': otherSentinels,
  quorum: 1,
});

const sentinelFields = ({ address, isDown }: OtherSentinel): Fields =>
  serverFields(idOf(address), address, isDown ? 's_down,sentinel,disconnected' : 'sentinel');
