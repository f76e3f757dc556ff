/**
 * The Redis engine: runs an unmodified Redis or Valkey server in place of a worker's state machine, and opens the ports
 * for its clients. README.md describes it for users.
 *
 * Each worker runs its own Redis server as a child process. Only the leader's server, the "primary", executes the
 * commands of clients. The leader connects to the primary as a replica, and appends the replication stream to the log.
 * The commands in that stream are called "effects". Replies are held back until their effects are committed. Every
 * other worker poses as the master of its own server, and "feeds" it the committed effects.
 *
 * - host.ts manages one server, and switches it between being fed and being the primary (primary.ts).
 * - router.ts connects each client to the primary, through the leader's Redis port if another worker leads.
 * - held-connection.ts, commit-barrier.ts and drainer.ts hold and release the primary's replies.
 * - replication/ speaks Redis' replication protocol, and defines the log entries and snapshots.
 * - exactness/ deals with commands whose effects do not reproduce the primary's data exactly.
 * - digests/ checks that all servers hold the same data.
 * - process/ starts, configures and monitors the child process.
 * - sentinel/ tells Sentinel clients where the leader is.
 * - migration/ imports data from an existing Redis, for the command `scriptorium-redis` (main.ts).
 */

import type { Socket } from 'node:net';
import {
  type Alarms,
  allClosed,
  type EngineContext,
  type EngineNetwork,
  type EnginePort,
  type EngineSetup,
  endGently,
  followFiles,
  isScriptoriumError,
  type Logger,
  type OpenEngine,
  resp,
  ScriptoriumError,
  timesOf,
  UNUSABLE_FILE,
} from 'scriptorium/service';
import { policyOf } from './exactness/policy.ts';
import { CrashIsolation, RedisHost } from './host.ts';
import { type RedisOptions, readOptions } from './options.ts';
import { capabilitiesOf, covers, MIN_CAPABILITIES } from './process/capabilities.ts';
import type { Control } from './process/control.ts';
import { connectWhenUp, startServer } from './process/server.ts';
import { applySettings, checkNoPorts } from './process/settings.ts';
import { Users } from './process/users.ts';
import { EMPTY_STATE, Feed } from './replication/feed.ts';
import { type Caller, KEEP_ALIVE_MILLIS, Router } from './router.ts';
import { SentinelConnection } from './sentinel/connection.ts';
import { Sentinel } from './sentinel/sentinel.ts';
import { ENGINE_NAME, type RedisStatus } from './status.ts';

/** The same as the default `maxclients` of Redis. */
const MAX_CLIENTS = 10_000;
/**
 * A client needs two file descriptors here: one for its connection to this worker, and one for the onward connection
 * that carries its commands to the primary. It needs a third if it also connects to the Sentinel port.
 */
const DESCRIPTORS_PER_CLIENT = 3;

interface RedisEngineOptions extends RedisOptions {
  readonly network: EngineNetwork;
  readonly log: Logger;
}

export class RedisEngine implements OpenEngine {
  readonly name = ENGINE_NAME;
  readonly #options: RedisEngineOptions;
  readonly #router: Router;
  readonly #isolation: CrashIsolation;
  readonly #users: Users;
  readonly #sockets = new Set<Socket>();
  /**
   * The sockets that were handed to the router. The code that serves such a socket ends it after the last reply, so
   * `close` must not end these sockets.
   */
  readonly #routed = new WeakSet<Socket>();
  #port: EnginePort | null = null;
  #sentinel: { readonly port: EnginePort; readonly state: Sentinel } | null = null;
  #host: RedisHost | null = null;
  /** The worker's alarms. Null until `start`, because the ports are opened before the worker exists. */
  #alarms: Alarms | null = null;
  #refused: readonly string[] = [];
  #unfollow: () => void = () => {};

  private constructor(options: RedisEngineOptions) {
    this.#options = options;
    this.#users = new Users(options.users);
    this.#isolation = new CrashIsolation(options.timeoutMillis);
    this.#router = new Router(options.network, () => this.#host);
  }

  /** Opens the ports. No Redis server runs until the worker calls `start`. Rejects with PORT_IN_USE or BAD_OPTION. */
  static async open({ options: given, network, log }: EngineSetup): Promise<RedisEngine> {
    const options = readOptions(given);
    const { listen, sentinel, users } = options;
    const engine = new RedisEngine({ ...options, network, log });
    const redisPort = {
      address: listen,
      title: 'the Redis port',
      isForWorkers: true,
      hasLoginTimeout: users !== undefined || network.hasTls,
    };
    try {
      engine.#port = await engine.#listen(redisPort, (socket, caller) => engine.#accept(socket, caller));
      if (sentinel !== undefined) await engine.#openSentinel(sentinel.listen, sentinel.name);
    } catch (error) {
      await engine.close();
      throw error;
    }
    if (users !== undefined) engine.#unfollow = followFiles([users], await timesOf([users]), () => engine.#readUsers());
    return engine;
  }

  get address(): string {
    return this.#port!.address;
  }

  status(): RedisStatus {
    return {
      address: this.address,
      hasUsers: this.#options.users !== undefined,
      sentinel: this.#sentinel && { address: this.#sentinel.port.address, name: this.#sentinel.state.name },
      refusedCommands: this.#refused,
    };
  }

  /**
   * Starts an empty Redis server that is ready to be fed from the log. The worker calls this again when a server dies.
   */
  async start(worker: EngineContext): Promise<RedisHost> {
    this.#alarms = worker.alarms;
    const { config, timeoutMillis, log } = this.#options;
    const server = await startServer(this.#options.server, config, log);
    let control: Control | null = null;
    try {
      control = await connectWhenUp(server);
      const capabilities = await capabilitiesOf(control);
      if (!covers(capabilities, MIN_CAPABILITIES))
        throw new Error(`the server has ${capabilities}, but Redis 7 or later or Valkey is required`);
      await checkNoPorts(control);
      await applySettings(control);
      const policy = await policyOf(control, capabilities, this.#options.allowed);
      this.#refused = [...policy.refused.keys()];
      await this.#users.giveTo(control, this.#refused);
      if (policy.refused.size > 0)
        log.info(
          { refused: Object.fromEntries(policy.refused) },
          'these commands are refused; to allow one, give --engine-option allow=COMMAND',
        );
      const feed = await Feed.load(control, [EMPTY_STATE]);
      log.info({ capabilities, socket: server.login.socket }, 'a Redis server is ready for the log');
      const changed = (): void => {
        this.#router.changed();
        this.#sentinel?.state.changed();
      };
      this.#host = new RedisHost({
        server,
        control,
        feed,
        capabilities,
        policy,
        timeoutMillis,
        isolation: this.#isolation,
        worker,
        log,
        changed,
      });
      return this.#host;
    } catch (cause) {
      control?.close();
      await server.stop();
      if (isScriptoriumError(cause)) throw cause;
      throw new ScriptoriumError('BAD_OPTION', `${this.#options.server} cannot be used: ${(cause as Error).message}`, {
        cause,
      });
    }
  }

  /**
   * Stops taking requests. Resolves when everything that the server has executed is committed and answered, so that the
   * worker may stop.
   */
  async finish(): Promise<void> {
    // Closing the port cuts all connections except the admitted ones, so admit the routed connections first. Otherwise
    // a client without a certificate could lose its first reply, because only a reply gets such a client admitted.
    for (const socket of this.#sockets) if (this.#routed.has(socket)) this.#port?.admit(socket);
    void this.#port?.close();
    this.#router.close();
    await this.#host?.serving?.finish();
  }

  /** Closes the ports, and closes each connection once its client has received the last replies. */
  async close(): Promise<void> {
    this.#unfollow();
    await this.finish();
    this.#sentinel?.state.close();
    void this.#sentinel?.port.close();
    for (const socket of this.#sockets) if (!this.#routed.has(socket)) endGently(socket);
    await allClosed(this.#sockets);
  }

  async #listen(
    own: { address: string; title: string; isForWorkers: boolean; hasLoginTimeout: boolean },
    accept: (socket: Socket, caller: Caller) => void,
  ): Promise<EnginePort> {
    const { network, users } = this.#options;
    const port: EnginePort = await network.listen({
      ...own,
      maxClients: MAX_CLIENTS,
      descriptorsPerClient: DESCRIPTORS_PER_CLIENT,
      hasPasswords: users !== undefined,
      alarms: { raise: (...alarm) => this.#alarms?.raise(...alarm) },
      connected: (socket, hasCertificate) => {
        this.#sockets.add(socket);
        socket.once('close', () => this.#sockets.delete(socket));
        const needsPassword = !hasCertificate && network.hasTls && users !== undefined;
        accept(socket, { needsPassword, watch: watchForLogin(() => port.admit(socket)) });
      },
      full: (socket) => {
        socket.on('error', () => {}).write(resp.error('ERR max number of clients reached'));
        socket.destroySoon();
      },
    });
    return port;
  }

  /** Waits for a client's first bytes, and only then routes it to a Redis server. */
  #accept(client: Socket, caller: Caller): void {
    const leave = (): void => endGently(client);
    client.on('error', () => {}); // the 'close' event follows
    client.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MILLIS);
    client.once('end', leave);
    client.once('data', (first: Buffer) => {
      this.#routed.add(client.off('end', leave));
      this.#router.route(client, first, caller);
    });
  }

  async #openSentinel(listen: string, name: string): Promise<void> {
    const state = new Sentinel({
      name,
      workerAddress: this.#options.network.workerAddress,
      redisAddress: () => this.address,
      source: () => (this.#host?.hasBegun === true ? this.#host : null),
      ask: (address) => this.#options.network.statusOf(address),
    });
    // Sentinel clients never log in, so this port has no login timeout. A connection without a certificate is never
    // admitted, so it can be evicted when the port is full.
    const own = { address: listen, title: 'the Sentinel port', isForWorkers: false, hasLoginTimeout: false };
    const port = await this.#listen(own, (socket) => {
      new SentinelConnection(socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MILLIS), state);
    });
    this.#sentinel = { port, state };
  }

  async #readUsers(): Promise<void> {
    const { users: path, log } = this.#options;
    try {
      if (this.#host !== null) await this.#users.readAgain(this.#host.control);
      this.#alarms?.clear(UNUSABLE_FILE, 'users');
      log.info({ path }, 'the users of the Redis port were read again');
    } catch (error) {
      if (!isScriptoriumError(error)) throw error; // the server is busy or gone; `followFiles` tries again
      this.#alarms?.raise(UNUSABLE_FILE, 'the Redis users file was rejected, so the changed users are not used', {
        key: 'users',
        cause: error,
      });
    }
  }
}

const LINE_FEED = 10;
const REPLIES_BEFORE_LOGIN = /^(?:-|\+R|\+$)/;

/**
 * Detects from a Redis server's replies that a client has logged in, and then calls `known` once. Pass all replies of
 * the client's connection to the returned function.
 *
 * Before a login, a reply is a single line: an error, or `+RESET`. Any other reply is therefore taken as a login. The
 * reply to `QUIT` is mistaken for a login too, which does no harm because the connection then ends.
 */
export function watchForLogin(known: () => void): (replies: Buffer) => void {
  let isKnown = false;
  /** The first two characters of the current line. */
  let start = '';
  return (replies) => {
    for (let position = 0; !isKnown && position < replies.length; position++) {
      const byte = replies[position] as number;
      if (byte === LINE_FEED) start = '';
      else if (start.length < 2) {
        start += String.fromCharCode(byte);
        isKnown = !REPLIES_BEFORE_LOGIN.test(start);
        if (isKnown) known();
      }
    }
  };
}
