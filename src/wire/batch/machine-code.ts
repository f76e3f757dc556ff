/** Binary format of the identity of a state machine's module: u16 length, file name in UTF-8; 16 bytes hash */
import type { MachineCode } from '../../core/types.ts';
import { type ByteReader, badFrame } from '../byte-reader.ts';
import type { ByteWriter } from '../byte-writer.ts';

/** A file name has at most 255 bytes on Linux. */
const MAX_FILE_BYTES = 255;
/** Maximum size of an encoded identity in bytes. */
export const MAX_CODE_BYTES = 2 + MAX_FILE_BYTES + 16;

export function writeCode(writer: ByteWriter, { file, hash }: MachineCode): void {
  writer.prose(file, MAX_FILE_BYTES);
  writer.hex128(hash);
}

/** Throws BAD_FRAME if the name could lead out of the directory of the state machine that runs now. */
export function readCode(reader: ByteReader): MachineCode {
  const file = reader.prose(MAX_FILE_BYTES);
  if (file === '' || file === '.' || file === '..' || /[/\\\0]/.test(file))
    throw badFrame('a module without a plain file name');
  return { file, hash: reader.hex128() };
}
