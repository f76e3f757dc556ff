/** Identifies the module of a state machine, and finds another module that lies beside it. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ANY_HASH, type MachineCode, type Swap } from '../core/types.ts';
import { ScriptoriumError } from '../errors.ts';

const HEX_DIGITS = 32;

/** Throws if the file cannot be read. */
export function codeOf(module: URL): MachineCode {
  const path = fileURLToPath(module);
  const hash = createHash('sha256').update(readFileSync(path)).digest('hex');
  return { file: basename(path), hash: hash.slice(0, HEX_DIGITS) };
}

export const isSameCode = (one: MachineCode, other: MachineCode): boolean => one.hash === other.hash;

/**
 * An entry that only says which state machine the log is for, so that no worker with another one applies it. The first leader
 * writes it. The file behind the name may change, for example with another version of this package.
 */
export function namingCommand(name: string): Swap {
  // In the log, the name must be what it is here, and it must not look like a way through directories.
  const plain = [...name.replaceAll(/[\p{C}/\\]/gu, '-')].slice(0, 60).join('');
  const machine = { file: /^\.*$/.test(plain) ? `(${plain})` : plain, hash: ANY_HASH };
  return { from: machine, to: machine };
}

/** Returns the module `wanted` in the directory of the module `current`. Throws CODE_MISSING if it is not there. */
export function findCode(current: URL, wanted: MachineCode): URL {
  const directory = dirname(fileURLToPath(current));
  const module = new URL(encodeURIComponent(wanted.file), current);
  const described = `${wanted.file} with the SHA-256 ${wanted.hash}…`;
  let found: MachineCode;
  try {
    found = codeOf(module);
  } catch (cause) {
    throw new ScriptoriumError(
      'CODE_MISSING',
      `the state machine is ${described}; put it into ${directory} and start this worker again`,
      {
        cause,
      },
    );
  }
  if (isSameCode(found, wanted)) return module;
  throw new ScriptoriumError(
    'CODE_MISSING',
    `the state machine is ${described}; the file of that name in ${directory} is another one (${found.hash}…)`,
  );
}
