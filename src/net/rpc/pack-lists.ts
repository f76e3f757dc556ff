/** What the scribes have of packs: for a scribe that lacks some, for a backup, and before a scribe is removed. */
import { pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { deadBy, NO_CATALOG, type PackCatalog } from '../../wire/packs/pack.ts';
import type { ListedPack, PackCall } from '../../wire/packs/protocol.ts';
import type { Access } from '../security.ts';
import { ask, type Gathered, gather, type ObjectHolder, withLinks } from './object-links.ts';
import type { PackHolder } from './pack-reader.ts';
import { Source } from './sources.ts';

/** How long the scribes that stay get to fetch what they lack, before a removal is refused. */
const CATCH_UP_MILLIS = 3000;
const POLL_MILLIS = 200;

export interface PackList {
  readonly holder: PackHolder;
  /** The newest by which it has deleted. */
  readonly catalog: PackCatalog;
  readonly packs: readonly ListedPack[];
}

export interface FoundPack {
  readonly id: number;
  readonly size: number;
  /** Those that have it, whole or not. */
  readonly sources: readonly Source<PackHolder>[];
}

/** Waits only briefly for the others once `enough` have answered, or cannot. */
export const listPacks = (holders: readonly ObjectHolder<PackCall>[], enough: number): Promise<Gathered<PackList>> =>
  gather(holders, enough, async (holder) => ({ holder, ...(await ask(holder, { kind: 'listPacks' }, 'packList')) }));

export const newestCatalog = (lists: readonly Pick<PackList, 'catalog'>[]): PackCatalog =>
  lists.reduce((newest, { catalog }) => (catalog.index > newest.index ? catalog : newest), NO_CATALOG);

/** The newest catalog of the scribes that answer soon. */
export const catalogOnScribes = (access: Access, scribes: readonly string[]): Promise<PackCatalog> =>
  withLinks(access, scribes, undefined, async (links) => newestCatalog((await listPacks(links, 1)).answers));

/** The packs on any of the lists that are not dead by `catalog`, by id; and the ids of the live ones that are on none. */
export function findPacks(
  lists: readonly PackList[],
  catalog: PackCatalog,
): { readonly found: readonly FoundPack[]; readonly lost: readonly number[] } {
  const isDead = deadBy(catalog);
  const found = new Map<number, FoundPack>();
  for (const { holder, packs } of lists) {
    const source = new Source(holder);
    for (const { id, size } of packs) {
      const known = found.get(id) ?? { size, sources: [] };
      if (!isDead(id)) found.set(id, { id, size: Math.max(size, known.size), sources: [...known.sources, source] });
    }
  }
  return {
    found: [...found.values()].sort((one, other) => one.id - other.id),
    lost: catalog.live.filter((id) => !found.has(id)),
  };
}

/**
 * Resolves when the scribes that stay have the live packs of the one that leaves: a quorum of them, or all that answer. Rejects
 * with CHANGE_REFUSED if they still lack some after a few seconds. A scribe that does not answer has nothing to pass on.
 */
export function awaitPassedOn(
  access: Access,
  leaving: string,
  staying: { readonly scribes: readonly string[]; readonly quorum: number },
): Promise<void> {
  return withLinks(access, [leaving, ...staying.scribes], undefined, async ([leaver, ...others]) => {
    const { answers: first } = await listPacks([leaver!, ...others], others.length);
    const own = first.find(({ holder }) => holder === leaver);
    if (own === undefined || own.packs.length === 0) return;
    for (const end = systemClock.now() + CATCH_UP_MILLIS; ; await pause(POLL_MILLIS)) {
      const { answers } = await listPacks(others, staying.quorum);
      const catalog = newestCatalog([own, ...answers]);
      const whole = answers.map((list) => ({ ...list, packs: list.packs.filter(({ isDamaged }) => !isDamaged) }));
      const copies = new Map(findPacks(whole, catalog).found.map(({ id, sources }) => [id, sources.length]));
      const needed = Math.max(1, Math.min(staying.quorum, answers.length));
      const isDead = deadBy(catalog);
      const short = own.packs.filter(
        ({ id, isDamaged }) => !isDamaged && !isDead(id) && (copies.get(id) ?? 0) < needed,
      );
      if (short.length === 0) return;
      if (systemClock.now() >= end)
        throw new ScriptoriumError(
          'CHANGE_REFUSED',
          `too few of the scribes that stay have ${short.length} packs of ${leaving}; try again when \`status\` shows none missing`,
        );
    }
  });
}
