/** Tests the S3 store against real S3 servers, through a proxy that injects faults, and against fake AWS endpoints. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { rotation } from '../../harness/rotation.ts';
import { S3Proxy } from '../../harness/s3-proxy.ts';
import { BUCKET, noS3Server, S3_KINDS, startS3Server, useEndpoint } from '../../harness/s3-server.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { ALL, checkContract, keysOf } from './store-contract.ts';

for (const kind of rotation.shareOf(S3_KINDS))
  test(`${kind} fulfils the store contract`, { skip: noS3Server(kind) }, async (context) => {
    await using server = await startS3Server(kind);
    useEndpoint(server.endpoint);
    await checkContract(context, `s3://${BUCKET}/some/prefix`, 1010);
    await context.test('a missing bucket or wrong credentials fail instead of appearing empty', checkRefusals);
    await checkFaults(context, server.endpoint);
  });

test("the S3 store selects its endpoint as AWS's tools do, and puts the bucket in the path", async (context) => {
  const paths: string[] = [];
  const server = createServer(({ url = '' }, answer) => {
    paths.push(url.split('?')[0]!);
    answer.writeHead(200, { etag: '"0"' }).end();
  }).listen(0, 'localhost');
  context.after(() => server.close());
  await once(server, 'listening');
  const at = `http://localhost:${(server.address() as AddressInfo).port}`;
  const file = join(temporaryDirectory(), 'config');
  const profiles = `[default]\nendpoint_url = ${at}/profile\n[profile other]\nservices = own\naws_access_key_id = a\naws_secret_access_key = b\n`;
  writeFileSync(file, `${profiles}[services own]\ns3 =\n  endpoint_url = ${at}/service\n`);
  useEndpoint('');
  const { env } = process;
  context.after(() => Object.assign(process, { env }));
  const variable = { AWS_ENDPOINT_URL: `${at}/variable` };
  for (const more of [{}, { AWS_PROFILE: 'other' }, variable, { ...variable, AWS_ENDPOINT_URL_S3: `${at}/s3` }]) {
    process.env = { ...env, AWS_CONFIG_FILE: file, ...more };
    const store = openStore('s3://bucket');
    await store.put('a', [Buffer.from('b')]).finally(() => store.close());
  }
  assert.deepEqual(
    paths,
    ['profile', 'service', 'variable', 's3'].map((name) => `/${name}/bucket/a`),
  );
});

test('requests are signed with the credentials of an instance, a container or a pod', async (context) => {
  const credentials = (AccessKeyId: string) => ({
    AccessKeyId,
    SecretAccessKey: 's',
    Token: 't',
    Expiration: '2100-01-01T00:00:00Z',
  });
  const xml = (tag: string, inner: string): string => `<${tag}>${inner}</${tag}>`;
  const ofPod = Object.entries({ ...credentials('pod'), SessionToken: 't' }).map(([tag, text]) => xml(tag, text));
  const answers: Record<string, string> = {
    '/latest/api/token': 'token',
    '/latest/meta-data/placement/region': 'eu-west-1',
    '/latest/meta-data/iam/security-credentials/': 'role',
    '/latest/meta-data/iam/security-credentials/role': JSON.stringify(credentials('instance')),
    '/container': JSON.stringify(credentials('container')),
    '/': xml(
      'AssumeRoleWithWebIdentityResponse',
      xml('AssumeRoleWithWebIdentityResult', xml('Credentials', ofPod.join(''))),
    ),
  };
  const signers: string[] = [];
  const server = createServer(({ url = '', headers }, answer) => {
    if (url.startsWith('/bucket/'))
      signers.push(`${/Credential=(\w+)/.exec(headers.authorization ?? '')?.[1]} ${headers['x-amz-security-token']}`);
    answer.writeHead(200, { etag: '"0"' }).end(answers[url]);
  }).listen(0, '127.0.0.1');
  context.after(() => server.close());
  await once(server, 'listening');
  const at = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const home = temporaryDirectory();
  writeFileSync(join(home, 'token'), 'token');
  const { env } = process;
  context.after(() => Object.assign(process, { env }));
  for (const more of [
    {},
    { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${at}/container` },
    { AWS_WEB_IDENTITY_TOKEN_FILE: join(home, 'token'), AWS_ROLE_ARN: 'arn:aws:iam::1:role/pod' },
  ]) {
    process.env = { HOME: home, AWS_ENDPOINT_URL: at, AWS_EC2_METADATA_SERVICE_ENDPOINT: at, ...more };
    const store = openStore('s3://bucket');
    await store.put('a', [Buffer.from('b')]).finally(() => store.close());
  }
  assert.deepEqual(signers, ['instance t', 'container t', 'pod t']);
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
  const store = openStore(`s3://${BUCKET}/faults`);
  const hasty = openStore(`s3://${BUCKET}/faults`, { timeoutMillis: 100 });
  const bytes = randomBytes(10_000);
  await store.put('a/b', [bytes]);
  const failed = { code: 'STORE_FAILED' };

  for (const fault of ['reset', 'silence', 'slowDown', 'notFound', 'emptyAnswer', 'cutBody', 'stalledBody'] as const)
    await context.test(`${fault}: every call fails instead of reporting a missing or short object`, async () => {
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

  await context.test('a retry overcomes a single fault', async () => {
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
