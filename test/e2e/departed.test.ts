/** Tests that the key-value store drops a waiting request when its client disconnects. */
import { test } from 'node:test';
import { withCluster } from '../harness/cluster.ts';
import { departedClients, FOR_DEPARTED } from './departed.ts';

test('the key-value store executes no request of a departed client', (context) =>
  withCluster(FOR_DEPARTED, (cluster) => departedClients(context, cluster)));
