/**
 * The simulated operator, who changes the members during a run. It adds, removes, replaces and moves scribes, and
 * destroys disks. It makes one change at a time through the current leader, and asks again if no answer comes.
 *
 * The operator stays within what the protocol promises. It never destroys more disks than the configuration tolerates,
 * and replaces a lost disk by a new member with a new storage uuid (R26). If the plan has explicit quorum sizes, the
 * operator changes those too, and sometimes asks for unsafe sizes, which must be refused.
 */
import type { MembershipChange, QuorumChoice } from '../../src/core/membership.ts';
import type { Quorums, ScribeMember } from '../../src/core/types.ts';
import type { Random } from '../../src/tools/stress/random.ts';
import { Image } from './disk.ts';
import { someQuorums } from './plan.ts';
import type { World } from './world.ts';

/** The operator asks again after this time without an answer. */
const TIMEOUT_MILLIS = 400;
const MAX_SCRIBES = 6;

export class Operator {
  readonly #world: World;
  readonly #random: Random;
  #stopped = false;
  #made = 0;
  #request = 0;
  /** The change in progress. */
  #wanted: MembershipChange | null = null;
  /** How many changes of each kind were carried out. */
  readonly done = new Map<string, number>();

  constructor(world: World, everyMillis: number) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#next(everyMillis);
  }

  /** Starts no further change. The change in progress is still completed. */
  stop(): void {
    this.#stopped = true;
  }

  get idle(): boolean {
    return this.#stopped && this.#wanted === null;
  }

  #next(everyMillis: number): void {
    this.#world.schedule.after(2 * this.#random.next() * everyMillis, () => {
      if (this.#stopped) return;
      if (this.#wanted === null) {
        this.#wanted = this.#choose();
        this.#ask();
      } else if (this.#random.chance(0.2)) this.#ask(); // an impatient second request for the same
      this.#next(everyMillis);
    });
  }

  #choose(): MembershipChange {
    const { scribes } = this.#world.members;
    const ofQuorums = this.#world.plan.quorums !== null && this.#random.chance(0.4);
    if (ofQuorums) return { kind: 'quorums', quorums: this.#numbers(scribes.length) };
    const victim = this.#random.pick(scribes);
    const kind = this.#random.pick(['add', 'remove', 'replace', 'replace', 'lose', 'lose', 'move'] as const);
    if (kind === 'move')
      return {
        kind: 'replace',
        scribeId: victim.scribeId,
        member: { ...victim, address: this.#address(victim.scribeId) },
      };
    if (kind === 'lose' && this.#bearsLoss && !this.#isDamaged) return this.#lose(victim);
    if (kind === 'remove' && scribes.length > 1 && !this.#isDamaged)
      return { kind: 'remove', scribeId: victim.scribeId, ...this.#chosenFor(scribes.length - 1) };
    if (kind === 'add' && scribes.length < MAX_SCRIBES)
      return { kind: 'add', member: this.#format(this.#name()), ...this.#chosenFor(scribes.length + 1) };
    const scribeId = this.#random.chance(0.5) ? victim.scribeId : this.#name();
    // The old process of the same name keeps running beside the new one until it is out.
    return { kind: 'replace', scribeId: victim.scribeId, member: this.#format(scribeId) };
  }

  /** Whether the loss of any one disk leaves a copy of every committed entry, and a vote quorum. */
  get #bearsLoss(): boolean {
    const { scribes, quorums } = this.#world.members;
    if (quorums === undefined) return scribes.length > 2;
    return quorums.commit > 1 && quorums.vote < scribes.length;
  }

  /** Whether a member has damage. A scribe that is removed or lost might then take the last good copy with it. */
  get #isDamaged(): boolean {
    const { scribes } = this.#world;
    return scribes.some(({ disk, gone, storageUuid }) => {
      return !gone && this.#world.isMember(storageUuid) && disk.image.damage.length > 0;
    });
  }

  /** Picks quorum sizes for this many scribes. In a fifth of the cases the quorums are one short of overlapping. */
  #numbers(scribes: number): Quorums {
    const quorums = someQuorums(scribes, this.#random);
    return this.#random.chance(0.2) ? { ...quorums, vote: scribes - quorums.commit } : quorums;
  }

  /** Picks the quorums for a change in the number of scribes, if the plan uses explicit quorum sizes. */
  #chosenFor(scribes: number): { readonly quorums?: QuorumChoice } {
    if (this.#world.plan.quorums === null) return {};
    return { quorums: this.#random.chance(0.3) ? 'majority' : someQuorums(scribes, this.#random) };
  }

  /** Destroys a scribe's disk, and returns the change that replaces it by a blank disk (P21). */
  #lose({ scribeId, storageUuid }: ScribeMember): MembershipChange {
    this.#world.trace(() => `${scribeId} loses its disk`);
    this.#world.reach('disk lost');
    const site = this.#world.scribes.find((each) => each.storageUuid === storageUuid);
    site?.process?.crash(this.#random.chance(0.3));
    if (site !== undefined) site.gone = true;
    const found = site?.disk.spoil?.(this.#random);
    if (found !== undefined) this.#world.reach(found);
    // Sometimes a blank disk also appears under the old name and uuid. It must not count as the old member.
    if (this.#random.chance(0.4)) this.#format(scribeId, storageUuid);
    return { kind: 'replace', scribeId, member: this.#format(scribeId) };
  }

  #name(): string {
    return `n${++this.#made}`;
  }

  /** Returns an address that has never been used. */
  #address(scribeId: string): string {
    return `${scribeId}:${++this.#made + 1}`; // the first scribes have port 1
  }

  #format(scribeId: string, lostUuid: string | null = null): ScribeMember {
    const storageUuid = lostUuid ?? this.#random.hex128();
    const member = { scribeId, storageUuid, address: this.#address(scribeId) };
    const disk = this.#world.newDisk(
      new Image({ term: 0, votedFor: null }, [], { index: 0, term: 0 }),
      scribeId,
      storageUuid,
    );
    const site = { scribeId, storageUuid, disk, process: null, isAmnesiac: lostUuid !== null, gone: false };
    this.#world.addScribe(site);
    this.#world.startScribe(site);
    return member;
  }

  #ask(): void {
    const change = this.#wanted;
    if (change === null) return;
    const leader = this.#world.leader ?? this.#world.liveWorkers[0];
    const request = ++this.#request;
    const again = (millis: number): void =>
      this.#world.schedule.after(millis, () => request === this.#request && this.#ask());
    again(TIMEOUT_MILLIS);
    this.#world.trace(() => `operator asks ${leader?.site} to ${JSON.stringify(change)}`);
    leader?.changeMembers(request, change, (answer) => {
      if (request !== this.#request || this.#wanted !== change) return;
      this.#world.trace(() => `operator hears ${answer.outcome} ${answer.reason}`);
      this.#world.reach(`change ${answer.outcome}`);
      if (answer.outcome === 'done') this.#finished(change);
      else if (answer.outcome === 'refused' && change.kind === 'quorums') this.#finished(null);
      else again(20);
    });
  }

  /** `change` is the change that was carried out, or null if it was refused. */
  #finished(change: MembershipChange | null): void {
    this.#wanted = null;
    this.#request++;
    if (this.#stopped) this.#world.schedule.after(600, () => this.#world.rescueWorkers());
    if (change !== null) this.done.set(change.kind, (this.done.get(change.kind) ?? 0) + 1);
    // Removed scribes are stopped some time later, or keep running. Their messages must not count (R27).
    for (const site of this.#world.scribes) {
      if (site.gone || this.#world.isMember(site.storageUuid) || this.#random.chance(0.3)) continue;
      this.#world.schedule.after(this.#random.integer(0, 500), () => {
        if (this.#world.isMember(site.storageUuid)) return;
        site.process?.crash(false);
        site.gone = true;
      });
    }
  }
}
