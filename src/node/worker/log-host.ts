/** Lends a worker to the server of its named logs. */

import { Sender } from '../../apps/logs/client/sender.ts';
import type { LogHost } from '../../apps/logs/server/host.ts';
import { packingOf } from '../../apps/logs/server/tiers/packing.ts';
import { TieredPacks } from '../../apps/logs/server/tiers/tiered-packs.ts';
import type { StateReader } from '../../apps/typed/server/query-server.ts';
import { systemClock } from '../../base/clock.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { openPackStore } from '../../net/rpc/packs.ts';
import { coldTierOf } from '../../ops/archive/service/cold-tier.ts';
import { BARRIER } from './apply/applier.ts';
import { packSpaceOf } from './pack-space.ts';
import type { RunningWorker } from './running-worker.ts';

const LOCAL_READ_MILLIS = 10_000;

export const stateReader = (driver: RunningWorker['driver']): StateReader => ({
  read: (query, millis) => new Promise((resolve, reject) => driver.read(query, millis, { resolve, reject })),
  barrier: (millis) => new Promise((resolve, reject) => driver.read(BARRIER, millis, { resolve, reject })),
  readApplied: (query) =>
    new Promise((resolve, reject) =>
      driver.applier.query(0, query, systemClock.now() + LOCAL_READ_MILLIS, { resolve, reject }),
    ),
});

export function logHost(worker: RunningWorker): LogHost {
  const { options, driver, members, signal } = worker;
  const onScribes = openPackStore(options.access, () => ({
    ...storageOf(driver.core.configuration.configuration),
    scribes: members.voterAddresses,
  }));
  const cold = coldTierOf(worker);
  return {
    ...stateReader(driver),
    sender: new Sender(options.service, {}),
    leads: () => driver.core.role === 'leader',
    loggedMillis: () => options.loggedClock.now(),
    packs: new TieredPacks(onScribes, cold),
    cold,
    packSpace: packSpaceOf(worker),
    packing: packingOf('options' in options.machine ? options.machine.options : undefined),
    log: options.log,
    signal,
  };
}
