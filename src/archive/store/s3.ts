/** A bucket as a store. It uses only the four requests that every S3 server has: put, get, list and delete of one object. */
import type { Readable } from 'node:stream';
import type * as Sdk from '@aws-sdk/client-s3';
import { type Deadline, Requests } from './requests.ts';
import type { ByteRange, Store, StoredObject, StoreOptions } from './store.ts';

const DEFAULT_REGION = 'us-east-1';
const RANGE_NOT_SATISFIABLE = 416;

interface Connection {
  readonly sdk: typeof Sdk;
  readonly client: Sdk.S3Client;
}

export class S3Store implements Store {
  readonly url: string;
  readonly #bucket: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #requests: Requests;
  readonly #endpoint = process.env.AWS_ENDPOINT_URL_S3 || process.env.AWS_ENDPOINT_URL || undefined;
  #connection: Promise<Connection> | undefined;

  /** `url` as `checkStoreUrl` returns it. */
  constructor(url: string, options: StoreOptions) {
    const [bucket = '', ...folders] = url.slice('s3://'.length).split('/');
    this.url = url;
    this.#bucket = bucket;
    this.#prefix = folders.map((folder) => `${folder}/`).join('');
    this.#requests = new Requests(url, options);
  }

  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    return this.#requests.run('write', key, signal, async (deadline) => {
      const body = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
      deadline.allow(body.length);
      const { sdk, client } = await this.#connect();
      const command = new sdk.PutObjectCommand({ ...this.#address(key), Body: body });
      await client.send(command, { abortSignal: deadline.signal });
    });
  }

  get(key: string, range: ByteRange, signal?: AbortSignal): Promise<Uint8Array | null> {
    return this.#requests.run('read', key, signal, async (deadline) => {
      const { sdk, client } = await this.#connect();
      const Range = `bytes=${range.offset}-${range.offset + range.length - 1}`;
      try {
        const command = new sdk.GetObjectCommand({ ...this.#address(key), Range });
        return await readBody(await client.send(command, { abortSignal: deadline.signal }), range, deadline);
      } catch (error) {
        // Not every 404: that of a missing bucket, or of a proxy, says nothing about the object.
        if (error instanceof sdk.NoSuchKey) return null;
        if ((error as Partial<Sdk.S3ServiceException>).$metadata?.httpStatusCode === RANGE_NOT_SATISFIABLE)
          return new Uint8Array(0);
        throw error;
      }
    });
  }

  async *list(folder: string, startAfter = '', signal?: AbortSignal): AsyncGenerator<StoredObject, void> {
    for await (const { Contents = [] } of this.#pages(folder, startAfter, signal))
      for (const { Key = '', Size = 0, LastModified } of Contents) {
        const key = Key.slice(this.#prefix.length);
        if (key.startsWith(folder) && key > startAfter && key !== folder)
          yield { key, bytes: Size, writtenMillis: LastModified?.getTime() ?? Number.POSITIVE_INFINITY };
      }
  }

  async folders(signal?: AbortSignal): Promise<string[]> {
    const names: string[] = [];
    for await (const { CommonPrefixes = [] } of this.#pages('', '', signal))
      for (const { Prefix = '' } of CommonPrefixes) names.push(Prefix.slice(this.#prefix.length, -1));
    return names.sort();
  }

  delete(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    return this.#requests.deleteEach(keys, signal, async (key, deadline) => {
      const { sdk, client } = await this.#connect();
      await client.send(new sdk.DeleteObjectCommand(this.#address(key)), { abortSignal: deadline.signal });
    });
  }

  close(): void {
    this.#requests.close();
    this.#connection?.then(
      ({ client }) => client.destroy(),
      () => {},
    );
  }

  async *#pages(folder: string, startAfter: string, signal?: AbortSignal) {
    const tokens = new Set<string>();
    let token: string | undefined;
    do {
      const page = await this.#requests.run('list', folder, signal, async (deadline) => {
        const { sdk, client } = await this.#connect();
        const command = new sdk.ListObjectsV2Command({
          Bucket: this.#bucket,
          Prefix: this.#prefix + folder,
          Delimiter: '/',
          ContinuationToken: token,
          StartAfter: token === undefined && startAfter !== '' ? this.#prefix + startAfter : undefined,
        });
        const answer = await client.send(command, { abortSignal: deadline.signal });
        // The client takes any answer with status 200, also an empty one, for a listing without objects.
        if (answer.IsTruncated === undefined) throw new Error('the answer is no listing');
        token = answer.IsTruncated ? (answer.NextContinuationToken ?? '') : undefined;
        if (token === '' || tokens.has(token ?? '')) throw new Error('the listing does not go on');
        return answer;
      });
      if (token !== undefined) tokens.add(token);
      yield page;
    } while (token !== undefined);
  }

  #address(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + key };
  }

  #connect(): Promise<Connection> {
    this.#connection ??= connect(this.#endpoint);
    return this.#connection;
  }
}

/** The client takes long to load and much memory, so only a process that uses a bucket loads it. */
async function connect(endpoint: string | undefined): Promise<Connection> {
  const sdk = await import('@aws-sdk/client-s3');
  const region = await new sdk.S3Client().config.region().catch(() => process.env.AWS_DEFAULT_REGION || DEFAULT_REGION);
  const client = new sdk.S3Client({
    region,
    followRegionRedirects: true,
    // Servers other than Amazon's seldom have a host name for each bucket.
    ...(endpoint !== undefined && { endpoint, forcePathStyle: true }),
    // Objects have checksums of their own, and many servers do not know the client's newer ones.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  });
  return { sdk, client };
}

async function readBody(answer: Sdk.GetObjectCommandOutput, range: ByteRange, deadline: Deadline): Promise<Uint8Array> {
  const body = answer.Body as Readable;
  const destroy = (): void => void body.destroy();
  deadline.signal.addEventListener('abort', destroy);
  try {
    const offset = Number(/^bytes (\d+)-/.exec(answer.ContentRange ?? '')?.[1] ?? 0);
    if (offset !== range.offset) throw new Error('the server has answered with another range of bytes');
    const chunks: Buffer[] = [];
    let length = 0;
    for await (const chunk of body as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      length += chunk.length;
      deadline.allow(chunk.length);
      if (length > range.length) break;
    }
    return Buffer.concat(chunks, Math.min(length, range.length));
  } finally {
    if (!body.readableEnded) destroy();
  }
}
