/**
 * Checks every step and message of a worker. A worker leads only in a term in which it was elected. Its log is a log
 * that some leader built, and it sends only that log. It applies exactly the committed entries, in order and once each.
 */
import type { WorkerEffects } from '../../src/core/effects.ts';
import type { Append, Message } from '../../src/core/messages.ts';
import type { Batch, Configuration, EntryId } from '../../src/core/types.ts';
import { encodeConfigurationBatch, encodeNoopBatch } from '../../src/wire/batch/batch.ts';
import { isSafe } from './agreement.ts';
import type { ElectionChecks } from './election-checks.ts';
import { covering, describeId, idOf, isBelow, type LogNode } from './log-tree.ts';
import { demand } from './violation.ts';
import type { WorkerHost } from './worker-host.ts';
import type { World } from './world.ts';

/** The state that the driver looks at only when the effects say `changed`. It would miss an unannounced change. */
interface Announced {
  readonly role: string;
  readonly term: number;
  readonly leader: string;
  readonly awaitsLeader: boolean;
  readonly configuration: EntryId;
}

export class WorkerChecks {
  readonly #world: World;
  readonly #name: string;
  readonly #incarnation: string;
  readonly #core: WorkerHost['core'];
  #announced: Announced;
  #handedOut: LogNode | null;
  #commit: number;
  readonly #elections: ElectionChecks;

  constructor(
    world: World,
    name: string,
    incarnation: string,
    core: WorkerHost['core'],
    elections: ElectionChecks,
    start: LogNode | null,
  ) {
    this.#handedOut = start;
    this.#commit = idOf(start).index;
    this.#elections = elections;
    this.#world = world;
    this.#name = name;
    this.#incarnation = incarnation;
    this.#core = core;
    this.#announced = this.#announcement();
  }

  /** Checks one step of the core. `before` is the tail before the step. `proposed` is the step's proposal, if any. */
  stepped(
    effects: WorkerEffects,
    before: EntryId,
    proposed: { batch: Batch; commands: readonly number[] } | null,
  ): void {
    const { rules } = this.#world;
    const { role, term, tail } = this.#core;
    const isTaken =
      proposed !== null &&
      tail.index === proposed.batch.firstIndex + proposed.batch.count - 1 &&
      tail.term === proposed.batch.term;
    demand(proposed === null || isTaken, 'proposal-ignored', () => `${this.#name} at ${describeId(tail)}`);
    if (proposed !== null) this.#grows(proposed.batch, before, proposed.commands);
    else if (role === 'leader' && tail.term === term) this.#appendsItself(before);
    const tip = this.#tip();
    if (role === 'leader') {
      const { tip: led } = rules.leads(term, this.#incarnation);
      demand(led === tip, 'leader-rewrites-log', () => `${this.#name} ends at ${describeId(tail)}`);
    }
    demand(
      !this.#core.canPropose || role === 'leader',
      'one-leader-per-term',
      () => `${this.#name} would propose as ${role}`,
    );
    this.#handsOut(effects);
    this.#announces(effects.changed);
  }

  /** Records the no-op or configuration that the core has appended by itself. Each is a batch with one entry. */
  #appendsItself(before: EntryId): void {
    const { tail, term, timestampMillis, configuration } = this.#core;
    for (let firstIndex = before.index + 1; firstIndex <= tail.index; firstIndex++) {
      const place = { term, firstIndex, timestampMillis };
      if (configuration.id.index !== firstIndex) this.#opensTerm(encodeNoopBatch(place), before);
      else {
        this.#isSafe(configuration.configuration); // This comes first, because the encoder refuses unsafe quorums.
        this.#reconfigures(encodeConfigurationBatch(place, configuration.configuration));
      }
    }
  }

  #opensTerm(noop: Batch, before: EntryId): void {
    const inherited = this.#world.tree.endingAt(before);
    demand(inherited !== undefined, 'invented-batch', () => `${this.#name} leads from ${describeId(before)}`);
    const { rules } = this.#world;
    if (rules.leaderOf(noop.term)?.incarnation === this.#incarnation) {
      this.#world.reach('leader resumes');
      rules.resumed(noop.term, this.#incarnation, inherited);
      this.#elections.resumed();
    } else rules.elected(noop.term, this.#incarnation, inherited, this.#elections.inForce(inherited));
    this.#grows(noop, before, []);
  }

  /** A leader may append a configuration only when the previous one and its term's no-op are committed (Raft §6). */
  #reconfigures(batch: Batch): void {
    const leader = this.#world.rules.leads(batch.term, this.#incarnation);
    const before = leader.tip?.configured ?? null;
    const { ghost } = this.#world.rules;
    const settled = before !== null && ghost.holds(before) && ghost.chosenIn.includes(batch.term);
    demand(
      settled,
      'change-before-commit',
      () => `${this.#name} appends ${describeId({ index: batch.firstIndex, term: batch.term })}`,
    );
    this.#grows(batch, idOf(leader.tip), []);
    this.#world.rules.reconfigured(leader);
  }

  #isSafe({ outgoing, target, ...now }: Configuration): void {
    for (const set of [now, outgoing, target]) {
      demand(set === undefined || isSafe(set), 'unsafe-quorums', () => `${this.#name} appends ${JSON.stringify(set)}`);
    }
  }

  #grows(batch: Batch, before: EntryId, commands: readonly number[]): void {
    const leader = this.#world.rules.leads(batch.term, this.#incarnation);
    const under = this.#world.tree.endingAt(before);
    demand(under === leader.tip, 'leader-rewrites-log', () => `${this.#name} appends after ${describeId(before)}`);
    leader.tip = this.#world.tree.grow(batch, leader.tip, commands);
  }

  #tip(): LogNode | null {
    const { tail } = this.#core;
    const tip = this.#world.tree.endingAt(tail);
    demand(tip !== undefined, 'invented-batch', () => `${this.#name} ends at ${describeId(tail)}`);
    return tip;
  }

  /** Checks that the core hands out only chosen batches for applying, in order and once each (R17). */
  #handsOut({ commits, truncatedFrom }: WorkerEffects): void {
    const { commit } = this.#core;
    const handed = idOf(this.#handedOut).index;
    demand(
      truncatedFrom === null || truncatedFrom > handed,
      'applied-truncated',
      () => `${this.#name} from ${truncatedFrom}, applied ${handed}`,
    );
    demand(commit >= this.#commit, 'commit-goes-back', () => `${this.#name} ${this.#commit} to ${commit}`);
    this.#commit = commit;
    this.#world.rules.committed(commit, () => this.#name);
    for (const batch of commits) {
      const node = this.#world.tree.find(batch, `applied by ${this.#name}`);
      const next = node.previous === this.#handedOut;
      demand(
        next,
        'apply-order',
        () => `${this.#name} applies ${describeId(idOf(node))} after ${describeId(idOf(this.#handedOut))}`,
      );
      demand(
        this.#world.rules.mayHaveLostCommits || this.#world.rules.ghost.holds(node),
        'applied-not-chosen',
        () => `${this.#name} applies ${describeId(idOf(node))}`,
      );
      this.#handedOut = node;
    }
  }

  #announces(changed: boolean): void {
    const now = this.#announcement();
    const was = this.#announced;
    const same =
      !(was.awaitsLeader && !now.awaitsLeader) &&
      now.role === was.role &&
      now.term === was.term &&
      now.leader === was.leader &&
      now.configuration.index === was.configuration.index &&
      now.configuration.term === was.configuration.term;
    demand(
      changed || same,
      'change-not-announced',
      () => `${this.#name}: ${JSON.stringify(was)} to ${JSON.stringify(now)}`,
    );
    this.#announced = now;
  }

  #announcement(): Announced {
    const { role, term, leader, configuration, awaitsLeader } = this.#core;
    const known = `${leader?.identity.incarnation} ${leader?.term}`;
    return { role, term, leader: known, awaitsLeader, configuration: configuration.id };
  }

  sending(message: Message): void {
    if (message.kind === 'append') this.#append(message);
    if (message.kind === 'fetch') {
      const { tip } = this.#world.rules.leads(message.term, this.#incarnation);
      this.#world.rules.committed(message.upTo.index, () => this.#name);
      const held = covering(tip, message.upTo.index);
      demand(
        held?.term === message.upTo.term,
        'sent-not-own',
        () => `${this.#name} fetch up to ${describeId(message.upTo)}`,
      );
    }
  }

  /** A leader sends only consecutive batches of its own log, and a commit index that is really chosen. */
  #append(message: Append): void {
    const leader = this.#world.rules.leads(message.term, this.#incarnation);
    this.#world.rules.committed(message.commit, () => this.#name);
    let under = message.prev;
    const holds = under.index === 0 || covering(leader.tip, under.index)?.term === under.term;
    demand(holds, 'sent-not-own', () => `${this.#name} append after ${describeId(under)}`);
    for (const batch of message.batches) {
      const node = this.#world.tree.find(batch, `sent by ${this.#name}`);
      const before = idOf(node.previous);
      const chained = before.index === under.index && before.term === under.term && isBelow(node, leader.tip);
      demand(chained, 'sent-not-own', () => `${this.#name} sends ${describeId(idOf(node))} after ${describeId(under)}`);
      under = idOf(node);
    }
  }
}
