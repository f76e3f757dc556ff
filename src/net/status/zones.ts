/** The part of a worker's status that describes spare scribes, and helpers that read zones and links from a status. */
import { scribeKey } from '../../core/messages.ts';
import type { StorageUuid } from '../../core/types.ts';
import type { LinksStatus } from '../links/links.ts';

/**
 * Whether a spare can replace a dead scribe. Only a `ready` spare can. The others cannot, for these reasons:
 * - `member`: the spare is already a voter.
 * - `not blank`: it has the log of an earlier member.
 * - `failed`: its disk is full or broken.
 * - `unreachable`: it does not answer.
 */
export type SpareState = 'ready' | 'member' | 'not blank' | 'failed' | 'unreachable';

/** A worker's spare scribes, and the progress of replacing a dead scribe with one of them. */
export interface SparesStatus {
  /** For how many milliseconds a scribe must be dead before it is replaced. */
  readonly afterMillis: number;
  /** The state of each spare. Empty unless this worker leads. */
  readonly spares: readonly {
    readonly address: string;
    readonly scribeId: string | null;
    readonly zone: string | null;
    readonly state: SpareState;
  }[];
  /** What the replacement of a dead scribe is waiting for; null if no scribe is dead. */
  readonly waiting: string | null;
  /** The last replacement that this worker started or cancelled; null if there was none. */
  readonly last: { readonly what: string; readonly ageMillis: number } | null;
}

export const zoneOf = ({ zone }: { readonly zone?: string }): string | null => (typeof zone === 'string' ? zone : null);

/** Whether the server with this status has a link to the scribe with this storage uuid. */
export const reaches = ({ links }: { readonly links: LinksStatus | null }, storageUuid: StorageUuid): boolean =>
  links?.peers.some(({ key }) => key === scribeKey(storageUuid)) === true;
