/** Writes archives in the ustar format of POSIX. The same files always give the same bytes. */

export interface ArchivedFile {
  readonly path: string;
  readonly content: Uint8Array;
  readonly isExecutable?: boolean;
}

const BLOCK_BYTES = 512;
const NAME_BYTES = 100;
const PREFIX_BYTES = 155;
/** `tar` warns of a time near zero. */
const MODIFIED_SECONDS = 1_000_000_000;

function headerOf({ path, content, isExecutable }: ArchivedFile): Buffer {
  const whole = Buffer.from(path);
  const split = whole.length <= NAME_BYTES ? -1 : whole.indexOf('/', whole.length - NAME_BYTES - 1);
  if (whole.length - split - 1 > NAME_BYTES || split > PREFIX_BYTES) throw new Error(`too long for tar: ${path}`);
  const header = Buffer.alloc(BLOCK_BYTES);
  const octal = (value: number, offset: number, digits: number): number =>
    header.write(`${value.toString(8).padStart(digits, '0')}\0`, offset);
  whole.copy(header, 0, split + 1);
  whole.copy(header, 345, 0, Math.max(split, 0));
  octal(isExecutable === true ? 0o755 : 0o644, 100, 7);
  octal(0, 108, 7); // user
  octal(0, 116, 7); // group
  octal(content.length, 124, 11);
  octal(MODIFIED_SECONDS, 136, 11);
  header.write('        0', 148); // blanks in place of the checksum, and the type of a plain file
  header.write('ustar\u000000', 257);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  octal(checksum, 148, 6);
  return header;
}

export const tarOf = (files: readonly ArchivedFile[]): Buffer =>
  Buffer.concat([
    ...files.flatMap((file) => [headerOf(file), file.content, Buffer.alloc(-file.content.length & (BLOCK_BYTES - 1))]),
    Buffer.alloc(2 * BLOCK_BYTES),
  ]);
