/**
 * A disk that records every write and flush, implemented as a FUSE file system with two files:
 *
 * - `disk` is the backing file of a loop device, which passes on every write and flush.
 * - `marks` accepts notes from the program under test, and puts them into the same recording.
 *
 * One thread answers the requests in turn, so a mark follows every write and flush that had completed before it.
 * recorded-cuts.ts turns the recording into the disk images that a power cut could leave.
 *
 *   node recording-disk.js MOUNTPOINT BYTES RECORD
 *
 * Prints a line when it is ready, and exits when it is unmounted. The file RECORD is then complete.
 */
import { closeSync, openSync, writeSync } from 'node:fs';
import {
  answer,
  IN_HEADER_BYTES,
  MAX_TRANSFER_BYTES,
  NOT_IMPLEMENTED,
  OUT_HEADER_BYTES,
  PAGE_BYTES,
  REQUEST,
  request,
  serveMount,
  TRANSFER_HEADER_BYTES,
} from '../../src/tools/cluster/fuse.ts';
import { KIND, RECORD_HEADER_BYTES } from './recorded-cuts.ts';

const [mountPoint, size, recordPath] = process.argv.slice(2) as [string, string, string];
const DISK_BYTES = BigInt(size);

const NOT_FOUND = -2;
const ROOT = 1n;
const DISK = 2n;
const MARKS = 3n;
const NODES: Readonly<Record<string, bigint>> = { disk: DISK, marks: MARKS };
const ZEROS = Buffer.alloc(MAX_TRANSFER_BYTES);

const record = openSync(recordPath, 'w');
const pages = new Map<number, Buffer>();

function note(kind: number, offset: bigint, bytes: Buffer | null, length = bytes?.length ?? 0): void {
  const header = Buffer.alloc(RECORD_HEADER_BYTES);
  header.writeUInt32LE(kind, 0);
  header.writeUInt32LE(length, 4);
  header.writeBigUInt64LE(offset, 8);
  writeSync(record, bytes === null ? header : Buffer.concat([header, bytes]));
}

function putAttributes(node: bigint, at: number): void {
  answer.fill(0, at, at + 88);
  answer.writeBigUInt64LE(node, at);
  answer.writeBigUInt64LE(node === DISK ? DISK_BYTES : 0n, at + 8);
  answer.writeUInt32LE(node === ROOT ? 0o40755 : 0o100644, at + 60);
  answer.writeUInt32LE(1, at + 64);
  answer.writeUInt32LE(PAGE_BYTES, at + 80);
}

function write(offset: number, bytes: Buffer): void {
  const zeros = bytes.equals(ZEROS.subarray(0, bytes.length));
  note(zeros ? KIND.zeros : KIND.write, BigInt(offset), zeros ? null : bytes, bytes.length);
  for (let done = 0; done < bytes.length; ) {
    const number = Math.floor((offset + done) / PAGE_BYTES);
    const from = (offset + done) % PAGE_BYTES;
    const count = Math.min(PAGE_BYTES - from, bytes.length - done);
    let page = pages.get(number);
    if (page === undefined && !zeros) {
      page = Buffer.alloc(PAGE_BYTES);
      pages.set(number, page);
    }
    if (page !== undefined) bytes.copy(page, from, done, done + count);
    done += count;
  }
}

function read(offset: number, length: number): void {
  answer.fill(0, OUT_HEADER_BYTES, OUT_HEADER_BYTES + length);
  for (let done = 0; done < length; ) {
    const from = (offset + done) % PAGE_BYTES;
    const count = Math.min(PAGE_BYTES - from, length - done);
    const page = pages.get(Math.floor((offset + done) / PAGE_BYTES));
    page?.copy(answer, OUT_HEADER_BYTES + done, from, from + count);
    done += count;
  }
}

/** Handles a request of `bytes` bytes. Returns the length of the reply, a negative error, or null for no reply. */
function serve(kind: number, bytes: number): number | null {
  const node = request.readBigUInt64LE(16);
  const payloadAt = OUT_HEADER_BYTES;
  switch (kind) {
    case REQUEST.lookup: {
      const found = NODES[request.toString('utf8', IN_HEADER_BYTES, bytes - 1)];
      if (found === undefined) return NOT_FOUND;
      answer.fill(0, payloadAt, payloadAt + 40);
      answer.writeBigUInt64LE(found, payloadAt);
      answer.writeBigUInt64LE(3600n, payloadAt + 16);
      answer.writeBigUInt64LE(3600n, payloadAt + 24);
      putAttributes(found, payloadAt + 40);
      return 128;
    }
    case REQUEST.getAttributes:
    case REQUEST.setAttributes:
      answer.fill(0, payloadAt, payloadAt + 16);
      answer.writeBigUInt64LE(3600n, payloadAt);
      putAttributes(node, payloadAt + 16);
      return 104;
    case REQUEST.open:
      answer.fill(0, payloadAt, payloadAt + 16);
      // Marks use direct I/O (1), so that they arrive at once. The disk keeps its page cache (2).
      answer.writeUInt32LE(node === MARKS ? 1 : 2, payloadAt + 8);
      return 16;
    case REQUEST.read: {
      const length = request.readUInt32LE(IN_HEADER_BYTES + 16);
      read(Number(request.readBigUInt64LE(IN_HEADER_BYTES + 8)), length);
      return length;
    }
    case REQUEST.write: {
      const length = request.readUInt32LE(IN_HEADER_BYTES + 16);
      const start = IN_HEADER_BYTES + TRANSFER_HEADER_BYTES;
      const given = request.subarray(start, start + length);
      if (node === MARKS) note(KIND.mark, 0n, given);
      else write(Number(request.readBigUInt64LE(IN_HEADER_BYTES + 8)), given);
      answer.fill(0, payloadAt, payloadAt + 8);
      answer.writeUInt32LE(length, payloadAt);
      return 8;
    }
    case REQUEST.sync:
      if (node === DISK) note(KIND.flush, 0n, null);
      return 0;
    case REQUEST.flush:
    case REQUEST.release:
      return 0;
    case REQUEST.forget:
    case REQUEST.batchForget:
      return null; // not answered
    default:
      return NOT_IMPLEMENTED;
  }
}

serveMount('recording-disk', mountPoint, serve);
closeSync(record);
