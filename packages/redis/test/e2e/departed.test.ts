/** Tests that the engine drops a waiting request when its client disconnects. */
import { test } from 'node:test';
import { departedClients, FOR_DEPARTED } from '../../../../test/e2e/departed.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { NEEDS_REDIS, withEngine } from './servers.ts';

test('the Redis engine executes no request of a departed client', NEEDS_REDIS, (context) =>
  withCluster(withEngine(FOR_DEPARTED), (cluster) => departedClients(context, cluster)),
);
