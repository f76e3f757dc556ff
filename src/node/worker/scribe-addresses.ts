/**
 * Tracks the addresses of each scribe, which is identified by its storage uuid (R26). Once a scribe answers only at a
 * new address, the leader writes this address into the configuration, so that all nodes learn it.
 */
import { type PeerKey, scribeKey } from '../../core/messages.ts';
import type { ScribeMember } from '../../core/types.ts';

export interface Routes {
  /** The address at which a connected peer can be dialled; null if there is no link to the peer. */
  whereIs(key: PeerKey): string | null;
  /** The peer that answers if this node dials `address`; null if no peer answers. */
  leadsTo(address: string): PeerKey | null;
}

export class ScribeAddresses {
  readonly #routes: Routes;
  /** The address where each scribe answered last, by storage uuid. */
  #met = new Map<string, string>();

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  addressesOf(scribes: readonly ScribeMember[]): Set<string> {
    const met = new Map<string, string>();
    for (const { storageUuid } of scribes) {
      const where = this.#routes.whereIs(scribeKey(storageUuid)) ?? this.#met.get(storageUuid);
      if (where !== undefined) met.set(storageUuid, where);
    }
    this.#met = met;
    return new Set([...scribes.map(({ address }) => address), ...met.values()]);
  }

  /** One address for each scribe, so that none counts twice: the configured one, unless it answers only at another. */
  oneEach(scribes: readonly ScribeMember[]): string[] {
    return scribes.map((member) => {
      const address = this.#routes.whereIs(scribeKey(member.storageUuid)) ?? member.address;
      return this.hasMoved({ ...member, address }, member.address) ? address : member.address;
    });
  }

  /** The scribes whose last known address differs from the configured one, each with its last known address. */
  strays(scribes: readonly ScribeMember[]): readonly ScribeMember[] {
    return scribes.flatMap((member) => {
      const address = this.#met.get(member.storageUuid) ?? member.address;
      return address === member.address ? [] : { ...member, address };
    });
  }

  hasMoved({ storageUuid, address }: ScribeMember, before: string): boolean {
    const key = scribeKey(storageUuid);
    return this.#routes.leadsTo(address) === key && this.#routes.leadsTo(before) !== key;
  }
}
