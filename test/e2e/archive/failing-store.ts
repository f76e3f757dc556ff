/** A real store that can be made to fail. */
import { mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { S3_ERRORS, type S3Fault, S3Proxy } from '../../harness/s3-proxy.ts';
import { BUCKET, type S3Kind, startS3Server, useEndpoint } from '../../harness/s3-server.ts';

export type Condition = 'good' | 'away' | 'slow' | 'erring';

export interface FailingStore extends AsyncDisposable {
  readonly url: string;
  readonly conditions: readonly Condition[];
  set(condition: Condition): void;
}

const pick = <T>(among: readonly T[]): T => among[Math.floor(Math.random() * among.length)]!;

const FAULTS: Record<Condition, () => S3Fault> = {
  good: () => 'none',
  away: () => pick(['reset', 'reset', 'reset', 'silence']),
  slow: () => 'delay',
  erring: () => (Math.random() < 0.5 ? 'none' : pick(S3_ERRORS)),
};

export async function failingBucket(kind: S3Kind): Promise<FailingStore> {
  const server = await startS3Server(kind);
  const proxy = await S3Proxy.start(server.endpoint);
  useEndpoint(proxy.endpoint);
  return {
    url: `s3://${BUCKET}/site`,
    conditions: ['away', 'slow', 'erring'],
    set(condition) {
      proxy.fault = FAULTS[condition];
    },
    async [Symbol.asyncDispose]() {
      proxy[Symbol.dispose]();
      await server[Symbol.asyncDispose]();
    },
  };
}

/** The URL is a link. While it leads to no directory, every call fails, also one that is half done. It cannot be slow. */
export function failingFolder(directory: string): FailingStore {
  const [url, real] = [join(directory, 'archive'), join(directory, 'real')];
  const link = (isThere: boolean): void => {
    symlinkSync(isThere ? real : '/dev/null', `${url}.new`);
    renameSync(`${url}.new`, url);
  };
  mkdirSync(real);
  link(true);
  let flicker: NodeJS.Timeout | undefined;
  return {
    url,
    conditions: ['away', 'erring'],
    set(condition) {
      clearInterval(flicker);
      link(condition !== 'away');
      if (condition === 'erring') flicker = setInterval(() => link(Math.random() < 0.7), 2);
    },
    [Symbol.asyncDispose]: async () => clearInterval(flicker),
  };
}
