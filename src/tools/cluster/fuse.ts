/**
 * A minimal FUSE server. It mounts a file system, reads the kernel's requests from /dev/fuse one at a time, and sends
 * the answers. The caller, lazy-disk-server.ts, supplies the function that implements the file system.
 */
import { spawnSync } from 'node:child_process';
import { openSync, readSync, writeSync } from 'node:fs';

/** The opcodes of requests, from linux/fuse.h. */
export const REQUEST = {
  lookup: 1,
  forget: 2,
  getAttributes: 3,
  setAttributes: 4,
  makeDirectory: 9,
  unlink: 10,
  removeDirectory: 11,
  rename: 12,
  link: 13,
  open: 14,
  read: 15,
  write: 16,
  statistics: 17,
  release: 18,
  sync: 20,
  flush: 25,
  init: 26,
  openDirectory: 27,
  readDirectory: 28,
  releaseDirectory: 29,
  syncDirectory: 30,
  create: 35,
  batchForget: 42,
  allocate: 43,
  rename2: 45,
} as const;

export const IN_HEADER_BYTES = 40;
export const OUT_HEADER_BYTES = 16;
/** The size of `fuse_write_in`, which precedes the data of a write. */
export const TRANSFER_HEADER_BYTES = 40;
export const PAGE_BYTES = 4096;
export const MAX_TRANSFER_BYTES = 1 << 20;
export const NOT_IMPLEMENTED = -38;

const device = openSync('/dev/fuse', 'r+');
/** The request that is being served. */
export const request = Buffer.alloc(MAX_TRANSFER_BYTES + PAGE_BYTES);
/** The answer that is being built. Its payload begins at OUT_HEADER_BYTES. */
export const answer = Buffer.alloc(MAX_TRANSFER_BYTES + PAGE_BYTES);

/**
 * Answers the request whose id is `unique`. `bytes` is the length of the payload in `answer`, or a negated errno to
 * answer with an error.
 */
export function reply(unique: bigint, bytes: number): void {
  const length = OUT_HEADER_BYTES + Math.max(bytes, 0);
  answer.writeUInt32LE(length, 0);
  answer.writeInt32LE(Math.min(bytes, 0), 4);
  answer.writeBigUInt64LE(unique, 8);
  writeSync(device, answer, 0, length);
}

/** Builds `fuse_init_out`, the answer to the kernel's first request, and returns its length. */
function begin(): number {
  const payloadAt = OUT_HEADER_BYTES;
  answer.fill(0, payloadAt, payloadAt + 64);
  answer.writeUInt32LE(7, payloadAt);
  answer.writeUInt32LE(31, payloadAt + 4);
  answer.writeUInt32LE(request.readUInt32LE(IN_HEADER_BYTES + 8), payloadAt + 8);
  answer.writeUInt32LE((1 << 5) | (1 << 22), payloadAt + 12); // FUSE_BIG_WRITES | FUSE_MAX_PAGES
  answer.writeUInt16LE(16, payloadAt + 16);
  answer.writeUInt16LE(12, payloadAt + 18);
  answer.writeUInt32LE(MAX_TRANSFER_BYTES, payloadAt + 20);
  answer.writeUInt32LE(1, payloadAt + 24);
  answer.writeUInt16LE(MAX_TRANSFER_BYTES / PAGE_BYTES, payloadAt + 28);
  return 64;
}

/**
 * Mounts the file system, prints a line when it is ready, and serves requests until it is unmounted.
 *
 * `serve` handles the request in `request`, given its opcode and its length. It returns the length of the payload that
 * it has put into `answer`, or a negated errno, or null if no answer is to be sent now.
 */
export function serveMount(
  name: string,
  mountPoint: string,
  serve: (kind: number, bytes: number) => number | null,
): void {
  const options = 'fd=3,rootmode=40000,user_id=0,group_id=0';
  const mounted = spawnSync('mount', ['-i', '-t', 'fuse', '-o', options, name, mountPoint], {
    stdio: ['ignore', 'inherit', 'inherit', device],
  });
  if (mounted.status !== 0) process.exit(1);
  process.stdout.write('serving\n');
  for (;;) {
    try {
      const length = readSync(device, request);
      const kind = request.readUInt32LE(4);
      const bytes = kind === REQUEST.init ? begin() : serve(kind, length);
      if (bytes !== null) reply(request.readBigUInt64LE(8), bytes);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENODEV') return; // unmounted
      if (code !== 'ENOENT' && code !== 'EINTR' && code !== 'EAGAIN') throw error;
    }
  }
}
