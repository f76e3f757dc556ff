/** A Redis server while it executes the commands of clients, for one term. Its state is the log and its own effects. */
import type { Socket } from 'node:net';
import { systemClock } from '../../base/clock.ts';
import type { Term } from '../../core/types.ts';
import type { EngineLog } from '../../node/worker/engine.ts';
import { command } from '../resp/encode.ts';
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

const ROLE = command('ROLE');
/** How long a leader that stops waits for its last commands to be executed and committed. */
const FINISH_MILLIS = 5000;

export interface PrimaryOptions {
  readonly control: Control;
  readonly log: Pick<EngineLog, 'append' | 'appendStateHash' | 'catchUp'>;
  readonly term: Term;
  /** Up to where the server was fed. */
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
      // If another worker has led meanwhile, its entries are applied before this resolves. That closes this primary, and its
      // rounds release nothing more.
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

  /** Begins a copy of the state. Calls `place` when the effects in the copy are committed, and no later ones. */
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

  /** `early`: the requests that were read already. `watch` sees all replies that the client gets. */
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

  /** Takes no more clients or requests. Resolves when the replies to all that was executed are released, or given up. */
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
/** `$`, `=` and `!` begin a line with the length of a value. */
const hasLength = (type: number): boolean => type === 0x24 || type === 0x3d || type === 0x21;
const REFUSAL = /no permissions to run the '([^']+)' command/;

/**
 * Adds the reason and the remedy to the errors with which a server's ACL refuses an inexact command. The replies are followed
 * line by line, and values are skipped by their lengths, so a value that resembles such an error stays as it is.
 * Returns a function that must get all replies of one connection, and gives what the client is to get.
 */
export function explainRefusals(refused: ReadonlyMap<string, string>): (replies: Buffer) => Buffer {
  if (refused.size === 0) return (replies) => replies;
  /** The first byte of the current line; 0 before it. */
  let type = 0;
  /** The length that the current line gives; negative for none. */
  let length = 0;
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
  const remedy = `to accept that a failover may change its result, start the workers with --engine-allow ${name}`;
  return Buffer.from(`. ${name.toUpperCase()} was not executed, because ${reason}; ${remedy}`);
}
