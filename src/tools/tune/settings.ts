/**
 * Lists the settings that `scriptorium tune` tries, and applies them to the servers of a cluster, in one of two ways:
 * - A setting under test has a lease: each server reverts it after LEASE_MILLIS. So a `tune` that crashes never leaves
 *   a test setting behind.
 * - With `tune --apply`, a setting is "kept": it has no lease, and lasts until the server stops.
 */
import { allEnded } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import { keepSettings, overrideSettings } from '../../net/rpc/settings.ts';
import { askEach, scribeIn } from '../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import type { Settings } from '../../wire/client-protocol.ts';

/** A value for one option of a worker, or of the journal of a scribe or a DurableLog. */
export interface Setting {
  readonly option: keyof Settings;
  readonly value: number;
}

const valuesOf = (option: Setting['option'], values: readonly number[], unit = 1): readonly Setting[] =>
  values.map((value) => ({ option, value: value * unit }));

export const SETTINGS = [
  ...valuesOf('maxBatchBytes', [16, 128, 256, 1024], 1024),
  ...valuesOf('maxBatchesInFlight', [1, 2, 4, 8, 64]),
  ...valuesOf('maxBlockBytes', [64, 256, 4096], 1024),
  ...valuesOf('blocksInFlight', [1, 2, 8, 16]),
];

/** Returns which kind of server has this setting's option. */
export const ownerOf = ({ option }: Setting): 'worker' | 'scribe' =>
  option.startsWith('maxBatch') ? 'worker' : 'scribe';

/** Returns the key of an option in a settings file, which is also its flag without the leading dashes. */
export const keyOf = (option: Setting['option']): string =>
  option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

export const asOptions = (setting: Setting | null): Settings =>
  setting === null ? {} : { [setting.option]: setting.value };

export const LEASE_MILLIS = 10_000;

/**
 * Finds the cluster's servers, and returns functions that change their settings. All workers are included, because any
 * of them may become the leader.
 * @param mustKeep True if the caller will call `keep`. This function then rejects with CHANGE_REFUSED if a server does
 * not answer, or is too old to keep a setting.
 */
export async function serversOf(contacts: Contacts, mustKeep: boolean) {
  const { address: leader, status } = await findLeader(contacts);
  const others = [...status.workers, ...membersOf(status.configuration)].map(({ address }) => address);
  const asked = await askEach([...new Set([leader, ...others])], contacts);
  const unsupported = asked.find((server) => server.status?.kept === undefined);
  if (mustKeep && unsupported !== undefined) {
    const why = unsupported.status === null ? 'does not answer: start it' : 'is too old to keep a setting: upgrade it';
    throw new ScriptoriumError('CHANGE_REFUSED', `nothing was changed, because ${unsupported.address} ${why}`);
  }
  const all = asked.flatMap((server) =>
    server.status ? { ...server, role: scribeIn(server) ? 'scribe' : 'worker' } : [],
  );
  const lasting = asked.map((server) => server.status?.override?.configured ?? server.status?.settings);
  // Where the servers differ, the leader speaks for the workers, and the first scribe that answers for the scribes.
  const defaults: Settings = { ...lasting[0], ...lasting[asked.findIndex(scribeIn)] };
  return {
    defaults,
    /**
     * Applies a setting until its lease ends, in place of any earlier test setting. If `setting` is null, this only
     * removes the earlier test setting.
     */
    async use(setting: Setting | null): Promise<void> {
      const own = (role: string) => asOptions(setting !== null && ownerOf(setting) === role ? setting : null);
      await allEnded(all.map(({ address, role }) => overrideSettings(address, contacts, own(role), LEASE_MILLIS)));
    },
    /** Applies a setting without a lease, so that it lasts until a restart. Null removes all kept settings. */
    async keep(setting: Setting | null): Promise<void> {
      const owners = all.filter(({ role }) => setting === null || role === ownerOf(setting));
      await allEnded(owners.map(({ address }) => keepSettings(address, contacts, asOptions(setting))));
    },
  };
}
