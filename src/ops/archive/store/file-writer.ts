/**
 * Writes and fsyncs new files for an archive that is kept in a folder. Large files bypass the page cache (O_DIRECT) if
 * the file system allows it. Caching would not help, because the files are not read again soon, and it would cost more
 * processor time than all the rest of archiving.
 */
import { constants } from 'node:fs';
import { open, rm, writeFile } from 'node:fs/promises';
import { isUnsupported } from '../../../storage/file-errors.ts';
import { syncFile } from '../../../storage/sync-file.ts';

const MIN_DIRECT_BYTES = 256 * 1024;
const ALIGNMENT = 4096;
const CHUNK_BYTES = 2 * 1024 * 1024;
const WASM_PAGE_BYTES = 65_536;
const DIRECT = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_DIRECT;

declare const WebAssembly: { Memory: new (pages: { initial: number }) => { readonly buffer: ArrayBuffer } };

export class FileWriter {
  /** Idle aligned buffers for direct writes. The pool grows to the number of concurrent writes. */
  readonly #idle: Uint8Array[] = [];
  #mayGoDirect = true;

  /** Creates the file, which must not exist, and resolves when its content is durable. */
  async write(path: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    const chunk = this.#mayGoDirect && bytes.length >= MIN_DIRECT_BYTES ? this.#takeChunk() : null;
    if (chunk !== null) {
      try {
        return await writeDirect(path, bytes, chunk, signal);
      } catch (error) {
        if (!isUnsupported(error)) throw error;
        this.#mayGoDirect = false;
        await rm(path, { force: true });
      } finally {
        this.#idle.push(chunk);
      }
    }
    await writeFile(path, bytes, { flag: 'wx', flush: true, signal });
  }

  /**
   * Returns a page-aligned buffer, which O_DIRECT requires, or null if none can be allocated. WebAssembly memory is the
   * only memory that Node.js aligns to a page.
   */
  #takeChunk(): Uint8Array | null {
    try {
      const pages = { initial: CHUNK_BYTES / WASM_PAGE_BYTES };
      return this.#idle.pop() ?? new Uint8Array(new WebAssembly.Memory(pages).buffer);
    } catch {
      this.#mayGoDirect = false;
      return null;
    }
  }
}

async function writeDirect(path: string, bytes: Uint8Array, chunk: Uint8Array, signal: AbortSignal): Promise<void> {
  await using file = await open(path, DIRECT);
  for (let offset = 0; offset < bytes.length; ) {
    signal.throwIfAborted();
    const part = bytes.subarray(offset, offset + chunk.length);
    const padded = Math.ceil(part.length / ALIGNMENT) * ALIGNMENT;
    chunk.fill(0, part.length, padded).set(part);
    offset += (await file.write(chunk, 0, padded, offset)).bytesWritten;
  }
  await file.truncate(bytes.length);
  await syncFile(file);
}
