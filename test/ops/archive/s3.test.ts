/** Real S3 servers as stores, and what becomes of a call when the way to them fails. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { S3Proxy } from '../../harness/s3-proxy.ts';
import { BUCKET, noS3Server, S3_KINDS, startS3Server, useEndpoint } from '../../harness/s3-server.ts';
import { ALL, checkContract, keysOf } from './store-contract.ts';

for (const kind of S3_KINDS)
  test(`${kind} keeps the contract`, { skip: noS3Server(kind) }, async (context) => {
    await using server = await startS3Server(kind);
    useEndpoint(server.endpoint);
    await checkContract(context, `s3://${BUCKET}/some/prefix`, 1010);
    await context.test('a missing bucket and wrong credentials are not taken for an empty archive', checkRefusals);
    await checkFaults(context, server.endpoint);
  });

async function checkRefusals(): Promise<void> {
  const missing = openStore('s3://no-such-bucket');
  await assert.rejects(missing.get('a/b', ALL), { code: 'STORE_FAILED', message: /NoSuchBucket/ });
  await assert.rejects(keysOf(missing, 'a/'), { code: 'STORE_FAILED', message: /NoSuchBucket/ });
  missing.close();
  process.env.AWS_SECRET_ACCESS_KEY = 'wrong';
  const forbidden = openStore(`s3://${BUCKET}`);
  await assert.rejects(forbidden.get('a/b', ALL), {
    code: 'STORE_FAILED',
    message: /SignatureDoesNotMatch.*AWS_SECRET_ACCESS_KEY/,
  });
  forbidden.close();
}

async function checkFaults(context: TestContext, endpoint: string): Promise<void> {
  using proxy = await S3Proxy.start(endpoint);
  useEndpoint(proxy.endpoint);
  const [store, hasty] = [
    openStore(`s3://${BUCKET}/faults`),
    openStore(`s3://${BUCKET}/faults`, { timeoutMillis: 100 }),
  ];
  const bytes = randomBytes(10_000);
  await store.put('a/b', [bytes]);
  const failed = { code: 'STORE_FAILED' };

  for (const fault of ['reset', 'silence', 'slowDown', 'notFound', 'emptyAnswer', 'cutBody', 'stalledBody'] as const)
    await context.test(`${fault}: every call fails, and none says that an object is missing or short`, async () => {
      proxy.fault = () => fault;
      const used = fault === 'silence' || fault === 'stalledBody' ? hasty : store;
      await Promise.all([
        assert.rejects(used.get('a/b', ALL), { ...failed, outcome: 'not-executed' }),
        assert.rejects(keysOf(used, 'a/'), failed),
        // The answer to a put has no body.
        fault.endsWith('Body') || assert.rejects(used.put('a/c', [bytes]), { ...failed, outcome: 'unknown' }),
      ]);
      proxy.fault = () => 'none';
      assert.deepEqual(await store.get('a/b', ALL), bytes);
    });

  await context.test('a single fault is mended by asking again', async () => {
    for (const fault of ['reset', 'slowDown', 'lostAnswer', 'cutBody'] as const) {
      const before = proxy.faults;
      proxy.fault = () => (proxy.faults === before ? fault : 'none');
      assert.deepEqual(await store.get('a/b', ALL), bytes, fault);
      assert.equal(proxy.faults, before + 1);
    }
  });
  store.close();
  hasty.close();
}
