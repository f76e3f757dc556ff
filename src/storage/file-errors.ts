/** Converts errors of the file system to a ScriptoriumError that tells the user what is wrong. */

import { dirname } from 'node:path';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { exhausted, isShortage } from '../base/shortage.ts';

const MEANINGS: Readonly<Record<string, readonly [ErrorCode, string]>> = {
  ENOTDIR: ['BAD_OPTION', 'a part of the path is not a directory'],
  EISDIR: ['BAD_OPTION', 'it is a directory'],
  EEXIST: ['NOT_EMPTY', 'it already exists, and will not be overwritten'],
  EACCES: ['READ_ONLY', 'permission denied'],
  EPERM: ['READ_ONLY', 'permission denied'],
  EROFS: ['READ_ONLY', 'the file system is read-only'],
  ENOSPC: ['NO_SPACE', 'no space left'],
  EMFILE: ['RESOURCE_EXHAUSTED', 'this process has too many files open'],
  ENFILE: ['RESOURCE_EXHAUSTED', 'the machine has too many files open'],
  ENOMEM: ['RESOURCE_EXHAUSTED', 'no memory left'],
};

/** Converts the system error `cause`, from an attempt to create `path`, to a ScriptoriumError. */
export function cannotMake(path: string, cause: unknown): ScriptoriumError {
  const { code = '', message } = cause as NodeJS.ErrnoException;
  const noParent = ['BAD_OPTION', `the directory ${dirname(path)} does not exist`] as const;
  const [meaning, reason] = code === 'ENOENT' ? noParent : (MEANINGS[code] ?? (['IO_ERROR', message] as const));
  return new ScriptoriumError(meaning, `cannot make ${path}: ${reason}`, { cause });
}

/** Awaits `work`, which creates `path`, and converts its error with `cannotMake`. */
export const making = <T>(path: string, work: Promise<T>): Promise<T> =>
  work.catch((cause: unknown) => Promise.reject(cannotMake(path, cause)));

export function cannotRead(what: string, cause: unknown): ScriptoriumError {
  if (isScriptoriumError(cause)) return cause;
  if (isShortage(cause)) return exhausted(`${what} cannot be read`, cause);
  return new ScriptoriumError('IO_ERROR', `cannot read ${what}: ${(cause as Error).message}`, { cause });
}

/** Returns the `code` of a system error or a ScriptoriumError, or an empty string if the error has none. */
export const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException | undefined)?.code ?? '';

/** Resolves with the result of `work`, or with null if it fails because a file does not exist. */
export const unlessAbsent = <T>(work: Promise<T>): Promise<T | null> =>
  work.catch((error: unknown) => (codeOf(error) === 'ENOENT' ? null : Promise.reject(error)));

/** Returns true if the file system does not support the failed operation, as happens on FAT, SMB shares and FUSE. */
export const isUnsupported = (error: unknown): boolean => ['EINVAL', 'ENOTSUP', 'ENOSYS'].includes(codeOf(error));
