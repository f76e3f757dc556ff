/**
 * A test bench for the core of one worker. A test plays all the peers: it feeds events to the core, checks the effects
 * that come back, and moves the clock by hand. There is no I/O.
 *
 * The worker is `w1`. It has links to the scribes a, b and c, and to the worker `v1`, which most tests use as the
 * leader or as a learner.
 */
import type { WorkerEffects, WorkerOptions } from '../../../src/core/effects.ts';
import type { Append, Fetch, Message, PeerKey, ProbeReply, Read, ReadReply } from '../../../src/core/messages.ts';
import { type Batch, type EntryId, ORIGIN } from '../../../src/core/types.ts';
import { WorkerCore } from '../../../src/core/worker/core.ts';

const SCRIBES = ['a', 'b', 'c'] as const;
export const at = (index: number, term: number): EntryId => ({ index, term });
export const configuration = {
  scribes: SCRIBES.map((name) => ({ scribeId: name, storageUuid: name, address: `${name}:1` })),
};

/** Usual timeouts, and limits that a test meets only if it lowers them. */
export const WORKER_OPTIONS: WorkerOptions = {
  heartbeatMillis: 50,
  electionTimeoutMinMillis: 150,
  electionTimeoutMaxMillis: 300,
  hearingMillis: 0,
  termSpread: 1,
  leaseMillis: 0,
  clockDrift: 0,
  windowBytes: 1 << 20,
  maxInflightMessages: 64,
  maxInflightBytes: 1 << 20,
  firstInflightBytes: 1 << 20,
  maxAppendBytes: 1 << 20,
  gatherMillis: 0,
  maxFedLearners: 64,
  quietLogBytes: 0,
  maxUnappliedBytes: 1 << 20,
};

export const batch = (firstIndex: number, term: number, kind: Batch['kind'] = 'command', count = 1): Batch => ({
  kind,
  term,
  firstIndex,
  count,
  timestampMillis: 0,
  bytes: new Uint8Array(8),
  ...(kind === 'configuration' ? { configuration } : {}),
});

/** Returns an append of the leader `v1`. It is a heartbeat unless `more` overrides fields. */
export const appendOf = (term: number, prev: EntryId, more: Partial<Append> = {}): Append => ({
  kind: 'append',
  leaderTimeoutMillis: 0,
  leaseMillis: 0,
  term,
  incarnation: 'v1',
  prev,
  batches: [],
  commit: 0,
  round: 0,
  echo: false,
  ...more,
});

/** The order of the leader `v1` to read the log from the scribe `source`. */
export const fetchOf = (term: number, source: string, upTo: EntryId): Fetch => ({
  kind: 'fetch',
  leaderTimeoutMillis: 0,
  term,
  incarnation: 'v1',
  source,
  upTo,
});

/** The leader `v1` in term 1, as a scribe shows it in the answer to a probe. */
export const SHOWN_LEADER = {
  identity: { workerId: 'v', incarnation: 'v1', address: 'v:1' },
  term: 1,
  silentMillis: 1,
};

/** A worker with links to three scribes and another worker, and its own clock. */
export class Bench {
  now = 0;
  readonly core: WorkerCore;
  readonly #leaseMillis: number;

  constructor(leaseMillis = 0, options: Partial<WorkerOptions> = {}, members = configuration) {
    this.#leaseMillis = leaseMillis;
    this.core = new WorkerCore({
      identity: { workerId: 'w', incarnation: 'w1', address: 'w:1' },
      configuration: { id: at(1, 1), configuration: members },
      options: {
        ...WORKER_OPTIONS,
        leaseMillis,
        clockDrift: 0.05,
        windowBytes: 1000,
        maxInflightMessages: 8,
        maxInflightBytes: 1000,
        maxAppendBytes: 1000,
        maxUnappliedBytes: 1000,
        ...options,
      },
      snapshot: null,
      random: () => 0.5,
      encodeNoop: (term, firstIndex) => batch(firstIndex, term, 'noop'),
      encodeConfiguration: ({ term, firstIndex }, members) => ({
        ...batch(firstIndex, term, 'configuration'),
        configuration: members,
      }),
      now: 0,
    });
    for (const name of SCRIBES) {
      const peer = { role: 'scribe', storageUuid: name, scribeId: name } as const;
      this.core.step({ kind: 'linkUp', from: `scribe:${name}`, peer }, 0);
    }
    this.linkWorker('v1');
  }

  /** Returns a worker that leads term 1, and whose no-op scribes a and b have acknowledged. */
  static leading(): Bench {
    const bench = new Bench();
    bench.lead();
    bench.acknowledge('scribe:a', at(1, 1));
    bench.acknowledge('scribe:b', at(1, 1));
    return bench;
  }

  linkWorker(incarnation: string): WorkerEffects {
    const peer = { role: 'worker', identity: { workerId: 'v', incarnation, address: 'v:1' } } as const;
    return this.core.step({ kind: 'linkUp', from: `worker:${incarnation}`, peer }, this.now);
  }

  receive(from: PeerKey, message: Message): WorkerEffects {
    return this.core.step({ kind: 'message', from, message }, this.now);
  }

  /** Delivers an append from the worker `incarnation`, which leads `term`. */
  append(term: number, prev: EntryId, batches: readonly Batch[], commit: number, incarnation = 'v1'): WorkerEffects {
    return this.receive(`worker:${incarnation}`, appendOf(term, prev, { incarnation, batches, commit }));
  }

  /** Advances the clock until the worker probes, and returns the round of the probe. */
  campaign(): number {
    for (;;) {
      this.now = this.core.wakeAt;
      const { sends } = this.core.step({ kind: 'tick' }, this.now);
      const probe = sends.find(({ message }) => message.kind === 'probe');
      if (probe?.message.kind === 'probe') return probe.message.round;
    }
  }

  /** Lets scribes a and b, with empty logs, elect the worker. Its no-op is entry 1. Returns the term. */
  lead(): number {
    const round = this.campaign();
    this.probeReply('scribe:a', round, at(0, 0));
    this.probeReply('scribe:b', round, at(0, 0));
    const term = 1;
    const grant = { kind: 'voteReply', requestTerm: term, term, reason: 'granted', tail: at(0, 0) } as const;
    this.receive('scribe:a', grant);
    this.receive('scribe:b', grant);
    return term;
  }

  /** Delivers a follower's reply to the append of `round`: the follower holds everything up to `durable`. */
  acknowledge(from: PeerKey, durable: EntryId, conflict: EntryId | null = null, round = 0): WorkerEffects {
    const { term } = this.core;
    return this.receive(from, {
      kind: 'appendReply',
      leaseMillis: this.#leaseMillis,
      term,
      incarnation: 'w1',
      durable,
      conflict,
      round,
      fsyncMicros: 0,
    });
  }

  linkScribe(storageUuid: string, scribeId = storageUuid): WorkerEffects {
    const peer = { role: 'scribe', storageUuid, scribeId } as const;
    return this.core.step({ kind: 'linkUp', from: `scribe:${storageUuid}`, peer }, this.now);
  }

  probeReply(from: PeerKey, round: number, tail: EntryId, term = tail.term): Read | undefined {
    return sent(this.receive(from, this.probeAnswer(round, tail, term)), 'read')[0];
  }

  probeAnswer(round: number, tail: EntryId, term = tail.term): ProbeReply {
    return {
      kind: 'probeReply',
      round,
      term,
      tail,
      logStart: at(0, 0),
      commit: at(0, 0),
      configuration: { id: at(1, 1), configuration },
      leader: null,
      leaderLive: false,
      storage: 'ok',
    };
  }

  /** Delivers a donor's answer to `read`. */
  readReply(from: PeerKey, read: Read, answer: Partial<ReadReply>): WorkerEffects {
    const { request } = read;
    const nothing = { outcome: 'entries', batches: [], hint: ORIGIN, commit: ORIGIN } as const;
    return this.receive(from, { kind: 'readReply', request, ...nothing, ...answer });
  }
}

/** Returns the sent messages of one kind. */
export const sent = <Kind extends Message['kind']>(
  { sends }: WorkerEffects,
  kind: Kind,
): Extract<Message, { kind: Kind }>[] =>
  sends.flatMap(({ message }) => (message.kind === kind ? [message as Extract<Message, { kind: Kind }>] : []));
