/** What servers report of zones and spare scribes. */
import { scribeKey } from '../../core/messages.ts';
import type { StorageUuid } from '../../core/types.ts';
import type { LinksStatus } from '../links/links.ts';

/** `member`: it votes already. `not blank`: it has the log of an earlier member. `failed`: its disk is full or broken. */
export type SpareState = 'ready' | 'member' | 'not blank' | 'failed' | 'unreachable';

/** The spare scribes of a worker, and what it does with them. */
export interface SparesStatus {
  /** For how many milliseconds a scribe must be dead before it is replaced. */
  readonly afterMillis: number;
  /** Empty unless this worker leads. */
  readonly spares: readonly {
    readonly address: string;
    readonly scribeId: string | null;
    readonly zone: string | null;
    readonly state: SpareState;
  }[];
  /** What the replacement of a dead scribe waits for; null if none is dead. */
  readonly waiting: string | null;
  /** The last replacement that this worker has begun or called off. */
  readonly last: { readonly what: string; readonly ageMillis: number } | null;
}

export const zoneOf = ({ zone }: { readonly zone?: string }): string | null => (typeof zone === 'string' ? zone : null);

/** True if this server has a link to that scribe. */
export const reaches = ({ links }: { readonly links: LinksStatus | null }, storageUuid: StorageUuid): boolean =>
  links?.peers.some(({ key }) => key === scribeKey(storageUuid)) === true;
