/** Helpers that locate blocks in a scribe's directory with `scriptorium inspect`, and damage them. */
import assert from 'node:assert/strict';
import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { scriptorium } from '../../src/tools/cluster/command.ts';

interface Block {
  readonly segment: number;
  readonly offset: number;
  readonly contentBytes: number;
  readonly blockBytes: number;
}

export interface Inspection {
  readonly identity: { readonly clusterId: string };
  readonly segments: readonly { readonly name: string; readonly number: number }[];
  readonly blocks: readonly Block[];
  readonly report: { readonly tail: string; readonly tornBytes: number };
}

/** Inspects a directory. No scribe may have it open. */
export async function inspect(directory: string): Promise<Inspection> {
  const { stdout, stderr } = await scriptorium('inspect', '--json', '--blocks', '100000', '--dir', directory);
  assert.notEqual(stdout, '', stderr);
  return JSON.parse(stdout);
}

/** Changes `length` bytes at `offset` of a file with `change`. */
export function alter(path: string, offset: number, length: number, change: (bytes: Buffer) => void): void {
  const file = openSync(path, 'r+');
  const bytes = Buffer.alloc(length);
  readSync(file, bytes, 0, length, offset);
  change(bytes);
  writeSync(file, bytes, 0, length, offset);
  closeSync(file);
}
