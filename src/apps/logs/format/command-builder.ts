/** Joins encoded operations to commands, one command after the other. */
import { ByteWriter } from '../../../service.ts';

export class CommandBuilder {
  #writer: ByteWriter | null = null;
  /** The size of the last command is the guess for the next. */
  #lastBytes = 0;

  /** Bytes of the command so far. */
  get length(): number {
    return this.#writer?.length ?? 0;
  }

  /** Copies the operation. */
  add(operation: Uint8Array): void {
    this.#writer ??= new ByteWriter(Math.max(operation.length, this.#lastBytes));
    this.#writer.raw(operation);
  }

  /** Returns the command, and begins the next. */
  take(): Uint8Array {
    const command = this.#writer?.written() ?? new Uint8Array();
    this.#writer = null;
    this.#lastBytes = command.length;
    return command;
  }
}
