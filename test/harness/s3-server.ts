/** Starts real S3 servers from the PATH: `minio` and `weed` (conda-forge has them as minio-server and seaweedfs). */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { freePorts } from '../../src/net/free-ports.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { missing } from './missing.ts';

export const S3_KINDS = ['minio', 'seaweedfs'] as const;
export type S3Kind = (typeof S3_KINDS)[number];

process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true';

export const BUCKET = 'archives';
const PROGRAMS = { minio: 'minio', seaweedfs: 'weed' };
const credentials = { accessKeyId: 'scriptorium', secretAccessKey: 'only-for-tests' };

/** The `skip` option of a test that needs this server. */
export const noS3Server = (kind: S3Kind): string | false => missing(PROGRAMS[kind]);

/** Stores that are opened from now on, here and in child processes, use this endpoint. */
export function useEndpoint(endpoint: string): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  Object.assign(process.env, {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  });
}

export interface S3Server extends AsyncDisposable {
  /** `http://host:port`. */
  readonly endpoint: string;
}

/** Starts a server in a temporary directory. Resolves when BUCKET can be written to. */
export async function startS3Server(kind: S3Kind): Promise<S3Server> {
  const scratch = scratchDirectory();
  const [port = 0, ...ports] = await freePorts(8);
  const endpoint = `http://127.0.0.1:${port}`;
  const flags = kind === 'minio' ? minioFlags(scratch.path, port, ports) : weedFlags(scratch.path, port, ports);
  const user = { MINIO_ROOT_USER: credentials.accessKeyId, MINIO_ROOT_PASSWORD: credentials.secretAccessKey };
  const env = { ...process.env, ...user, HOME: scratch.path, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off' };
  const child = spawn(PROGRAMS[kind], flags, { env, cwd: scratch.path, stdio: 'ignore' });
  await once(child, 'spawn');
  const ended = once(child, 'exit');
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const end = async (): Promise<void> => {
    process.off('exit', kill);
    kill();
    await ended;
    scratch.remove();
    // SeaweedFS creates these sockets in /tmp, whatever its flags say.
    for (const name of readdirSync('/tmp'))
      if (ports.includes(Number(/^seaweedfs-.*-(\d+)\.sock$/.exec(name)?.[1]))) rmSync(join('/tmp', name));
  };
  const client = new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true });
  try {
    // A new SeaweedFS 4.18 accepts one write, and then delays one of the next until 15 s after its start. These writes
    // absorb that delay.
    for (let write = 0; write < 3; write++)
      await until(`${kind} to take a write`, async () => {
        await client.send(new CreateBucketCommand({ Bucket: BUCKET })).catch(() => {});
        return await client
          .send(new PutObjectCommand({ Bucket: BUCKET, Key: 'ready', Body: 'yes' }))
          .catch(() => undefined);
      });
  } catch (error) {
    await end();
    throw error;
  } finally {
    client.destroy();
  }
  return { endpoint, [Symbol.asyncDispose]: end };
}

const minioFlags = (directory: string, port: number, [consolePort]: readonly number[]): string[] => [
  ...['server', join(directory, 'data'), '--quiet'],
  ...['--address', `127.0.0.1:${port}`, '--console-address', `127.0.0.1:${consolePort}`],
];

function weedFlags(directory: string, port: number, ports: readonly number[]): string[] {
  const { accessKeyId: accessKey, secretAccessKey: secretKey } = credentials;
  const identity = {
    name: 'tests',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }));
  const others = [
    's3.port.grpc',
    ...['master', 'volume', 'filer'].flatMap((one) => [`${one}.port`, `${one}.port.grpc`]),
  ];
  return [
    ...['server', '-s3', `-dir=${directory}`, '-ip=127.0.0.1', '-s3.config=s3.json', `-s3.port=${port}`],
    ...['-s3.port.iceberg=0', '-s3.localSocket=s3.sock', '-filer.localSocket=filer.sock', '-master.peers=none'],
    ...['-master.volumeSizeLimitMB=256', '-volume.max=64'],
    ...others.map((name, position) => `-${name}=${ports[position]}`),
  ];
}
