/** What the agent does with archives before a fleet's first start. Only a host has the workers' mounts and credentials. */
import { readFile } from 'node:fs/promises';
import { parse } from 'smol-toml';
import { whyNotEmptyStart } from '../../ops/bootstrap/earlier-clusters.ts';
import { withArchive } from '../../ops/operator/archive/open.ts';
import { restoreFromArchive } from '../../ops/operator/archive/restore.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import type { Questions } from './agent.ts';

/** A value of another type is for the worker to refuse. */
async function workerSetting(name: string): Promise<string | undefined> {
  const { worker } = parse(await readFile('package/settings.toml', 'utf8'));
  const value = (worker as Record<string, unknown> | undefined)?.[name];
  return typeof value === 'string' ? value : undefined;
}

export const emptyStart: Questions['emptyStart'] = async ({ confirmed }) => {
  const url = await workerSetting('archive');
  return url === undefined ? null : await whyNotEmptyStart(url, confirmed, 'fleet up --from');
};

export const restore: Questions['restore'] = async ({ url, home }) => {
  const cluster = await readClusterFile('cluster.json');
  let shown = '';
  const progress = (step: string, share: number): void => {
    const line = `progress ${step}: ${10 * Math.floor(10 * share)} %\n`;
    if (line !== shown) process.stdout.write(line);
    shown = line;
  };
  const place = { url, clusterId: cluster.restored?.clusterId, keyFile: await workerSetting('archive-key') };
  return await withArchive(place, (archive) => restoreFromArchive(archive, cluster, [home], { progress }));
};
