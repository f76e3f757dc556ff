/**
 * The "lazy disk": a FUSE file system that simulates power loss and other disk faults. Killing a process does not show
 * whether it syncs correctly, because the kernel still writes the process's unsynced data to disk. This file system
 * keeps written data in memory until an fsync, and can discard the unsynced data on command. Synced data goes to a
 * directory of the real disk. Only writes can be lost: creating, renaming or truncating a file is durable at once.
 *
 * lazy-disk.ts runs this program as a child process. The program serves one FUSE request at a time. It reads the
 * request from the buffer `request`, and builds the reply in the buffer `answer` (both from fuse.ts).
 *
 *   node lazy-disk-server.js MOUNTPOINT DIRECTORY
 *
 * The program prints a line when it is ready, and exits when it is unmounted. To inject a fault, write a command to the
 * file `.control` of the mount. In these examples, the command affects the files in the top-level directory `a`:
 *
 *   a off 0.5   cuts the power: half of the unsynced sectors survive, and nothing can be read or written
 *   a frozen    no fsync completes
 *   a full      every write fails with ENOSPC
 *   a lying     every fsync succeeds, and stores nothing
 *   a good      returns to normal
 *   * slow 5    every fsync in the whole mount takes 5 ms, during which nothing else is served
 */
import {
  closeSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmdirSync,
  type Stats,
  unlinkSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import {
  answer,
  IN_HEADER_BYTES,
  NOT_IMPLEMENTED,
  OUT_HEADER_BYTES,
  PAGE_BYTES,
  REQUEST,
  reply,
  request,
  serveMount,
  TRANSFER_HEADER_BYTES,
} from './fuse.ts';
import { NORMAL_SYNC_MILLIS } from './lazy-disk.ts';

const [mountPoint, directory] = process.argv.slice(2) as [string, string];

const ENTRY_BYTES = 128;
const OPEN_BYTES = 16;
/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512;
const ERRORS: Readonly<Record<string, number>> = { ENOENT: -2, EEXIST: -17, ENOTDIR: -20, EISDIR: -21, ENOTEMPTY: -39 };
const IO_ERROR = -5;
const NO_SPACE = -28;
const NOT_SUPPORTED = -95;
const SIZE_CHANGES = 1 << 3;
/** FOPEN_DIRECT_IO. The kernel must not cache the data, because its copy would survive a simulated power cut. */
const UNCACHED = 1;
/** How long a sync takes, for all files. */
let syncMillis = NORMAL_SYNC_MILLIS;
const ROOT = 1n;
const CONTROL = '.control';

interface File {
  path: string;
  /** Writes that no fsync has covered, oldest first. */
  unsynced: { readonly offset: number; readonly bytes: Buffer }[];
  /** The descriptor of the file on the real disk. Null for a directory, and before the first use. */
  descriptor: number | null;
}

/** The files by node number, which is how FUSE identifies a file. `numbers` maps each path to its node number. */
const files = new Map<bigint, File>([[ROOT, { path: '', unsynced: [], descriptor: null }]]);
const numbers = new Map<string, bigint>([['', ROOT]]);
let nextNumber = 2n;

/** The condition of each top-level directory (`off`, `frozen`, `full`, `lying` or `good`), by its name. */
const conditions = new Map<string, string>();
/** The fsyncs of frozen files that are not answered yet. `unique` is FUSE's id of the request. */
let waiting: { readonly unique: bigint; readonly file: File }[] = [];
const conditionOf = ({ path }: File): string => conditions.get(path.split('/')[0]!) ?? 'good';
const hasPower = (file: File): boolean => conditionOf(file) !== 'off';

const real = (path: string): string => join(directory, path);
const fileOf = (node: bigint): File => files.get(node)!;
const child = (node: bigint, name: string): string => join(fileOf(node).path, name);
const textAt = (offset: number): string => request.toString('utf8', offset, request.indexOf(0, offset));

function numberOf(path: string): bigint {
  const known = numbers.get(path);
  if (known !== undefined) return known;
  const number = nextNumber++;
  numbers.set(path, number);
  files.set(number, { path, unsynced: [], descriptor: null });
  return number;
}

function descriptorOf(file: File): number {
  file.descriptor ??= openSync(real(file.path), 'r+');
  return file.descriptor;
}

const sizeOf = (file: File, stored: number): number =>
  file.unsynced.reduce((size, { offset, bytes }) => Math.max(size, offset + bytes.length), stored);

function statusOf(file: File): Stats {
  return file.descriptor === null ? lstatSync(real(file.path)) : fstatSync(file.descriptor);
}

/** Writes the `fuse_attr` of a node into `answer`, at the offset `at`. */
function putAttributes(node: bigint, at: number): void {
  const file = fileOf(node);
  const isControl = file.path === CONTROL;
  const status = isControl ? null : statusOf(file);
  answer.fill(0, at, at + 88);
  answer.writeBigUInt64LE(node, at);
  answer.writeBigUInt64LE(BigInt(sizeOf(file, status?.size ?? 0)), at + 8);
  answer.writeBigUInt64LE(BigInt(status?.blocks ?? 0), at + 16);
  answer.writeBigUInt64LE(BigInt(Math.floor((status?.mtimeMs ?? 0) / 1000)), at + 32);
  answer.writeUInt32LE(status?.mode ?? 0o100644, at + 60);
  answer.writeUInt32LE(status?.nlink ?? 1, at + 64);
  answer.writeUInt32LE(PAGE_BYTES, at + 80);
}

/** Writes a `fuse_entry_out` into `answer`. Its cache timeouts are zero, because a power cut changes files. */
function putEntry(path: string, at: number): void {
  if (path !== CONTROL) lstatSync(real(path));
  const node = numberOf(path);
  answer.fill(0, at, at + 40);
  answer.writeBigUInt64LE(node, at);
  putAttributes(node, at + 40);
}

function putOpened(at: number): void {
  answer.fill(0, at, at + OPEN_BYTES);
  answer.writeUInt32LE(UNCACHED, at + 8);
}

/** Detaches a path from its node, before the path is removed or replaced. */
function forget(path: string): void {
  const node = numbers.get(path);
  if (node === undefined) return;
  // A process that has the file open may go on using it, so open the real file while it still has a name.
  if (fileOf(node).descriptor === null && !lstatSync(real(path)).isDirectory()) descriptorOf(fileOf(node));
  numbers.delete(path);
}

/** Frees a node that the kernel no longer refers to. A file that still has a name keeps its node. */
function release(node: bigint): void {
  const file = files.get(node);
  if (file === undefined || numbers.get(file.path) === node) return;
  if (file.descriptor !== null) closeSync(file.descriptor);
  files.delete(node);
}

function rename(from: string, to: string): void {
  forget(to);
  renameSync(real(from), real(to));
  for (const [path, node] of [...numbers])
    if (path === from || path.startsWith(`${from}/`)) {
      const moved = to + path.slice(from.length);
      numbers.delete(path);
      numbers.set(moved, node);
      fileOf(node).path = moved;
    }
}

/** Reads the synced data into `answer`, overlays the unsynced writes, and returns the number of bytes read. */
function read(file: File, offset: number, length: number, at: number): number {
  const stored = readSync(descriptorOf(file), answer, at, length, offset);
  const end = Math.min(length, Math.max(stored, sizeOf(file, 0) - offset));
  answer.fill(0, at + stored, at + Math.max(stored, end));
  for (const { offset: start, bytes } of file.unsynced) {
    const from = Math.max(start, offset);
    const to = Math.min(start + bytes.length, offset + length);
    if (from < to) bytes.copy(answer, at + from - offset, from - start, to - start);
  }
  return Math.max(stored, end);
}

function sync(file: File): void {
  for (const { offset, bytes } of file.unsynced) writeSync(descriptorOf(file), bytes, 0, bytes.length, offset);
  file.unsynced = [];
}

function truncate(file: File, size: number): void {
  if (file.path === CONTROL) return;
  file.unsynced = file.unsynced
    .filter(({ offset }) => offset < size)
    .map(({ offset, bytes }) => ({ offset, bytes: bytes.subarray(0, size - offset) }));
  ftruncateSync(descriptorOf(file), size);
}

/** Discards the unsynced writes of a file. Each of their sectors survives with the probability `share`. */
function lose(file: File, share: number): void {
  for (const { offset, bytes } of file.unsynced)
    for (let at = 0; at < bytes.length; at += SECTOR_BYTES)
      if (Math.random() < share)
        writeSync(descriptorOf(file), bytes, at, Math.min(SECTOR_BYTES, bytes.length - at), offset + at);
  file.unsynced = [];
}

/**
 * Handles an fsync, and returns 0 or a negated errno. Returns null if the file is frozen. The fsync is then answered
 * when a command from the control file ends the freeze (see `obey`).
 */
function trySync(file: File, unique: bigint): number | null {
  const condition = conditionOf(file);
  if (condition === 'off') return IO_ERROR;
  if (condition === 'frozen') {
    waiting.push({ unique, file });
    return null;
  }
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, syncMillis);
  if (condition !== 'lying') sync(file);
  return 0;
}

/** Executes a command from the control file, and then retries the fsyncs that were frozen. */
function obey(command: string): void {
  const [below = '', condition = '', amount = ''] = command.trim().split(' ');
  if (condition === 'slow') syncMillis = Number(amount);
  else conditions.set(below, condition);
  if (condition === 'off') for (const file of files.values()) if (!hasPower(file)) lose(file, Number(amount));
  const before = waiting;
  waiting = [];
  for (const { unique, file } of before) {
    const result = trySync(file, unique);
    if (result !== null) reply(unique, result);
  }
}

/** Lists a directory into `answer`, and skips the first `offset` entries. Returns the bytes written, at most `max`. */
function putNames(file: File, offset: number, max: number, at: number): number {
  let length = 0;
  const entries = readdirSync(real(file.path), { withFileTypes: true });
  for (const [place, entry] of entries.entries()) {
    const name = Buffer.from(entry.name);
    const padded = Math.ceil((24 + name.length) / 8) * 8;
    if (place < offset) continue;
    if (length + padded > max) break;
    answer.fill(0, at + length, at + length + padded);
    answer.writeBigUInt64LE(BigInt(place + 2), at + length);
    answer.writeBigUInt64LE(BigInt(place + 1), at + length + 8);
    answer.writeUInt32LE(name.length, at + length + 16);
    answer.writeUInt32LE(entry.isDirectory() ? 4 : 8, at + length + 20);
    name.copy(answer, at + length + 24);
    length += padded;
  }
  return length;
}

/** Handles one request. Returns the length of the answer's payload, a negated errno, or null to send no answer. */
function serve(kind: number): number | null {
  const node = request.readBigUInt64LE(16);
  const given = IN_HEADER_BYTES;
  const payloadAt = OUT_HEADER_BYTES;
  const offset = (): number => Number(request.readBigUInt64LE(given + 8));
  switch (kind) {
    case REQUEST.lookup:
      putEntry(child(node, textAt(given)), payloadAt);
      return ENTRY_BYTES;
    case REQUEST.setAttributes:
    case REQUEST.getAttributes:
      if (kind === REQUEST.setAttributes && (request.readUInt32LE(given) & SIZE_CHANGES) !== 0)
        truncate(fileOf(node), Number(request.readBigUInt64LE(given + 16)));
      answer.fill(0, payloadAt, payloadAt + 16);
      putAttributes(node, payloadAt + 16);
      return 104;
    case REQUEST.makeDirectory: {
      const path = child(node, textAt(given + 8));
      mkdirSync(real(path), request.readUInt32LE(given));
      putEntry(path, payloadAt);
      return ENTRY_BYTES;
    }
    case REQUEST.unlink:
    case REQUEST.removeDirectory: {
      const path = child(node, textAt(given));
      forget(path);
      if (kind === REQUEST.unlink) unlinkSync(real(path));
      else rmdirSync(real(path));
      return 0;
    }
    case REQUEST.rename:
    case REQUEST.rename2: {
      const names = given + (kind === REQUEST.rename ? 8 : 16);
      const old = textAt(names);
      const target = child(request.readBigUInt64LE(given), textAt(names + Buffer.byteLength(old) + 1));
      rename(child(node, old), target);
      return 0;
    }
    case REQUEST.link: {
      const file = fileOf(request.readBigUInt64LE(given));
      const path = child(node, textAt(given + 8));
      linkSync(real(file.path), real(path));
      numbers.set(path, numberOf(file.path));
      file.path = path;
      putEntry(path, payloadAt);
      return ENTRY_BYTES;
    }
    case REQUEST.create: {
      const path = child(node, textAt(given + 16));
      closeSync(openSync(real(path), 'a', request.readUInt32LE(given + 4) & 0o777));
      putEntry(path, payloadAt);
      putOpened(payloadAt + ENTRY_BYTES);
      return ENTRY_BYTES + OPEN_BYTES;
    }
    case REQUEST.open:
    case REQUEST.openDirectory:
      putOpened(payloadAt);
      return OPEN_BYTES;
    case REQUEST.read:
      if (!hasPower(fileOf(node))) return IO_ERROR;
      return read(fileOf(node), offset(), request.readUInt32LE(given + 16), payloadAt);
    case REQUEST.readDirectory:
      return putNames(fileOf(node), offset(), request.readUInt32LE(given + 16), payloadAt);
    case REQUEST.write: {
      if (!hasPower(fileOf(node))) return IO_ERROR;
      if (conditionOf(fileOf(node)) === 'full') return NO_SPACE;
      const length = request.readUInt32LE(given + 16);
      const start = given + TRANSFER_HEADER_BYTES;
      const bytes = Buffer.from(request.subarray(start, start + length));
      if (fileOf(node).path === CONTROL) obey(bytes.toString());
      else fileOf(node).unsynced.push({ offset: offset(), bytes });
      answer.fill(0, payloadAt, payloadAt + 8);
      answer.writeUInt32LE(length, payloadAt);
      return 8;
    }
    case REQUEST.allocate: {
      if (request.readUInt32LE(given + 24) !== 0) return NOT_SUPPORTED;
      if (conditionOf(fileOf(node)) === 'full') return NO_SPACE;
      const end = offset() + Number(request.readBigUInt64LE(given + 16));
      const descriptor = descriptorOf(fileOf(node));
      if (fstatSync(descriptor).size < end) ftruncateSync(descriptor, end);
      return 0;
    }
    case REQUEST.statistics:
      answer.fill(0, payloadAt, payloadAt + 80);
      for (let at = 0; at < 40; at += 8) answer.writeBigUInt64LE(2n ** 24n, payloadAt + at);
      for (const at of [40, 48]) answer.writeUInt32LE(PAGE_BYTES, payloadAt + at);
      answer.writeUInt32LE(255, payloadAt + 44);
      return 80;
    case REQUEST.sync:
      return trySync(fileOf(node), request.readBigUInt64LE(8));
    case REQUEST.syncDirectory:
    case REQUEST.flush:
    case REQUEST.release:
    case REQUEST.releaseDirectory:
      return 0;
    case REQUEST.forget:
      release(node);
      return null; // the kernel expects no answer
    case REQUEST.batchForget:
      for (let left = request.readUInt32LE(given); left > 0; left -= 1)
        release(request.readBigUInt64LE(given + 16 * left - 8));
      return null;
    default:
      return NOT_IMPLEMENTED;
  }
}

serveMount('lazy-disk', mountPoint, (kind) => {
  try {
    return serve(kind);
  } catch (error) {
    return ERRORS[(error as NodeJS.ErrnoException).code ?? ''] ?? IO_ERROR;
  }
});
