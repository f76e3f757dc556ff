/**
 * Checks what a worker must have received before it acts. To ask for votes, it needs the terms and tails of a vote
 * quorum (R2, R5). To keep leading, it needs recent answers from a commit quorum (R8). The checks use only the messages
 * that were delivered to the worker, and the worker's own clock.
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
 * Works out by which configuration a worker must count quorums, without asking its core. That is the newest
 * configuration in the worker's log, or a newer one that a scribe reported and that the log does not refute (R28). The
 * worker may not ignore a configuration that came in an answer to its newest probe.
 */
class HeardConfigurations {
  readonly #heard: LoggedConfiguration[];
  /** The newest log that was reported: an entry that it reaches, and the id of its newest configuration. */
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

  /**
   * Returns the configurations that the worker may use, which is usually exactly one. `tip` is the end of the worker's
   * log. `probed` has the configurations from the answers to its newest probe.
   */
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

  /** Whether the newest reported log lacks this configuration, which therefore was not committed. */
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

/** Whether the log that ends at `tip` is at least as new as the entry `id`, and has another entry at that index. */
const refutes = (tip: LogNode | null, id: EntryId): boolean =>
  tip !== null && id.index <= tip.lastIndex && notBehind(idOf(tip), id) && covering(tip, id.index)?.term !== id.term;

export class ElectionChecks {
  readonly #world: World;
  readonly #name: string;
  readonly #core: WorkerHost['core'];
  #round = 0;
  /** The last request for votes that was checked. The same request may be sent again over a new link. */
  #lastChecked = '';
  /** Answers to the newest probe; a scribe asked again over a new link answers twice. */
  #replies: Told[] = [];
  /** The reports that scribes sent unasked when a leader's link closed (R9), with their times of arrival. */
  #unasked: (Told & { readonly at: number })[] = [];
  /** Reports that the candidate need not have heeded, because they were old when its attempt began. */
  #dropped: ReadonlySet<Told> = new Set();
  /** The configurations that had been reported when the worker asked for votes. It may ignore later reports. */
  #probed: readonly LoggedConfiguration[] = [];
  /** When each scribe last answered this leader, from its election on. */
  #answeredAt = new Map<PeerKey, number>();
  #electedAt = 0;
  /** When the leader's current configuration came into force. */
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

  /** The worker has become a candidate. Answers to the probe of an earlier attempt no longer count. */
  stood(now: number): void {
    this.#replies = [];
    // Reports of one election timeout belong together, and replace all earlier reports. If the first is older than a
    // heartbeat, a candidate drops them too: the leader may have come back since (R7).
    const { electionTimeoutMinMillis, heartbeatMillis } = this.#world.plan.worker;
    let first = Number.NEGATIVE_INFINITY;
    for (const { at } of this.#unasked) if (at - first >= electionTimeoutMinMillis) first = at;
    this.#dropped = new Set(this.#unasked.filter(({ at }) => at < first || now - first > heartbeatMillis));
  }

  elected(now: number): void {
    this.#answeredAt = new Map();
    this.#electedAt = now;
    this.#configuredAt = { index: this.#led().index, at: now };
  }

  /** A leader may resume only if a commit quorum has answered with terms no higher than its own. */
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
    // Reports count for as long as answers to a probe do. A candidate may repeat its request late, over a new link.
    this.#unasked = this.#unasked.filter(({ at }) => now - at < 2 * this.#world.plan.worker.electionTimeoutMinMillis);
    const told = [...this.#replies, ...this.#unasked];
    this.#probed = told.filter((one) => !this.#dropped.has(one)).map(({ reply }) => reply.configuration);
    const sets = this.#heard.inForce(this.#world.tree.endingAt(this.#core.tail) ?? null, this.#probed);
    const byQuorum = (what: (reply: ProbeReply) => boolean): boolean =>
      sets.some((configuration) => elects(configuration, saying(told, what)));
    const lower = byQuorum(({ term }) => term < message.term);
    demand(lower, 'term-not-from-majority', () => `${this.#name} asks for ${message.term}`);
    // After a quorum lost entries, a candidate may stay below the best tail.
    const { mayHaveLostCommits } = this.#world.rules;
    const covered = mayHaveLostCommits || byQuorum(({ tail }) => notBehind(message.tail, tail));
    demand(covered, 'candidate-not-caught-up', () => `${this.#name} asks with ${describeId(message.tail)}`);
  }

  /** The configurations by which the worker may count votes if its log ends at `tip`. */
  inForce(tip: LogNode | null): readonly Configuration[] {
    return this.#heard.inForce(tip, []);
  }

  /** The newest configuration in the leader's log, and its index. A leader uses no other configuration. */
  #led(): { readonly index: number; readonly configuration: Configuration } {
    const configured = this.#world.rules.leaderOf(this.#core.term)?.tip?.configured ?? null;
    const configuration = configured?.batch.configuration ?? { scribes: [] };
    return { index: idOf(configured).index, configuration };
  }

  /** Checks after a tick that a commit quorum has answered the leader within an election timeout plus a heartbeat. */
  ticked(now: number): void {
    if (this.#core.role !== 'leader') return;
    const { electionTimeoutMaxMillis, heartbeatMillis } = this.#world.plan.worker;
    const { index, configuration } = this.#led();
    if (this.#configuredAt.index !== index) this.#configuredAt = { index, at: now };
    // A scribe that has not answered yet is timed from the election, or from the newest configuration.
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
