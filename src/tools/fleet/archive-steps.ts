/**
 * The archive operations that `fleet up` runs on a host: checking that an empty cluster may use an archive, and
 * restoring a scribe from one. They run inside agent-main.ts, and agent.ts documents their arguments.
 */
import { whyNotEmptyStart } from '../../ops/bootstrap/earlier-clusters.ts';
import { withArchive } from '../../ops/operator/archive/open.ts';
import { restoreFromArchive } from '../../ops/operator/archive/restore.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import type { Questions } from './agent.ts';

export const emptyStart: Questions['emptyStart'] = ({ url, confirmed }) =>
  whyNotEmptyStart(url, confirmed, 'fleet up --from');

export const restore: Questions['restore'] = async ({ url, keyFile, home, hold }) => {
  const cluster = await readClusterFile('cluster.json');
  let shown = '';
  const progress = (step: string, share: number): void => {
    const line = `progress ${step}: ${10 * Math.floor(10 * share)} %\n`;
    if (line !== shown) process.stdout.write(line);
    shown = line;
  };
  const place = { url, clusterId: cluster.restored?.clusterId, keyFile };
  return await withArchive(place, (archive) => restoreFromArchive(archive, cluster, [home], { progress, hold }));
};
