/**
 * Binary format of the identity of a state machine's code: u16 length, name in UTF-8; 16 bytes hash; u8 number of
 * overridden codes, then the name and hash of each
 */
import type { MachineCode } from '../../core/types.ts';
import { type ByteReader, badFrame } from '../byte-reader.ts';
import type { ByteWriter } from '../byte-writer.ts';

/** A file name has at most 255 bytes on Linux. */
const MAX_FILE_BYTES = 255;
export const MAX_OVERRIDES = 8;
/** Maximum size of an encoded identity in bytes. */
export const MAX_CODE_BYTES = (2 + MAX_FILE_BYTES + 16) * (1 + MAX_OVERRIDES) + 1;

/** `try`: on a copy of the state, and only on the worker that is asked. `replay`: see `Swap.replays`. */
export const SWAP_STEPS = ['order', 'try', 'replay'] as const;
export type SwapStep = (typeof SWAP_STEPS)[number];

export function readSwapStep(reader: ByteReader): SwapStep {
  const step = SWAP_STEPS[reader.u8()];
  if (step === undefined) throw badFrame('an unknown step of a swap');
  return step;
}

export function writeCode(writer: ByteWriter, code: MachineCode): void {
  const { overrides = [] } = code;
  writeOne(writer, code);
  writer.u8(overrides.length);
  for (const one of overrides) writeOne(writer, one);
}

/** Throws BAD_FRAME if a name could lead out of the directory of the state machine that runs now. */
export function readCode(reader: ByteReader): MachineCode {
  const code = readOne(reader);
  const length = reader.u8();
  if (length > MAX_OVERRIDES) throw badFrame('code that overrides too many others');
  return length === 0 ? code : { ...code, overrides: Array.from({ length }, () => readOne(reader)) };
}

function writeOne(writer: ByteWriter, { file, hash }: MachineCode): void {
  writer.prose(file, MAX_FILE_BYTES);
  writer.hex128(hash);
}

function readOne(reader: ByteReader): MachineCode {
  const file = reader.prose(MAX_FILE_BYTES);
  if (file === '' || file === '.' || file === '..' || /[/\\\0]/.test(file))
    throw badFrame('a module without a plain file name');
  return { file, hash: reader.hex128() };
}
