/**
 * What a worker must have heard before it asks for votes or goes on leading: a vote quorum's terms and tails (R2, R5),
 * a commit quorum's answers (R8). Checked from the messages delivered to it, on its own clock.
 */
import type { Message, PeerKey, ProbeReply } from '../../src/core/messages.ts';
import type { Configuration, EntryId, LoggedConfiguration } from '../../src/core/types.ts';
import { commits, elects } from './agreement.ts';
import { covering, describeId, idOf, type LogNode, notBehind } from './log-tree.ts';
import { demand } from './violation.ts';
import type { WorkerHost } from './worker-host.ts';
import type { World } from './world.ts';

interface Told {
  readonly from: PeerKey;
  readonly reply: ProbeReply;
}

/**
 * By which configuration a worker has to count, worked out from the messages delivered to it and its log as the tree of logs
 * has it, without asking the machine: the newest of its log, or a newer one that it was told of and its log does not
 * refute (R28). What an answer to its newest probe tells it may not leave out.
 */
class HeardConfigurations {
  readonly #heard: LoggedConfiguration[];
  /** The newest log heard of: where it ends, or goes beyond, and its newest configuration. */
  #newest: { readonly tail: EntryId; readonly id: EntryId };

  constructor(contact: LoggedConfiguration) {
    this.#heard = [contact];
    this.#newest = { tail: contact.id, id: contact.id };
  }

  hear(tail: EntryId, configuration: LoggedConfiguration): void {
    const { id } = configuration;
    if (notBehind(tail, this.#newest.tail)) this.#newest = { tail, id };
    if (!this.#heard.some((known) => same(known.id, id))) this.#heard.push(configuration);
  }

  /** `tip`: where its log ends. `probed`: what the answers to its newest probe told. Mostly exactly one. */
  inForce(tip: LogNode | null, probed: readonly LoggedConfiguration[]): readonly Configuration[] {
    const own = ownOf(tip);
    let oldestInForce: EntryId = own?.id ?? { index: 0, term: 0 };
    for (const { id } of probed)
      if (notBehind(id, oldestInForce) && !refutes(tip, id) && !this.#isSuperseded(id)) oldestInForce = id;
    const known = own === null ? this.#heard : [own, ...this.#heard];
    return known
      .filter(({ id }) => notBehind(id, oldestInForce) && (same(id, oldestInForce) || !refutes(tip, id)))
      .map(({ configuration }) => configuration);
  }

  /** The newest log heard of lacks it: it was not committed when that was written. */
  #isSuperseded(id: EntryId): boolean {
    const { tail, id: newest } = this.#newest;
    return notBehind(tail, id) && !notBehind(newest, id);
  }
}

const same = (left: EntryId, right: EntryId): boolean => left.index === right.index && left.term === right.term;

function ownOf(tip: LogNode | null): LoggedConfiguration | null {
  const node = tip?.configured ?? null;
  const configuration = node?.batch.configuration;
  return node === null || configuration === undefined ? null : { id: idOf(node), configuration };
}

/** The log is at least as new as the one that held this entry, and has another in its place. */
const refutes = (tip: LogNode | null, id: EntryId): boolean =>
  tip !== null && id.index <= tip.lastIndex && notBehind(idOf(tip), id) && covering(tip, id.index)?.term !== id.term;

export class ElectionChecks {
  readonly #world: World;
  readonly #name: string;
  readonly #core: WorkerHost['core'];
  #round = 0;
  /** The request for votes checked last: made again over a new link, it is still the same. */
  #lastChecked = '';
  /** Answers to the newest probe; a scribe asked again over a new link answers twice. */
  #replies: Told[] = [];
  /** What scribes told unasked when a leader's link closed (R9), and when that was heard. */
  #unasked: (Told & { readonly at: number })[] = [];
  /** Reports that the candidate need not have heeded, because they were old when its attempt began. */
  #dropped: ReadonlySet<Told> = new Set();
  /** What they told of configurations by the time it asked for votes; what comes later may be left out. */
  #probed: readonly LoggedConfiguration[] = [];
  /** When each scribe last answered this leader, from its election on. */
  #answeredAt = new Map<PeerKey, number>();
  #electedAt = 0;
  /** When the configuration that is counted by came into force. */
  #configuredAt = { index: 0, at: 0 };

  readonly #heard: HeardConfigurations;

  constructor(world: World, name: string, core: WorkerHost['core'], contact: LoggedConfiguration) {
    this.#heard = new HeardConfigurations(contact);
    this.#world = world;
    this.#name = name;
    this.#core = core;
  }

  received(from: PeerKey, message: Message, now: number): void {
    if (message.kind === 'probeReply') this.#heard.hear(message.tail, message.configuration);
    if (message.kind === 'leaderGone') {
      this.#heard.hear(message.answer.tail, message.answer.configuration);
      this.#unasked.push({ from, reply: message.answer, at: now });
    }
    if (message.kind === 'configurationNotice') {
      const { configuration, term: leading } = message;
      this.#heard.hear({ index: configuration.id.index, term: leading }, configuration);
    }
    if (message.kind === 'probeReply' && message.round === this.#round) this.#replies.push({ from, reply: message });
    const { role, term } = this.#core;
    if (message.kind === 'appendReply' && role === 'leader' && message.term === term) this.#answeredAt.set(from, now);
  }

  /** An attempt begins: answers to an earlier one's probe are none of its own. */
  stood(now: number): void {
    this.#replies = [];
    // Reports of one election timeout belong together. If the first is older than a heartbeat, a candidate drops them all:
    // the leader may have come back since (R7).
    const { electionTimeoutMinMillis, heartbeatMillis } = this.#world.plan.worker;
    let first = Number.NEGATIVE_INFINITY;
    for (const { at } of this.#unasked) if (at - first >= electionTimeoutMinMillis) first = at;
    this.#dropped = new Set(now - first > heartbeatMillis ? this.#unasked : []);
  }

  elected(now: number): void {
    this.#answeredAt = new Map();
    this.#electedAt = now;
    this.#configuredAt = { index: this.#led().index, at: now };
  }

  /** By the answers of a commit quorum in whose terms it may lead. */
  resumed(): void {
    const { term } = this.#core;
    const may = commits(
      this.#led().configuration,
      saying(this.#replies, (reply) => reply.term <= term),
    );
    demand(may, 'resumed-without-quorum', () => `${this.#name} leads on in term ${term}`);
  }

  sending(message: Message, now: number): void {
    if (message.kind === 'probe' && message.round !== this.#round) {
      this.#round = message.round;
      this.#replies = [];
    }
    if (message.kind !== 'vote' && message.kind !== 'transferVote') return;
    const request = `${this.#round} T${message.term}`;
    if (this.#lastChecked === request) return;
    this.#lastChecked = request;
    // As old as an answer to a probe may be by then: votes may be asked for once more before the attempt ends, where a link stands only then.
    this.#unasked = this.#unasked.filter(({ at }) => now - at < 2 * this.#world.plan.worker.electionTimeoutMinMillis);
    const told = [...this.#replies, ...this.#unasked];
    this.#probed = told.filter((one) => !this.#dropped.has(one)).map(({ reply }) => reply.configuration);
    const sets = this.#heard.inForce(this.#world.tree.endingAt(this.#core.tail) ?? null, this.#probed);
    const byQuorum = (what: (reply: ProbeReply) => boolean): boolean =>
      sets.some((configuration) => elects(configuration, saying(told, what)));
    const lower = byQuorum(({ term }) => term < message.term);
    demand(lower, 'term-not-from-majority', () => `${this.#name} asks for ${message.term}`);
    const { isForesworn } = this.#world.rules; // what is committed here may be below the best tail
    const covered = isForesworn || byQuorum(({ tail }) => notBehind(message.tail, tail));
    demand(covered, 'candidate-not-caught-up', () => `${this.#name} asks with ${describeId(message.tail)}`);
  }

  /** By which configurations it may count votes with a log that ends at `tip`. */
  inForce(tip: LogNode | null): readonly Configuration[] {
    return this.#heard.inForce(tip, []);
  }

  /** The configuration of the log that it leads with, and where that stands: a leader goes by nothing else. */
  #led(): { readonly index: number; readonly configuration: Configuration } {
    const configured = this.#world.rules.leaderOf(this.#core.term)?.tip?.configured ?? null;
    const configuration = configured?.batch.configuration ?? { scribes: [] };
    return { index: idOf(configured).index, configuration };
  }

  /** After a tick: a leader has answers of a commit quorum from within an election timeout, give or take a heartbeat. */
  ticked(now: number): void {
    if (this.#core.role !== 'leader') return;
    const { electionTimeoutMaxMillis, heartbeatMillis } = this.#world.plan.worker;
    const { index, configuration } = this.#led();
    if (this.#configuredAt.index !== index) this.#configuredAt = { index, at: now };
    // A non-voter's time runs from when it became one.
    const since = Math.max(this.#electedAt, this.#configuredAt.at);
    const max = electionTimeoutMaxMillis + heartbeatMillis;
    const heard = (uuid: string): boolean => now - (this.#answeredAt.get(`scribe:${uuid}`) ?? since) <= max;
    demand(commits(configuration, heard), 'leader-without-quorum', () => `${this.#name} leads on`);
  }
}

function saying(told: readonly Told[], what: (reply: ProbeReply) => boolean): (storageUuid: string) => boolean {
  const keys = new Set(told.filter(({ reply }) => what(reply)).map(({ from }) => from));
  return (storageUuid) => keys.has(`scribe:${storageUuid}`);
}
