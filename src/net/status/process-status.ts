/** Collects the part of a server's status that describes its process and the computer on which it runs. */
import { readdirSync } from 'node:fs';
import { availableParallelism, cpus, hostname, release, totalmem } from 'node:os';
import { systemClock } from '../../base/clock.ts';
import { VERSION } from '../../base/version.ts';
import { PROTOCOL_MAX } from '../../wire/handshake.ts';
import { descriptorLimit } from '../descriptor-budget.ts';
import type { Security } from '../security.ts';

/** A server's process, and the computer on which it runs. */
export interface HostStatus {
  /** The computer's host name. */
  readonly name: string;
  /** The processor's model. */
  readonly cpu: string;
  /** How many logical processors this process may use. */
  readonly cores: number;
  /** The computer's total memory. */
  readonly memoryBytes: number;
  /** The release of the operating system's kernel. */
  readonly kernel: string;
  /** The version of Scriptorium. */
  readonly version: string;
  /** The version of Node.js. */
  readonly node: string;
  /** The newest protocol that the server speaks. */
  readonly protocol: number;
  /** @internal A leader of release 0.3.0 stores a snapshot in chunks only if all servers report this. */
  readonly readsChunks: true;
  /** The computer's clock when the server answered, in milliseconds since 1970. */
  readonly wallMillis: number;
  /** How many file descriptors the process has open, and its limit (`ulimit -n`); null if the limit is unknown. */
  readonly descriptors: { readonly open: number; readonly limit: number } | null;
  /** The server's certificate; null without TLS. */
  readonly certificate: {
    /** The start of the validity period, in milliseconds since 1970. */
    readonly startsMillis: number;
    /** The end of the validity period, in milliseconds since 1970. */
    readonly endsMillis: number;
    /** Public fingerprints of the server's secret and of its previous secret, as far as it has them. */
    readonly secretIds?: readonly string[];
    /** Up to eight connected clients that have only the previous secret, or a certificate from that secret. */
    readonly previousSecretCallers?: readonly string[];
  } | null;
}

export function descriptors(): HostStatus['descriptors'] {
  const limit = descriptorLimit();
  if (limit === Number.POSITIVE_INFINITY) return null;
  try {
    return { open: readdirSync('/proc/self/fd').length, limit };
  } catch {
    // Reading the directory needs a file descriptor itself, so a failure suggests that all descriptors are in use.
    return { open: limit, limit };
  }
}

/** Cached, because `cpus()` reads files for every processor. */
let machine: Pick<HostStatus, 'name' | 'cpu' | 'cores' | 'memoryBytes' | 'kernel'> | undefined;

export function hostStatus(security: Security | undefined): HostStatus {
  machine ??= {
    name: hostname(),
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryBytes: totalmem(),
    kernel: release(),
  };
  const credentials = security?.credentials ?? null;
  return {
    ...machine,
    version: VERSION,
    protocol: PROTOCOL_MAX,
    readsChunks: true,
    node: process.versions.node,
    wallMillis: systemClock.wallMillis(),
    descriptors: descriptors(),
    certificate: credentials && {
      startsMillis: credentials.startsMillis,
      endsMillis: credentials.endsMillis,
      secretIds: credentials.secretIds,
      previousSecretCallers: credentials.previousSecretCallers(),
    },
  };
}
