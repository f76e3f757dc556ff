/**
 * A `Primary` manages the leader's Redis server for one term, during which that server executes the commands of
 * clients. host.ts creates it when the worker becomes the leader.
 *
 * A client must not get a reply before its write is durable. So the server's replication stream (its "effects") flows
 * into a `CommitBarrier`, which appends the stream to the log. Each client gets a `HeldConnection`, which holds back
 * the server's replies until the barrier reports that the effects are committed.
 */
import type { Socket } from 'node:net';
import { type EngineLog, resp, systemClock, type Term } from 'scriptorium/service';
import { CommitBarrier } from './commit-barrier.ts';
import { logStateHashes } from './digests/state-hashes.ts';
import { Drainer } from './drainer.ts';
import type { Policy } from './exactness/policy.ts';
import { Repair } from './exactness/repair.ts';
import { HeldConnection } from './held-connection.ts';
import type { Control } from './process/control.ts';
import { Dump } from './replication/dump.ts';
import { capabilitiesEntry } from './replication/entries.ts';
import { type Position, ReplicationStream } from './replication/replication-stream.ts';

const ROLE = resp.command('ROLE');
/** How long a stopping leader waits for its last commands to be executed and committed. */
const FINISH_MILLIS = 5000;

export interface PrimaryOptions {
  readonly control: Control;
  readonly log: Pick<EngineLog, 'append' | 'appendStateHash' | 'catchUp'>;
  readonly term: Term;
  /** The position in the replication stream up to which the worker has replayed the log into the server. */
  readonly position: Position;
  readonly capabilities: string;
  readonly policy: Policy;
  failed(error: unknown): void;
}

export class Primary {
  readonly term: Term;
  readonly barrier: CommitBarrier;
  readonly #stream: ReplicationStream;
  readonly #control: Control;
  readonly #policy: Policy;
  readonly #repair: Repair;
  readonly #connections = new Set<HeldConnection>();
  readonly #drainer: Drainer;
  #isFinishing = false;
  #state: 'new' | 'open' | 'closed' = 'new';
  #cancelDump: () => void = () => {};

  constructor({ control, log, term, position, capabilities, policy, failed }: PrimaryOptions) {
    this.term = term;
    this.#control = control;
    this.#drainer = new Drainer(control, failed);
    this.#policy = policy;
    this.#repair = new Repair(control.login, policy.guards);
    this.#stream = new ReplicationStream(control.login, position, {
      received: (bytes) => this.barrier.receive(bytes),
      failed,
    });
    this.barrier = new CommitBarrier({
      clock: systemClock,
      offset: position.offset,
      firstEntry: capabilitiesEntry(capabilities),
      askOffset: async () => offsetIn(await control.retry(ROLE)),
      repair: this.#repair,
      append: (entry) => log.append(term, entry),
      appendStateHash: (hashes) => log.appendStateHash(term, hashes),
      // The barrier calls `confirm` to check that this worker still leads. If another worker has become the leader,
      // `catchUp` resolves only after the new leader's entries are applied. Applying them closes this primary and ends
      // the barrier, so no stale reply is released.
      confirm: () => log.catchUp(),
      committed: (offset) => this.#stream.committed(offset),
      dropped: () => this.dropClients(),
      failed,
    });
  }

  /** Whether the server executes commands. */
  get isOpen(): boolean {
    return this.#state === 'open';
  }

  get takesClients(): boolean {
    return this.isOpen && !this.#isFinishing;
  }

  get hasClients(): boolean {
    return this.#connections.size > 0;
  }

  async takeOver(): Promise<void> {
    await Promise.all([this.#repair.start(), this.#stream.takeOver()]);
    if (this.#state === 'new') this.#state = 'open';
  }

  keepAlive(): void {
    this.#stream.acknowledge();
    this.#repair.keepAlive();
  }

  logStateHashes(): Promise<void> {
    return logStateHashes(this.#control, this.barrier, () => this.#repair.unrepairedKeys);
  }

  /**
   * Copies the server's state, and finds the position in the log that corresponds to the copy. The server executes
   * commands before their effects are committed, so the copy may at first be ahead of the committed log. Resolves with
   * the copy and the result of `place`.
   * @param place - Returns the current position in the log. It is called at the moment when all effects in the copy are
   * committed, and no later effect is.
   */
  dump<Place>(place: () => Place): Promise<readonly [Dump, Place]> {
    return new Promise((resolve, reject) => {
      let dump: Dump | null = null;
      this.#cancelDump = () => {
        dump?.close();
        reject(new Error('the worker stopped leading before the effects in the copy were committed'));
      };
      if (!this.isOpen) return this.#cancelDump();
      this.barrier.mark({
        make: async (minOffset) => {
          dump = await Dump.begin(this.#control, minOffset).catch((error: unknown) => {
            reject(error);
            return null;
          });
          if (!this.isOpen) this.#cancelDump();
          return dump;
        },
        reached: () => {
          this.#cancelDump = () => {};
          resolve([dump as Dump, place()]);
        },
      });
    });
  }

  /**
   * Connects a client to the server.
   * @param early - Requests that were already read from the client's socket.
   * @param watch - Called with all replies that the client gets.
   */
  serve(client: Socket, early: readonly Buffer[], watch: (replies: Buffer) => void): void {
    const { socket } = this.#control.login;
    const connection = new HeldConnection(client, {
      socket,
      barrier: this.barrier,
      drainer: this.#drainer,
      early,
      watch,
      inspect: this.#repair.watch(),
      edit: explainRefusals(this.#policy.refused),
    });
    this.#connections.add(connection);
    void connection.ended.then(() => this.#connections.delete(connection));
  }

  /**
   * Stops accepting clients and requests. Resolves when all executed commands have been answered. Clients that are
   * still waiting after FINISH_MILLIS are disconnected.
   */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    const cancel = systemClock.setTimer(FINISH_MILLIS, () => this.dropClients());
    for (const connection of this.#connections) connection.stop();
    await Promise.all([...this.#connections].map(({ ended }) => ended));
    cancel();
  }

  dropClients(): void {
    for (const connection of this.#connections) connection.destroy();
  }

  close(): void {
    this.#state = 'closed';
    this.#cancelDump();
    this.barrier.end();
    this.#stream.close();
    this.#repair.close();
    this.dropClients();
  }
}

function offsetIn(reply: unknown): number {
  const [role, offset] = Array.isArray(reply) ? reply : [];
  if (role === 'master' && Number.isSafeInteger(offset)) return offset;
  throw new Error(`the Redis server no longer executes commands: its role is ${role}`);
}

const LINE_FEED = 0x0a;
const MINUS = 0x2d;
const ZERO = 0x30;
/** Whether a line of this reply type (`$`, `=` or `!`) declares the length of a value that follows. */
const hasLength = (type: number): boolean => type === 0x24 || type === 0x3d || type === 0x21;
const REFUSAL = /no permissions to run the '([^']+)' command/;

/**
 * Returns a filter that adds an explanation to certain error replies of one connection. A command is blocked through
 * the server's ACL if replaying its effects could give different data. The ACL's error says only "no permissions", so
 * the filter appends the real reason and the remedy. `refused` maps each blocked command's name to that reason.
 *
 * The filter parses replies line by line and skips over string values, so it never changes data that merely looks like
 * such an error.
 */
export function explainRefusals(refused: ReadonlyMap<string, string>): (replies: Buffer) => Buffer {
  if (refused.size === 0) return (replies) => replies;
  /** The first byte of the current line, or 0 between lines. */
  let type = 0;
  /** The value length that the current line declares. Negative if it declares none. */
  let length = 0;
  /** How many bytes at the start of the next chunk still belong to a value. */
  let skip = 0;
  return (replies) => {
    let pieces: Buffer[] | null = null;
    let copied = 0;
    let lineStart = 0;
    let position = skip;
    for (; position < replies.length; position++) {
      const byte = replies[position] as number;
      if (type === 0) {
        type = byte;
        length = hasLength(byte) ? 0 : -1;
        lineStart = position;
      } else if (byte === LINE_FEED) {
        const note = type === MINUS ? noteFor(replies.toString('latin1', lineStart, position), refused) : null;
        if (note !== null) {
          pieces ??= [];
          pieces.push(replies.subarray(copied, position - 1), note);
          copied = position - 1;
        }
        if (length >= 0) position += length + 2;
        type = 0;
      } else if (byte === MINUS) length = -1;
      else if (length >= 0 && byte >= ZERO) length = length * 10 + byte - ZERO;
    }
    skip = position - replies.length;
    return pieces === null ? replies : Buffer.concat([...pieces, replies.subarray(copied)]);
  };
}

function noteFor(error: string, refused: ReadonlyMap<string, string>): Buffer | null {
  const name = REFUSAL.exec(error)?.[1]?.toLowerCase() ?? '';
  const reason = refused.get(name);
  if (reason === undefined) return null;
  const remedy = `if a failover may be allowed to change its result, start the workers with --engine-option allow=${name}`;
  return Buffer.from(`. ${name.toUpperCase()} was not executed, because ${reason}; ${remedy}`);
}
