/**
 * `npm run bench:certificates`: how long sixteen writers wait while their cluster gets certificates, the authority is replaced, and
 * the certificate of another client is withdrawn. Ends with 1 if a call fails or waits more than 50 ms, or if the other client is
 * served for more than a second.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { changeOver, connect, replaceAuthority, run, untilOut } from './certificate-steps.ts';
import { Writers } from './writers.ts';

const MAX_WAIT_MILLIS = 50;
const MAX_OUT_MILLIS = 1000;
/** Servers read changed files within a second, so what follows in this time still belongs to a step. */
const AFTERMATH_MILLIS = 2000;

await Cluster.with({ workers: 2 }, async (cluster) => {
  const writers = new Writers(await connect(cluster));
  const tell = async (step: string): Promise<number> => {
    await pause(AFTERMATH_MILLIS);
    await writers.more();
    const millis = writers.takeLongestMillis();
    console.log(`${millis.toFixed(1).padStart(7)} ms  ${step}`);
    return millis;
  };
  let longest = 0;
  const after = async (step: string): Promise<void> => {
    const millis = await tell(step);
    longest = Math.max(longest, millis);
  };
  console.log('the longest wait of a call');
  await tell('the start, which does not count');
  await run(cluster, 'status');
  await tell('`status`, for comparison');
  await changeOver(cluster, writers, after);
  await replaceAuthority(cluster, after);

  await using lost = await connect(cluster, await cluster.certify('client', 'lost'));
  await lost.status();
  const [answeredMillis] = await Promise.all([untilOut(lost), run(cluster, 'certificate', 'revoke', 'client/lost')]);
  const outMillis = answeredMillis - statSync(join(cluster.directory, 'ca', 'revoked')).mtimeMs;
  await after('certificate revoke');
  await writers.stop();

  console.log(`${writers.answers} calls, none failed, each took effect once`);
  console.log(`longest wait: ${longest.toFixed(1)} ms (target: ${MAX_WAIT_MILLIS} at most)`);
  console.log(`last answer after the withdrawal: ${outMillis.toFixed(0)} ms (target: ${MAX_OUT_MILLIS} at most)`);
  if (longest > MAX_WAIT_MILLIS || outMillis > MAX_OUT_MILLIS) process.exitCode = 1;
});
