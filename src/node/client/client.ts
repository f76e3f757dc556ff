/**
 * The client of a cluster, and the main file of this folder. A client sends each call to the leader, and retries it
 * until it is answered or its deadline passes. A command takes this path:
 * 1. proposer.ts checks it (commands.ts), copies it (encoded-commands.ts), and joins it with the other commands of the
 *    same tick into one call. The call gets a number in a session (session.ts), so that a retry is not applied twice.
 * 2. This file puts the commands of several calls into one frame, and sends the frame on the connection that
 *    leader-finder.ts provides.
 * 3. calls.ts watches the deadline and decides about retries, and results.ts decodes the answer.
 *
 * Reads need no session. If the client has a zone, they go to a worker in that zone (`NearWorker`, below).
 * A client calls one shard. For the shards of a named machine it makes further clients (machines.ts).
 * log-service.ts documents the public methods that a client shares with workers and embedded nodes.
 */

import { BufferPool } from '../../base/buffer-pool.ts';
import { systemClock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { ANYTHING, BOOLEAN, optionsCheck, required, rule } from '../../base/options.ts';
import { random } from '../../base/random.ts';
import { lazily } from '../../base/shortage.ts';
import { unpinned } from '../../base/unpinned.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { workerAt } from '../../net/address.ts';
import { callerKey } from '../../net/links/client-limits.ts';
import { releaseMessage } from '../../net/links/transport/large-messages.ts';
import { selectTransport } from '../../net/links/transport/select.ts';
import type { Transport } from '../../net/links/transport/transport.ts';
import { Batcher } from '../../net/rpc/batcher.ts';
import { type Answer, type Connection, DEFAULT_RESPONSE_TIMEOUT_MILLIS } from '../../net/rpc/connection.ts';
import { CLUSTER_ID, SHARD, WORKER_ADDRESSES, ZONE } from '../../net/rpc/option-rules.ts';
import { ask } from '../../net/rpc/peers.ts';
import { TokenReader } from '../../net/rpc/read-tokens.ts';
import { connectTo, firstCluster, isScribe, scribeStatus, statusOver } from '../../net/rpc/status-queries.ts';
import { type Access, openSecurity, type SharingSecurity, TLS } from '../../net/security.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import { OUT_OF_LINE_PIECE_BYTES } from '../../wire/batch/bulk.ts';
import { EntryWriter } from '../../wire/batch/entries.ts';
import { checked, pieceIn } from '../../wire/blob.ts';
import {
  type ClientRequest,
  encodeRequest,
  encodeWithOutOfLineValue,
  PROPOSAL_HEAD_BYTES,
} from '../../wire/client-protocol.ts';
import { rangesIn } from '../../wire/data-blob.ts';
import { ANY_CLUSTER } from '../../wire/handshake.ts';
import { blocksOf, READ_TOKEN } from '../../wire/read-token.ts';
import { splitResults } from '../../wire/results.ts';
import { causeOf } from '../../wire/thrown-error.ts';
import type { ClientSecurity } from './by-secret.ts';
import { Backoff, type Call, Calls } from './calls.ts';
import { CloseHooks } from './close-hooks.ts';
import { checkBytes, checkChange, checkQuery } from './commands.ts';
import type { EncodedCommands } from './encoded-commands.ts';
import { LeaderFinder, type ShardSearch } from './leader-finder.ts';
import {
  type Applied,
  type AppliedBatch,
  type CallOptions,
  checkCallOptions,
  type LogService,
  type OutOfLineOptions,
  type ProposeOptions,
} from './log-service.ts';
import type { FirstShard, Machines } from './machines.ts';
import { Proposer } from './proposer.ts';
import type { Proposed } from './results.ts';
import type { Sharded } from './sharded.ts';

/** Options of `Client.connect`. */
export interface ClientOptions {
  /** Nodes or workers to contact first, as `host:port`; at least one. The client finds the leader from any of them. */
  readonly workers: readonly string[];
  /**
   * Whether to learn the addresses of up to 32 more workers, for use when all of `workers` are gone. If false, the
   * client learns only the leader's address.
   * @defaultValue true
   */
  readonly discover?: boolean;
  /**
   * If a worker with unanswered requests is silent for this many milliseconds plus 3 round trips, the client treats the
   * connection as lost. 100 to 60000.
   * @defaultValue 400 ms
   */
  readonly responseTimeoutMillis?: number;
  /**
   * Cluster id, 32 lower-case hex digits. The client refuses workers of any other cluster, and calls then reject with
   * WRONG_CLUSTER. A cluster that was restored from a backup counts as a different cluster.
   * @defaultValue the cluster that answers first
   */
  readonly clusterId?: string;
  /**
   * The number of the shard that the client calls. The default is shard 0, the cluster's first log.
   * @internal
   */
  readonly shard?: number | undefined;
  /**
   * Directory with this client's `tls.key`, `tls.crt` and `ca.crt`.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /**
   * An alternative to `tls`: the `secret` of the nodes, from which the client makes its own certificate. The secret
   * gives full control of the cluster. For a less trusted program, issue a certificate with
   * `scriptorium certificate from-secret` and use `tls`.
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * While the cluster's secret is being changed: the old secret. The client then reaches servers that have either
   * secret. Requires `secret`.
   * @defaultValue none
   */
  readonly previousSecret?: string | Uint8Array | undefined;
  /**
   * Zone of this client. Once the client has found a ready worker in this zone, it uses that worker for reads, for
   * following named logs and for watched queries. These reads are still linearizable.
   * @defaultValue none: any worker serves them
   */
  readonly zone?: string | undefined;
}

/** The commands of one call. They are kept until the call ends, so that refused commands can be sent again. */
interface Outgoing {
  readonly call: Call<Proposed>;
  readonly commands: EncodedCommands;
  failed(error: unknown, pauseMillis: number): void;
}

/** Maximum bytes of commands when several callers share one frame. A call with more bytes gets its own frame. */
const MAX_FRAME_FILL_BYTES = 128 * 1024;
const EVEN_IF_FULL: ProposeOptions = { evenIfFull: true };
const UNLESS_FULL: ProposeOptions = { evenIfFull: false };
const framePool = new BufferPool(8 * 1024 * 1024);
/** Error codes after which the client tries another worker, which may know the leader or reach more scribes. */
const WRONG_WORKER_CODES: ReadonlySet<ErrorCode> = new Set(['NOT_LEADER', 'NO_LEADER', 'NO_QUORUM', 'HALTED']);
const CHANGE_DEADLINE_MILLIS = 60_000;
const CLOSED = { code: 'CLOSED', why: 'the client was closed' } as const;

const importBySecret = lazily(() => import('./by-secret.ts'));
const importMachines = lazily(() => import('./machines.ts'));

const checkOptions = optionsCheck<ClientOptions>({
  workers: required(WORKER_ADDRESSES),
  discover: BOOLEAN,
  responseTimeoutMillis: rule(
    'a number of milliseconds, 100 to 60000',
    (value) => typeof value === 'number' && value >= 100 && value <= 60_000,
  ),
  clusterId: CLUSTER_ID,
  shard: SHARD,
  tls: TLS,
  secret: ANYTHING, // `Secret.from` validates it, because an error from a rule here would print the secret
  previousSecret: ANYTHING,
  zone: ZONE,
});

/**
 * A client for programs outside the workers. It finds the leader and retries calls until their deadline. A command
 * takes effect once, even if it is sent again because its answer was lost.
 */
export class Client implements LogService {
  readonly #calls = new Calls();
  readonly #proposer = new Proposer(
    this.#calls,
    () => MAX_FRAME_FILL_BYTES,
    (call, commands) => this.#propose(call, commands),
  );
  readonly #synthetic = new Proposer(
    this.#calls,
    () => MAX_FRAME_FILL_BYTES,
    (call, commands) => this.#propose(call, commands),
    'synthetic',
  );
  readonly #finder: LeaderFinder;
  readonly #near: NearWorker | null;
  readonly #tokenReader: TokenReader;
  readonly #releaseSecurity: () => void;
  readonly #backoff = new Backoff();
  /** The batchers that collect calls into frames. Calls with different deadlines and signals can share a frame. */
  readonly #commandFrames = this.#frameBatcher();
  /** Synthetic entries (see `proposeSynthetic`) cannot share a frame with commands, so they have their own batcher. */
  readonly #syntheticFrames = this.#frameBatcher();
  /** Why calls are refused. Null while the client is open. */
  #closed: { readonly code: ErrorCode; readonly why: string } | null = null;
  readonly #closeHooks = new CloseHooks();
  /** The client of shard 0 that has made this client, or else this client itself. */
  readonly #first: Client;
  readonly #openShard: (clusterId: string, shard: number, search: ShardSearch) => Client;
  readonly #scribeStatus: FirstShard<Client>['scribeStatus'];
  #machines: Machines<Client> | null = null;

  private constructor(
    options: SharingSecurity<ClientOptions>,
    transport: Transport,
    access: Access,
    { release, beforeDial }: Omit<ClientSecurity, 'security'>,
    shardOf?: { readonly first: Client; readonly search: ShardSearch },
  ) {
    this.#first = shardOf?.first ?? this;
    this.#openShard = (clusterId, shard, search) => {
      // A client that may discover workers keeps only those that serve its shard, so it begins with none.
      const own = { ...options, workers: options.discover === false ? options.workers : [] };
      const borrowed = { release: () => {}, beforeDial };
      return new Client(own, transport, { ...access, clusterId, shard }, borrowed, { first: this, search });
    };
    this.#scribeStatus = async (address, shard) =>
      options.discover === false ? null : await scribeStatus(address, { ...access, shard });
    this.#releaseSecurity = release;
    const { zone, responseTimeoutMillis = DEFAULT_RESPONSE_TIMEOUT_MILLIS } = options;
    const addresses = (): readonly string[] => this.#finder.addresses;
    this.#near = zone === undefined ? null : new NearWorker({ zone, access, responseTimeoutMillis, addresses });
    this.#tokenReader = new TokenReader(inZone(access, zone));
    this.#finder = new LeaderFinder(options.workers, {
      transport,
      access,
      beforeDial,
      search: shardOf?.search,
      discover: options.discover ?? true,
      responseTimeoutMillis,
      identity: { role: 'client', id: 'client', key: callerKey(access.security), address: null },
    });
  }

  /**
   * Creates a client. It is lazy: it connects with its first call, so this resolves even if no worker runs. Call
   * `ready` to wait for the cluster.
   * @example const client = await Client.connect({ workers: ['127.0.0.1:7120', '127.0.0.1:7130'] });
   * @throws BAD_OPTION, BAD_CERTIFICATE.
   */
  static connect(options: ClientOptions): Promise<Client>;
  /** @internal */
  static connect(options: SharingSecurity<ClientOptions>): Promise<Client>;
  static async connect(options: SharingSecurity<ClientOptions>): Promise<Client> {
    checkOptions(options);
    const { clusterId, shard, secret, previousSecret, tls } = options;
    if (secret === undefined && previousSecret !== undefined)
      throw new ScriptoriumError('BAD_OPTION', 'previousSecret: it requires secret');
    if (secret !== undefined && tls !== undefined)
      throw new ScriptoriumError('BAD_OPTION', 'secret: give either secret or tls, not both');
    const opened =
      secret === undefined
        ? await openSecurity(tls)
        : await (await importBySecret()).openSecret(secret, clusterId, previousSecret);
    const security = { isApplication: true, ...opened.security };
    try {
      if (clusterId !== undefined && clusterId !== ANY_CLUSTER) security.credentials?.checkCluster(clusterId);
      const access = clusterId === undefined ? firstCluster(security, shard) : { clusterId, shard, security };
      return new Client(options, await selectTransport('ws', security), access, opened); // only ws can dial
    } catch (error) {
      opened.release();
      throw error;
    }
  }

  propose(command: Uint8Array, options?: OutOfLineOptions): Promise<Applied> {
    return this.#proposer.propose(command, options);
  }

  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#proposer.proposeBatch(commands, options);
  }

  proposeEncoded(records: Uint8Array, options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#proposer.proposeEncoded(records, options);
  }

  /**
   * Appends a synthetic entry, which is replicated and fsynced, but which no state machine sees. The client needs an
   * operator's certificate. Only a snapshot removes such entries from the disks. So if snapshots are off or keep
   * failing, the call rejects with SNAPSHOT_REFUSED, unless `evenIfFull` is set.
   * @internal
   */
  proposeSynthetic(bytes: Uint8Array, options?: ProposeOptions): Promise<Applied> {
    return this.#synthetic.propose(bytes, options);
  }

  /**
   * Like `proposeSynthetic`, for several entries of at most 4 MiB in total.
   * @internal
   */
  proposeSyntheticBatch(entries: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#synthetic.proposeBatch(entries, options);
  }

  /**
   * Resolves when a quorum has answered and this client's session is open, or immediately if it is open already.
   * @example await client.ready({ deadlineMillis: 30_000 });
   * @throws NO_QUORUM or DEADLINE_BEFORE_SEND at the deadline; BAD_OPTION, CLOSED.
   */
  async ready(options?: CallOptions): Promise<void> {
    this.#checkOpen();
    await this.#proposer.ready(options);
  }

  async read(query: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    checkQuery(query);
    const build = (request: number, deadlineMillis: number) =>
      ({ kind: 'query', request, deadlineMillis, query }) as const;
    const answer = await this.#ask(options, 'at-will', build, this.#near);
    if (answer.kind !== 'queryReply') throw mismatch('a query', answer);
    return unpinned(answer.result);
  }

  async readRanges(
    readToken: Uint8Array,
    options: CallOptions = {},
  ): Promise<readonly Uint8Array[] & { release?(): void }> {
    this.#checkOpen();
    checkBytes('a read token', readToken);
    const decoded = READ_TOKEN.decode(readToken);
    const piece = await this.#calls.start<Uint8Array>(options, (call) => {
      call.onEnd(() => systemClock.now() >= call.deadlineAt && this.#tokenReader.abort());
      // If the client cannot reach any scribe, a worker reads the ranges on its behalf.
      const throughWorker = async (error: unknown): Promise<Uint8Array> => {
        if (!this.#tokenReader.isCutOff || call.settled) throw error;
        const connection = this.#near?.connection() ?? (await this.#finder.connection());
        const answer = await ask(connection, { kind: 'passReadToken', readToken }, 'blobPiece');
        return checked(pieceIn(answer.piece, blocksOf(decoded.ranges)), 'the reply of a worker').data;
      };
      this.#tokenReader
        .read(decoded, () => !call.settled)
        .catch(throughWorker)
        .then(
          (bytes) => call.resolve(bytes),
          (error: unknown) => call.reject(error),
        );
    });
    let isReleased = false;
    const release = (): void => {
      if (!isReleased) releaseMessage(piece);
      isReleased = true;
    };
    return Object.defineProperty(rangesIn(piece, decoded.ranges), 'release', { value: release });
  }

  /**
   * The status of the worker that the client is connected to, which may or may not be the leader.
   * @example const { role, commitIndex } = await client.status();
   * @throws DEADLINE_BEFORE_SEND if no worker answers in time; BAD_OPTION, CLOSED.
   */
  async status(options: CallOptions = {}): Promise<WorkerStatus> {
    return statusIn(await this.#ask(options, 'at-will', statusRequest));
  }

  /**
   * Returns the shards of the named machine `name`. Each shard is a `Client` that connects at its first call, to the
   * workers that serve that shard. Pass the result, or one of its shards, to `machineClient` or to `NamedLogs`.
   *
   * The shards close together with this client, so do not close them yourself. Asking again for the same machine gives
   * the same shards. Once the machine is deleted, calls to its shards reject with NO_SUCH_MACHINE.
   * @example
   * const seats = await client.machine('seats');
   * await seats.shard('acme').propose(Buffer.from('add 5'));
   * @throws NO_SUCH_MACHINE, with the names that exist; DEADLINE_BEFORE_SEND if no worker can tell in time; BAD_OPTION,
   * CLOSED.
   */
  async machine(name: string, options: CallOptions = {}): Promise<Sharded<Client>> {
    if (this.#first !== this) return await this.#first.machine(name, options);
    const { Machines } = await importMachines();
    this.#machines ??= new Machines({
      addresses: () => this.#finder.addresses,
      statusWhere: (whyNot, callOptions) => this.#statusWhere(whyNot, callOptions),
      scribeStatus: this.#scribeStatus,
      open: (clusterId, shard, search) => {
        this.#checkOpen();
        return this.#openShard(clusterId, shard, search);
      },
      retire: (shard, why) => void shard.#end({ code: 'NO_SUCH_MACHINE', why }),
    });
    return await this.#machines.find(name, options);
  }

  /** Asks for statuses until `whyNot` returns null for one. After any other status, turns to the leader. */
  async #statusWhere(whyNot: (status: WorkerStatus) => string | null, options: CallOptions): Promise<WorkerStatus> {
    const check = (answer: Answer, connection: Connection): void => {
      const status = statusIn(answer);
      const why = whyNot(status);
      if (why === null) return;
      if (status.role !== 'leader') this.#finder.moveOn(connection, status.leader?.address ?? null);
      throw new ScriptoriumError('NO_LEADER', why);
    };
    return statusIn(await this.#ask(options, 'at-will', statusRequest, null, check));
  }

  /**
   * Changes the scribes or the quorum sizes, one change at a time, and resolves when the change is committed. A new
   * scribe must be running, empty and reachable, and votes only once it has the log. Repeating a completed change has
   * no effect. The default deadline is 60 s, because copying a long log takes time.
   *
   * The shards of named machines follow the change a few seconds later, and this call does not wait for them. Before
   * you give up a disk, use `scriptorium members` or a node's `removeMember`, which do wait.
   * @example await client.changeMembers({ kind: 'remove', scribeId: 'c' });
   * @throws CHANGE_REFUSED, FORBIDDEN, BAD_OPTION or CLOSED if nothing was changed. After DEADLINE_EXCEEDED,
   * LEADERSHIP_LOST or CONNECTION_LOST, the change may still complete: check the members or repeat the call.
   */
  async changeMembers(change: MembershipChange, options: CallOptions = {}): Promise<void> {
    checkChange(change);
    checkCallOptions(options);
    const withDeadline = { ...options, deadlineMillis: options.deadlineMillis ?? CHANGE_DEADLINE_MILLIS };
    const answer = await this.#ask(withDeadline, 'once', (request) => ({ kind: 'changeMembers', request, change }));
    if (answer.kind !== 'membersChanged') throw mismatch('a change of the members', answer);
  }

  onClose(finish: () => Promise<unknown>): () => void {
    return this.#closeHooks.add(finish);
  }

  /**
   * Closes the connections. Open calls reject with CLOSED; a command that was sent may still take effect. Running
   * consumers first give back their records, which takes at most a second.
   * @example await client.close();
   */
  async close(): Promise<void> {
    // The last calls of one shard's consumer may go to another shard, so all shards stay open until those calls end.
    const clients = (): Client[] => [this, ...(this.#machines?.shards ?? [])];
    const lastCalls = clients().flatMap((client) => client.#closeHooks.run() ?? []);
    if (lastCalls.length > 0) await Promise.all(lastCalls);
    await Promise.all(clients().map((client) => client.#end(CLOSED)));
    this.#releaseSecurity();
  }

  async #end(reason: { readonly code: ErrorCode; readonly why: string }): Promise<void> {
    this.#closed = reason;
    this.#proposer.flush();
    this.#synthetic.flush();
    this.#calls.rejectAll(reason.why, reason.code);
    this.#near?.close();
    this.#tokenReader.close();
    await this.#finder.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Sends the commands of `call` without retries. A worker uses this to forward its own proposals to the leader. Any
   * error is passed to `failed`, so that the forwarding worker can decide whether to retry.
   * @internal
   */
  passOn(call: Call<Proposed>, commands: EncodedCommands, failed: (error: unknown) => void): void {
    this.#gather({ call, commands, failed });
  }

  /**
   * Closes the client once all requests that were already sent are answered. Refuses new calls immediately.
   * @internal
   */
  closeWhenIdle(): void {
    this.#closed = CLOSED;
    this.#finder.closeWhenIdle();
  }

  #propose(call: Call<Proposed>, commands: EncodedCommands): void {
    this.#checkOpen();
    const gather = (): void => this.#gather({ call, commands, failed });
    const failed = (error: unknown, pauseMillis: number): void => call.retry(error, pauseMillis, gather);
    gather();
  }

  #frameBatcher(): Batcher<Outgoing[]> {
    return new Batcher<Outgoing[]>({
      maxBytes: () => MAX_FRAME_FILL_BYTES,
      create: () => [],
      send: (gathered) => void this.#send(gathered),
    });
  }

  /** Adds the commands of a call to the frame that is being filled. */
  #gather(outgoing: Outgoing): void {
    const { call, commands } = outgoing;
    const frames = call.isSynthetic ? this.#syntheticFrames : this.#commandFrames;
    // A command with an out-of-line value must not share a frame, so it counts as filling a whole frame.
    const bytes = commands.outOfLineValue === undefined ? commands.bytes : MAX_FRAME_FILL_BYTES;
    frames.batchFor(bytes, call.evenIfFull ? EVEN_IF_FULL : UNLESS_FULL).push(outgoing);
  }

  /** Sends the collected calls as one proposal, and gives each call its results or the error. */
  async #send(gathered: readonly Outgoing[]): Promise<void> {
    if (gathered.every(({ call }) => call.settled)) return;
    try {
      const connection = await this.#finder.connection();
      // Skip calls that have ended in the meantime, for example at their deadline. Their callers may have been told
      // that the commands were not executed.
      const frame = gathered.filter(({ call }) => !call.settled);
      if (frame.length === 0) return;
      const { outOfLineValue } = frame[0]!.commands;
      const valueBytes = Math.min(outOfLineValue?.length ?? 0, OUT_OF_LINE_PIECE_BYTES);
      const memory = framePool.take(
        frame.reduce((bytes, { commands }) => bytes + commands.bytes, PROPOSAL_HEAD_BYTES + valueBytes),
      );
      const build = proposalOf(frame, memory);
      const encode = (request: number) =>
        outOfLineValue === undefined
          ? encodeRequest(build(request), memory)
          : encodeWithOutOfLineValue(build(request), outOfLineValue, connection.protocol, memory);
      const answer = await this.#exchange(connection, encode, frame);
      // Reuse the buffer only after an answer. After an error, the link may still be sending from it.
      framePool.give(memory);
      settle(frame, answer);
    } catch (error) {
      const pause = this.#backoff.next();
      for (const outgoing of gathered) outgoing.failed(error, pause);
    }
  }

  /**
   * Sends a request, and retries it if the worker refuses it.
   * @param repeats `at-will` if the request is safe to repeat. It is then also retried if its answer was lost.
   * @param check Throws an error to reject an answer. The request is repeated if that error is retriable.
   */
  async #ask(
    options: CallOptions,
    repeats: 'at-will' | 'once',
    build: (request: number, deadlineMillis: number) => ClientRequest,
    near: NearWorker | null = null,
    check?: (answer: Answer, from: Connection) => void,
  ): Promise<Answer> {
    this.#checkOpen();
    return await this.#calls.start<Answer>(options, (call) => {
      /** The workers that could not reach what this read needs, such as the archive. Another worker may reach it. */
      const unable: string[] = [];
      const attempt = async (): Promise<void> => {
        if (call.settled) return;
        let connection: Connection | undefined;
        try {
          connection = near?.connection() ?? (await this.#finder.connection());
          if (unable.includes(connection.address)) connection = (await this.#finder.besides(unable)) ?? connection;
          if (call.settled) return;
          const sent = repeats === 'once' ? [{ call }] : [];
          const encode = (request: number) => encodeRequest(build(request, call.remainingMillis));
          const answer = await this.#exchange(connection, encode, sent);
          check?.(answer, connection);
          call.resolve(answer);
        } catch (error) {
          if (
            connection !== undefined &&
            repeats === 'at-will' &&
            isScriptoriumError(error) &&
            error.code === 'UNREACHABLE'
          )
            if (unable.includes(connection.address)) unable.length = 0;
            else unable.push(connection.address);
          call.retry(error, this.#backoff.next(), () => void attempt());
        }
      };
      void attempt();
    });
  }

  /**
   * Sends one request and returns its answer, or throws the worker's refusal. After a refusal in WRONG_WORKER_CODES,
   * the client switches to another worker.
   * @param frame Lists the calls that this request may execute. Empty if the request only reads. Each call is
   * marked as `sent`. The mark is removed if the worker answers `not-executed`.
   */
  async #exchange(
    connection: Connection,
    encode: Parameters<Connection['request']>[0],
    frame: readonly { readonly call: { sent: boolean } }[],
  ): Promise<Answer> {
    for (const { call } of frame) call.sent = true;
    const reply = await connection.request(encode);
    if (reply.kind !== 'failure') {
      this.#backoff.reset();
      return reply;
    }
    if (reply.outcome === 'not-executed') for (const { call } of frame) call.sent = false;
    const isWrongWorker = WRONG_WORKER_CODES.has(reply.code);
    if (isWrongWorker) this.#near?.leave(connection);
    if (isWrongWorker && this.#finder.moveOn(connection, reply.leader)) this.#backoff.redirected();
    throw new ScriptoriumError(reply.code, reply.message, {
      outcome: reply.outcome,
      cause: causeOf(reply.message, reply.thrownCode),
    });
  }

  #checkOpen(): void {
    if (this.#closed !== null) throw new ScriptoriumError(this.#closed.code, this.#closed.why);
  }
}

/** Returns `access` with a zone. `clusterId` stays a getter, because the client may learn the id only later. */
const inZone = (access: Access, zone: string | undefined): Access => ({
  ...access,
  zone,
  get clusterId() {
    return access.clusterId;
  },
});

/** Writes the commands of all calls into `memory`. Returns a function that builds the request, given its number. */
function proposalOf(
  frame: readonly Outgoing[],
  memory: Buffer,
): (request: number) => Extract<ClientRequest, { count: number }> {
  const writer = EntryWriter.into(memory, PROPOSAL_HEAD_BYTES);
  for (const { call, commands } of frame) commands.writeTo(writer, call.sessionHeader(commands.count));
  const { count, section } = writer.take();
  const deadlineMillis = Math.max(...frame.map(({ call }) => call.remainingMillis));
  const { evenIfFull, isSynthetic } = (frame[0] as Outgoing).call;
  return (request) => ({
    kind: isSynthetic ? 'proposeSynthetic' : 'propose',
    request,
    deadlineMillis,
    evenIfFull,
    count,
    section,
  });
}

/** Splits the answer to a frame, and resolves each call with its own first index and results. */
function settle(frame: readonly Outgoing[], answer: Answer): void {
  if (answer.kind !== 'proposed') throw mismatch('a proposal', answer);
  let { firstIndex } = answer;
  const parts = resultsOf(frame, answer.results);
  for (const [position, { call, commands }] of frame.entries()) {
    call.resolve({ firstIndex, results: parts[position] as Uint8Array });
    firstIndex += commands.count;
  }
}

function resultsOf(frame: readonly Outgoing[], results: Uint8Array): Uint8Array[] {
  try {
    return splitResults(
      results,
      frame.map(({ commands }) => commands),
    );
  } catch (cause) {
    throw new ScriptoriumError('BAD_FRAME', "the worker's results do not match the proposal", {
      cause,
      outcome: 'unknown',
    });
  }
}

const statusRequest = (request: number): ClientRequest => ({ kind: 'status', request });

function statusIn(answer: Answer): WorkerStatus {
  if (answer.kind !== 'statusReply') throw mismatch('a status request', answer);
  return answer.status as WorkerStatus;
}

const mismatch = (asked: string, answer: Answer): ScriptoriumError =>
  new ScriptoriumError('BAD_FRAME', `unexpected reply to ${asked}: ${answer.kind}`, { outcome: 'unknown' });

/** How often a client that is making reads checks that the worker in its zone (`NearWorker`) is still ready. */
const CHECK_MILLIS = 3000;
/**
 * The pause between searches for a worker in the client's zone doubles after each failed search, within these bounds.
 * The first pause is short, because a new client knows few workers and soon discovers more. The longest pause is for a
 * zone that has no worker for a long time.
 */
const FIRST_PAUSE_MILLIS = 100;
const MAX_PAUSE_MILLIS = 30_000;

interface NearWorkerOptions {
  readonly zone: string;
  readonly access: Access;
  readonly responseTimeoutMillis: number;
  /** Returns the addresses of the workers that the client currently knows. */
  addresses(): readonly string[];
}

/**
 * Keeps a connection to a ready worker in the client's zone, for reads. Any worker can serve linearizable reads. The
 * search for such a worker runs in the background. Until one is found, reads use the connection to the leader.
 */
class NearWorker {
  readonly #options: NearWorkerOptions;
  readonly #closing = new AbortController();
  #connection: Connection | null = null;
  #checkAt = 0;
  #pauseMillis = FIRST_PAUSE_MILLIS;

  constructor(options: NearWorkerOptions) {
    this.#options = options;
  }

  /**
   * Returns the connection to the nearby worker, or null if there is none. Starts a check or a search if one is due.
   */
  connection(): Connection | null {
    if (systemClock.now() >= this.#checkAt) {
      this.#checkAt = Number.POSITIVE_INFINITY;
      void this.#check().finally(() => {
        this.#pauseMillis =
          this.#connection === null ? Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS) : CHECK_MILLIS;
        this.#checkAt = systemClock.now() + this.#pauseMillis;
      });
    }
    return this.#connection?.isOpen === true ? this.#connection : null;
  }

  /** Stops using `connection` for reads. Call this when its worker could not serve a read. */
  leave(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#connection = null;
    connection.closeWhenIdle();
  }

  close(): void {
    this.#closing.abort();
    this.#connection?.close();
  }

  async #check(): Promise<void> {
    const current = this.#connection;
    if (current !== null && (await this.#suits(current))) return;
    if (current !== null) this.leave(current);
    const { access, responseTimeoutMillis, addresses } = this.#options;
    const { signal } = this.#closing;
    for (const address of shuffled(addresses())) {
      const connection = await connectTo(workerAt(address), access, { responseTimeoutMillis, signal }).catch(
        () => null,
      );
      if (connection !== null && (await this.#suits(connection)) && !signal.aborted) {
        this.#connection = connection;
        return;
      }
      connection?.close();
    }
  }

  async #suits(connection: Connection): Promise<boolean> {
    const status = await statusOver(connection).catch(() => null);
    return status !== null && !isScribe(status) && status.zone === this.#options.zone && status.notReady === null;
  }
}

/** Returns the addresses in random order, so that the clients of a zone spread over its workers. */
const shuffled = (addresses: readonly string[]): string[] =>
  addresses
    .map((address) => ({ address, place: random() }))
    .sort((one, other) => one.place - other.place)
    .map(({ address }) => address);
