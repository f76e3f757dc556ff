/** Tunes a cluster that somebody else runs: the load is filler entries, and settings are changed only under a lease. */
import { membersOf } from '../../core/quorum.ts';
import { askEach, scribesAmong, workerIn } from '../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { type SurveyOptions, surveyor } from '../bench/hosts/survey.ts';
import { fillerTarget } from '../bench/subjects/filler.ts';
import { joinCluster } from '../bench/target-cluster.ts';
import { Overrides } from './overrides.ts';
import { JOURNAL_SETTINGS, type Subject, WORKER_SETTINGS } from './subject.ts';

interface RunningOptions extends SurveyOptions {
  readonly contacts: Contacts;
  readonly tls: string | undefined;
  readonly valueBytes: number;
  readonly allowLogGrowth: boolean;
}

/** Rejects before any load if a server does not let this caller change its settings. */
export async function runningSubject(options: RunningOptions): Promise<Subject> {
  const { contacts, tls, valueBytes } = options;
  const { address: leader, status } = await findLeader(contacts);
  const others = [...status.workers, ...membersOf(status.configuration)].map(({ address }) => address);
  const asked = await askEach([...new Set([leader, ...others])], contacts);
  const overrides = new Overrides(
    {
      // All of them, because another may come to lead.
      worker: asked.filter((one) => workerIn(one) !== null).map(({ address }) => address),
      scribe: scribesAmong(asked).map(({ address }) => address),
    },
    contacts,
  );
  const cluster = await joinCluster(contacts, tls, 'filler', options.allowLogGrowth);
  try {
    for (const setting of [WORKER_SETTINGS.at(-1)!, JOURNAL_SETTINGS.at(-1)!, null]) await overrides.set(setting);
  } catch (error) {
    await overrides.close().finally(() => cluster.close());
    throw error;
  }
  return {
    kind: 'cluster',
    system: cluster,
    settings: [...WORKER_SETTINGS, ...JOURNAL_SETTINGS],
    survey: surveyor(contacts, options),
    async prepare({ batch }, setting) {
      await overrides.set(setting);
      return fillerTarget(cluster, { batch, valueBytes, entropy: 1 });
    },
    close: () => overrides.close().finally(() => cluster.close()),
  };
}
