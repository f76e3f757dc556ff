/**
 * Implements an archive's `Store` on an S3 bucket. It uses only four requests that every S3 server supports: put, get
 * and delete of one object, and list.
 */
import type { Readable } from 'node:stream';
import { pause } from '../../../base/clock.ts';
import { random } from '../../../base/random.ts';
import { type Deadline, Requests, type Verb } from './requests.ts';
import { type GetObjectCommandOutput, loadSdk, type S3Client, type Sdk } from './s3-sdk.ts';
import type { ByteRange, Store, StoredObject, StoreOptions } from './store.ts';

const DEFAULT_REGION = 'us-east-1';
const DELETES_AT_ONCE = 16;
const MAX_RETRIES = 6;
const FIRST_PAUSE_MILLIS = 20;
const UNAUTHORIZED = 401;
const FORBIDDEN = 403;
const RANGE_NOT_SATISFIABLE = 416;

interface Connection {
  readonly sdk: Sdk;
  readonly client: S3Client;
}

type Attempt<T> = (connection: Connection, deadline: Deadline) => Promise<T>;

export class S3Store implements Store {
  readonly url: string;
  readonly #bucket: string;
  /** The path of the archive within the bucket. It is empty or ends with a slash. */
  readonly #prefix: string;
  readonly #requests: Requests;
  #connection: Promise<Connection> | undefined;

  /** `url` must have passed `checkStoreUrl`. */
  constructor(url: string, options: StoreOptions) {
    const [bucket = '', ...folders] = url.slice('s3://'.length).split('/');
    this.url = url;
    this.#bucket = bucket;
    this.#prefix = folders.map((folder) => `${folder}/`).join('');
    this.#requests = new Requests(url, options);
  }

  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    const body = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    return this.#request('write', key, signal, async ({ sdk, client }, deadline) => {
      deadline.allow(body.length);
      const command = new sdk.PutObjectCommand({ ...this.#address(key), Body: body });
      const { ETag } = await client.send(command, { abortSignal: deadline.signal });
      // The SDK 3.1194 treats any status 200 as success, even from a server that is not S3. S3 always sends an ETag.
      if (ETag === undefined) throw new Error('the response does not come from an S3 server');
    });
  }

  async get(key: string, range: ByteRange, signal?: AbortSignal): Promise<Uint8Array | null> {
    return (await this.#get(key, range, signal))?.bytes ?? null;
  }

  /**
   * Returns the size of an object. Uses GET, because the response to HEAD has no body, and only the body tells a
   * missing object from a missing bucket.
   */
  async size(key: string, signal?: AbortSignal): Promise<number | null> {
    return (await this.#get(key, { offset: 0, length: 1 }, signal))?.size ?? null;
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

  async delete(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    const remove = (key: string): Promise<unknown> =>
      this.#request('delete', key, signal, ({ sdk, client }, deadline) =>
        client.send(new sdk.DeleteObjectCommand(this.#address(key)), { abortSignal: deadline.signal }),
      );
    for (let start = 0; start < keys.length; start += DELETES_AT_ONCE)
      await Promise.all(keys.slice(start, start + DELETES_AT_ONCE).map(remove));
  }

  close(): void {
    this.#requests.close();
    this.#connection?.then(
      ({ client }) => client.destroy(),
      () => {},
    );
  }

  #get(key: string, range: ByteRange, signal?: AbortSignal): Promise<{ bytes: Uint8Array; size: number } | null> {
    return this.#request('read', key, signal, async ({ sdk, client }, deadline) => {
      const Range = `bytes=${range.offset}-${range.offset + range.length - 1}`;
      try {
        const command = new sdk.GetObjectCommand({ ...this.#address(key), Range });
        const answer = await client.send(command, { abortSignal: deadline.signal });
        const size = Number(/\/(\d+)$/.exec(answer.ContentRange ?? '')?.[1] ?? 0);
        return { bytes: await readBody(answer, range, deadline), size };
      } catch (error) {
        // Only NoSuchKey shows that the object is missing. Another 404 may come from a missing bucket or from a proxy.
        if (error instanceof sdk.NoSuchKey) return null;
        if (statusOf(error) === RANGE_NOT_SATISFIABLE) return { bytes: new Uint8Array(0), size: 0 };
        throw error;
      }
    });
  }

  async *#pages(folder: string, startAfter: string, signal?: AbortSignal) {
    const tokens = new Set(['']);
    let token: string | undefined;
    do {
      const page = await this.#request('list', folder, signal, async ({ sdk, client }, deadline) => {
        const command = new sdk.ListObjectsV2Command({
          Bucket: this.#bucket,
          Prefix: this.#prefix + folder,
          Delimiter: '/',
          ContinuationToken: token,
          StartAfter: token === undefined && startAfter !== '' ? this.#prefix + startAfter : undefined,
        });
        const answer = await client.send(command, { abortSignal: deadline.signal });
        // The SDK parses any response with status 200, even one without a body, as an empty listing. A real listing
        // always has the field IsTruncated.
        if (answer.IsTruncated === undefined) throw new Error('the response is not an S3 listing');
        if (answer.IsTruncated && tokens.has(answer.NextContinuationToken ?? ''))
          throw new Error('the listing is truncated, but has no new continuation token');
        return answer;
      });
      token = page.IsTruncated ? page.NextContinuationToken : undefined;
      if (token !== undefined) tokens.add(token);
      yield page;
    } while (token !== undefined);
  }

  #address(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + key };
  }

  #request<T>(verb: Verb, key: string, signal: AbortSignal | undefined, attempt: Attempt<T>): Promise<T> {
    return this.#requests.run(verb, key, signal, (deadline) => this.#withRetries(deadline, attempt));
  }

  /** Retries a whole request. The SDK's own retries are off, because they do not cover a truncated response body. */
  async #withRetries<T>(deadline: Deadline, attempt: Attempt<T>): Promise<T> {
    this.#connection ??= connect();
    const connection = await this.#connection;
    for (let retries = 0; ; retries++) {
      try {
        return await attempt(connection, deadline);
      } catch (error) {
        if (retries === MAX_RETRIES || isRefusal(error) || deadline.signal.aborted) throw withRemedy(error);
      }
      await pause(FIRST_PAUSE_MILLIS * 2 ** retries * (0.5 + random()));
    }
  }
}

const metadataOf = (error: unknown): { httpStatusCode?: number; clockSkewCorrected?: true } =>
  Object(error).$metadata ?? {};

const statusOf = (error: unknown): number => metadataOf(error).httpStatusCode ?? 0;

/** Returns whether an error is permanent, so that retrying is pointless. */
const isRefusal = (error: unknown): boolean =>
  ['NoSuchBucket', 'CredentialsProviderError'].includes(Object(error).name) ||
  ([UNAUTHORIZED, FORBIDDEN].includes(statusOf(error)) && metadataOf(error).clockSkewCorrected !== true);

/**
 * Rewords errors about credentials. A server's message says "check your key", which an operator could take to mean the
 * archive's encryption key.
 */
function withRemedy(error: unknown): unknown {
  const { name } = Object(error);
  if (!['CredentialsProviderError', 'InvalidAccessKeyId', 'SignatureDoesNotMatch'].includes(name)) return error;
  const variables = "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if the server is not Amazon's, AWS_ENDPOINT_URL";
  return new Error(`${name}: the credentials are missing or wrong; check ${variables}`, { cause: error });
}

async function connect(): Promise<Connection> {
  const sdk = await loadSdk('STORE_FAILED');
  const { config } = new sdk.S3Client();
  // Take the endpoint and the region from the environment or the profile, by the same rules as all AWS tools.
  const endpoint = await config.serviceConfiguredEndpoint?.();
  const region = await config.region().catch(() => process.env.AWS_DEFAULT_REGION || DEFAULT_REGION);
  const client = new sdk.S3Client({
    region,
    maxAttempts: 1,
    followRegionRedirects: true,
    // Put the bucket in the URL's path, because servers other than Amazon's seldom have a host name for each bucket.
    ...(endpoint !== undefined && { endpoint, forcePathStyle: true }),
    // Archive objects have their own checksums, and many servers do not support the SDK's newer checksum headers.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  });
  return { sdk, client };
}

async function readBody(answer: GetObjectCommandOutput, range: ByteRange, deadline: Deadline): Promise<Uint8Array> {
  const body = answer.Body as Readable;
  const destroy = (): void => void body.destroy();
  deadline.signal.addEventListener('abort', destroy);
  try {
    const offset = Number(/^bytes (\d+)-/.exec(answer.ContentRange ?? '')?.[1]);
    if (offset !== range.offset) throw new Error('the response does not have the requested range of bytes');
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
