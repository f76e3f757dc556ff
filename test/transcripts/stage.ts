/**
 * The stage on which transcripts are played. It has real cores, a clock that moves on command, and messages that stay
 * in flight until a command delivers, loses or delays them. Nothing happens by itself, so a transcript states every
 * cause of what it shows.
 */

import type { Send, WorkerOptions } from '../../src/core/effects.ts';
import type { Message } from '../../src/core/messages.ts';
import type { Batch, Configuration } from '../../src/core/types.ts';
import { WORKER_OPTIONS } from '../core/worker/bench.ts';
import { type Cores, realCores } from '../sim/cores.ts';
import { type LogNode, LogTree } from '../sim/log-tree.ts';
import { describeMessage } from '../sim/trace.ts';
import type { Actor, ScribeActor, WorkerActor } from './actors.ts';

/** After this many deliveries in one command, the cores are taken never to come to rest. */
const MAX_DELIVERIES = 5000;

interface Envelope {
  readonly from: Actor;
  readonly to: Actor;
  readonly message: Message;
  late: boolean;
}

export class Stage {
  readonly cores: Cores;
  now = 0;
  members: Configuration = { scribes: [] };
  readonly tree = new LogTree();
  readonly actors = new Map<string, Actor>();
  options: WorkerOptions = {
    ...WORKER_OPTIONS,
    maxAppendBytes: 1 << 16,
  };
  /** The output of the current command. */
  lines: string[] = [];
  #envelopes: Envelope[] = [];
  readonly #delivered: Envelope[] = [];
  readonly #links = new Set<string>();
  readonly #muted = new Set<string>();
  #built = 0;

  constructor(cores: Cores = realCores) {
    this.cores = cores;
  }

  say(line: string): void {
    this.lines.push(line);
  }

  /** Prints, indented, what `name` does in response to the previous line. */
  tell(name: string, text: string): void {
    this.say(`  ${name} ${text}`);
  }

  actor(name: string): Actor {
    const actor = this.actors.get(name);
    if (actor === undefined) throw new Error(`nobody is called ${name}`);
    return actor;
  }

  scribe(name: string): ScribeActor {
    const actor = this.actor(name);
    if (actor.kind !== 'scribe') throw new Error(`${name} is no scribe`);
    return actor;
  }

  worker(name: string): WorkerActor {
    const actor = this.actor(name);
    if (actor.kind !== 'worker') throw new Error(`${name} is no worker`);
    return actor;
  }

  /** Returns the node of a batch that follows `previous`, with eight bytes per entry. Reuses an equal node. */
  build(
    {
      configuration,
      ...rest
    }: Pick<Batch, 'kind' | 'term' | 'firstIndex' | 'count'> & {
      configuration: Configuration | undefined;
    },
    previous: LogNode | null,
  ): LogNode {
    const known = this.tree.endingAt({ index: rest.firstIndex + rest.count - 1, term: rest.term });
    if (known !== undefined && known !== null && known.previous === previous) return known;
    const bytes = new Uint8Array(8 * rest.count);
    new DataView(bytes.buffer).setUint32(0, ++this.#built);
    const set = configuration === undefined ? {} : { configuration };
    return this.tree.grow({ ...rest, bytes, timestampMillis: 0, ...set }, previous, []);
  }

  /** A log of single entries of these terms, the first of which names the members. */
  log(terms: readonly number[]): readonly LogNode[] {
    const nodes: LogNode[] = [];
    for (const [at, term] of terms.entries()) {
      const kind = at === 0 ? 'configuration' : 'command';
      const configuration = at === 0 ? this.members : undefined;
      nodes.push(this.build({ kind, term, firstIndex: at + 1, count: 1, configuration }, nodes.at(-1) ?? null));
    }
    return nodes;
  }

  /** Starts a process and links it to all running processes. Two scribes are linked only when one dials. */
  start(actor: Actor): void {
    this.actors.set(actor.name, actor);
    actor.start();
    this.say(`${actor.name}: starts${actor.kind === 'worker' ? ` as ${actor.incarnation}` : ''}`);
    for (const other of this.actors.values()) {
      if (other === actor || (other.kind === 'scribe' && actor.kind === 'scribe')) continue;
      this.link(actor, other);
    }
  }

  crash(actor: Actor, surviving: number): void {
    actor.crash(surviving);
    this.say(`${actor.name}: crashes`);
    for (const other of this.actors.values()) this.cut(actor, other);
  }

  link(left: Actor, right: Actor): void {
    if (left.core === null || right.core === null || this.#linked(left, right)) return;
    this.#links.add(pair(left, right));
    this.#links.add(pair(right, left));
    left.step({ kind: 'linkUp', from: right.key, peer: right.peer });
    right.step({ kind: 'linkUp', from: left.key, peer: left.peer });
  }

  /** The link ends, both sides notice, and what was under way on it is lost. */
  cut(left: Actor, right: Actor): void {
    if (!this.#linked(left, right)) return;
    this.#links.delete(pair(left, right));
    this.#links.delete(pair(right, left));
    this.lose(left, right);
    this.lose(right, left);
    left.step({ kind: 'linkDown', from: right.key });
    right.step({ kind: 'linkDown', from: left.key });
  }

  /** While `muted`, messages from `from` to `to` are lost, and neither side notices. */
  mute(from: Actor, to: Actor, muted: boolean): void {
    if (muted) this.#muted.add(pair(from, to));
    else this.#muted.delete(pair(from, to));
  }

  #linked(left: Actor, right: Actor): boolean {
    return this.#links.has(pair(left, right));
  }

  /** Puts a core's messages in flight. Equal messages to several receivers are printed on one line. */
  post(from: Actor, sends: readonly Send[]): void {
    const said = new Map<string, string[]>();
    for (const { to: key, message } of sends) {
      const to = [...this.actors.values()].find((actor) => actor.key === key);
      if (to === undefined || to.core === null) continue;
      if (!this.#linked(from, to)) {
        if (from.kind !== 'scribe' || to.kind !== 'scribe') continue;
        this.tell(from.name, `dials ${to.name}`);
        this.link(from, to); // asks again once it is up
        continue;
      }
      const muted = this.#muted.has(pair(from, to));
      if (!muted) this.#envelopes.push({ from, to, message, late: false });
      const text = `${muted ? '(lost) ' : ''}${describeMessage(message)}`;
      said.set(text, [...(said.get(text) ?? []), to.name]);
    }
    for (const [text, to] of said) this.say(`  ${from.name} -> ${to.join(' ')}: ${text}`);
  }

  underWay(from: Actor, to: Actor): readonly Envelope[] {
    return this.#envelopes.filter((envelope) => envelope.from === from && envelope.to === to && !envelope.late);
  }

  lose(from: Actor, to: Actor): void {
    this.#envelopes = this.#envelopes.filter(
      (envelope) => envelope.from !== from || envelope.to !== to || envelope.late,
    );
  }

  /** Holds the messages in flight until `arrive`, whatever happens to the link meanwhile. */
  delay(from: Actor, to: Actor): void {
    for (const envelope of this.underWay(from, to)) envelope.late = true;
  }

  arrive(from: Actor, to: Actor): void {
    for (const envelope of this.#envelopes.filter((each) => each.from === from && each.to === to && each.late))
      this.#hand(envelope);
  }

  /** Delivers the oldest `which` messages in flight, or the newest, or all. */
  deliver(from: Actor, to: Actor, which: number | 'last' | 'all'): void {
    const envelopes = this.underWay(from, to);
    const chosen = which === 'last' ? envelopes.slice(-1) : envelopes.slice(0, which === 'all' ? undefined : which);
    if (chosen.length === 0) throw new Error(`nothing is under way from ${from.name} to ${to.name}`);
    for (const envelope of chosen) this.#hand(envelope);
  }

  /** Delivers the last delivered message again. */
  repeat(from: Actor, to: Actor): void {
    const last = this.#delivered.findLast((envelope) => envelope.from === from && envelope.to === to);
    if (last === undefined) throw new Error(`nothing has arrived from ${from.name} at ${to.name}`);
    this.receive(from, to, last.message);
  }

  receive(from: Actor, to: Actor, message: Message): void {
    this.say(`${to.name} <- ${from.name}: ${describeMessage(message)}`);
    to.step({ kind: 'message', from: from.key, message });
  }

  #hand(envelope: Envelope): void {
    this.#envelopes.splice(this.#envelopes.indexOf(envelope), 1);
    this.#delivered.push(envelope);
    this.receive(envelope.from, envelope.to, envelope.message);
  }

  /** Delivers messages among `actors` and completes their disk work, until nothing is left or `enough` holds. */
  settle(actors: readonly Actor[], enough: () => boolean = () => false): void {
    for (let turns = 0; !enough(); turns++) {
      if (turns > MAX_DELIVERIES) throw new Error('they never come to rest');
      const next = this.#envelopes.find(({ from, to, late }) => !late && actors.includes(from) && actors.includes(to));
      if (next !== undefined) this.#hand(next);
      else if (!actors.some((actor) => actor.kind === 'scribe' && actor.flush(Number.POSITIVE_INFINITY))) return;
    }
  }

  tick(actor: Actor): void {
    const wakeAt = actor.core?.wakeAt ?? Number.POSITIVE_INFINITY;
    if (wakeAt === Number.POSITIVE_INFINITY) throw new Error(`${actor.name} wants no tick`);
    this.now = Math.max(this.now, wakeAt);
    this.say(`${actor.name}: tick at ${Math.round(this.now)} ms`);
    actor.step({ kind: 'tick' });
  }

  /** Lets these scribes elect the worker. The new leader's first messages stay in flight. */
  elect(worker: WorkerActor, scribes: readonly ScribeActor[]): void {
    const leads = (): boolean => worker.core?.role === 'leader';
    for (let tries = 0; tries < 6 && !leads(); tries++) {
      this.now += this.options.electionTimeoutMaxMillis;
      this.tick(worker);
      this.settle([worker, ...scribes], leads);
    }
    if (!leads()) throw new Error(`${worker.name} is not elected`);
  }
}

const pair = (from: Actor, to: Actor): string => `${from.name} ${to.name}`;
