/**
 * Fetches the packs that a scribe lacks, and new copies of damaged ones, from the other scribes; and reads all of its own now
 * and then, to find damage before the last good copy has some too. It needs no leader.
 */
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import {
  type FoundPack,
  findPacks,
  listPacks,
  newestCatalog,
  ownDisk,
  readPack,
  salvagePack,
} from '../../../net/rpc/packs.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import type { PacksStatus } from '../../../net/status/status.ts';
import type { Piece } from '../../../wire/pack.ts';
import { type RepairOptions, RepairRounds } from '../repair-rounds.ts';
import type { PackKeeper } from './keeper.ts';

const SCRUB_BYTES_PER_MILLI = (8 * 1024 * 1024) / 1000;
const SCRUB_PAUSE_MILLIS = 6 * 3600_000;

export interface PackRepairOptions extends RepairOptions {
  readonly keeper: PackKeeper;
  /** A scribe that is to become a voter is not throttled, or it might never catch up with the writers. */
  isJoining(): boolean;
}

export class PackRepair {
  readonly rounds: RepairRounds;
  readonly #options: PackRepairOptions;
  #missing: readonly number[] = [];
  #repaired = 0;
  #hasCaughtUp = false;
  #cancelScrub = (): void => {};

  constructor(options: PackRepairOptions) {
    this.#options = options;
    options.keeper.files.onDamage = (id, why) => {
      options.log.error({ id, why }, 'a pack is damaged on this disk; it is asked of the other scribes');
      this.rounds.soon();
    };
    this.rounds = new RepairRounds('a pack', options.log, async (isUrged) => {
      const { keeper, isJoining } = options;
      // A cluster without packs is not asked again until there is a sign of one.
      if (this.#hasCaughtUp && !isUrged && keeper.catalog.index === 0 && keeper.files.count === 0) return [];
      return await this.#mend().finally(() => isJoining() && this.rounds.soon());
    });
    void this.#scrub();
  }

  /** True if the last round has left this scribe with all that its peers had, and was too short for them to get much more. */
  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp;
  }

  status(): PacksStatus {
    const { keeper } = this.#options;
    const { all } = keeper.files;
    return {
      held: all.length,
      bytes: all.reduce((sum, { size }) => sum + size, 0),
      spaceBytes: keeper.spaceBytes,
      missing: this.#missing.filter((id) => keeper.files.find(id) === undefined && keeper.wants(id)).length,
      damaged: all.filter(({ isDamaged }) => isDamaged).length,
      repaired: this.#repaired,
      isFull: keeper.isFull,
      lastError: this.rounds.lastError,
    };
  }

  stop(): void {
    this.rounds.stop();
    this.#cancelScrub();
  }

  async #mend(): Promise<readonly Error[]> {
    const { access, keeper, peers, enough } = this.#options;
    const { files } = keeper;
    const addresses = peers();
    if (addresses === null) return [];
    return await withPeers(access, addresses, this.rounds.signal, async (links) => {
      const { answers } = await listPacks(links, enough());
      keeper.hear(newestCatalog(answers));
      const { found, lost } = findPacks(answers, keeper.catalog);
      const isAbsent = (id: number): boolean => files.find(id) === undefined && !keeper.isArriving(id);
      const isWanted = (id: number): boolean =>
        keeper.wants(id) && (isAbsent(id) || files.find(id)?.isDamaged === true);
      this.#missing = [...found.map(({ id }) => id), ...lost].filter(isAbsent);
      const errors: Error[] = [];
      const nowhere = [
        ...lost.filter(isAbsent),
        ...files.all.flatMap(({ id, isDamaged }) => (isDamaged ? id : [])),
      ].find((id) => isWanted(id) && !found.some((pack) => pack.id === id));
      if (nowhere !== undefined)
        errors.push(new ScriptoriumError('CORRUPT', `no other scribe that answers has pack ${nowhere}`));
      const wanted = found.filter(({ id }) => isWanted(id));
      const absent = wanted.filter(({ id }) => isAbsent(id)).length;
      this.#hasCaughtUp &&= absent <= 1;
      for (const pack of wanted) {
        this.rounds.signal.throwIfAborted();
        if (isWanted(pack.id)) await this.#fetch(pack).catch((error: Error) => errors.push(error));
      }
      // A pack that its holders no longer have was deleted meanwhile.
      const failures = errors.filter((error) => !hasCode(error, 'RANGE_GONE'));
      this.#hasCaughtUp =
        2 * answers.length >= links.length && absent <= 1 && failures.every((it) => hasCode(it, 'CORRUPT'));
      return failures;
    });
  }

  /** A first copy is worth having even with blocks that are lost everywhere. A damaged one is replaced only by a whole one. */
  async #fetch({ id, size, sources }: FoundPack): Promise<void> {
    const { keeper, log } = this.#options;
    const { files } = keeper;
    const name = { clusterId: files.clusterId, id };
    if (files.find(id) !== undefined) {
      await keeper.store(id, size, this.#throttled(readPack([...sources, ownDisk('this disk', files)], name)));
      this.#repaired++;
      log.info({ id }, 'a damaged pack was repaired from the other scribes');
      return;
    }
    let isWhole = true;
    const pieces = salvagePack(sources, name, size, () => {
      isWhole = false;
    });
    await keeper.store(id, size, this.#throttled(pieces));
    if (!isWhole) await files.verify(id); // notes the damage
  }

  async *#throttled(pieces: AsyncIterable<Piece>): AsyncGenerator<Piece, void> {
    let since = systemClock.now();
    for await (const piece of pieces) {
      if (!this.#options.isJoining()) await this.rounds.throttle(since, piece.data.length);
      since = systemClock.now();
      yield piece;
    }
  }

  /** Begins at another pack each time, so that a scribe which is often restarted still reads them all. */
  async #scrub(): Promise<void> {
    const { files } = this.#options.keeper;
    const { all } = files;
    const first = systemClock.wallMillis() % Math.max(1, all.length);
    for (const { id } of [...all.slice(first), ...all.slice(0, first)]) {
      // Damage is reported through `onDamage`.
      await files
        .verify(id, async (bytes) => void (await this.rounds.throttle(systemClock.now(), bytes, SCRUB_BYTES_PER_MILLI)))
        .catch(() => {});
      if (this.rounds.signal.aborted) return;
    }
    this.#cancelScrub = systemClock.setTimer(SCRUB_PAUSE_MILLIS, () => void this.#scrub());
  }
}

const hasCode = (error: unknown, code: string): boolean => isScriptoriumError(error) && error.code === code;
