/**
 * The two classes of the library `ws` that links use: `Receiver` reads frames, and `Sender.frame` makes them.
 *
 * The library's class `WebSocket` cannot be used, because it insists on making the opening handshake with `node:http`. Links
 * must choose between the library and the addon after that handshake, and Bun's `node:http` takes no socket from its caller.
 * The package exports both classes but has no types for them, so what we rely on is declared here.
 */
// biome-ignore-all assist/source/organizeImports: lent-require.ts must be evaluated just before `ws`
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import type { Writable } from 'node:stream';
import { takeRequireBack } from './lent-require.ts';
import * as imported from 'ws';

takeRequireBack();

interface ReceiverOptions {
  /** A server demands masked frames, and a client refuses them. */
  readonly isServer: boolean;
  readonly maxPayload: number;
  readonly maxFragments: number;
  readonly maxBufferedChunks: number;
  readonly skipUTF8Validation: boolean;
}

interface FrameOptions {
  readonly opcode: number;
  readonly fin: boolean;
  readonly mask: boolean;
  readonly generateMask: (mask: Buffer) => void;
  readonly readOnly: boolean;
}

interface WsLibrary {
  /** Emits `message`, `ping`, `pong` and `conclude` from within `write`, and `error` for a frame that breaks the protocol. */
  readonly Receiver: new (
    options: ReceiverOptions,
  ) => Writable;
  /** `frame` returns the pieces of one frame. With a mask of zeros, the payload is one of them, and is not copied. */
  readonly Sender: { frame(payload: Uint8Array, options: FrameOptions): Uint8Array[] };
}

function load(): WsLibrary {
  const library = imported as unknown as WsLibrary;
  if (typeof library.Sender.frame === 'function') return library;
  // Bun answers the name `ws` with a module of its own, in which both classes only throw. The package is found by its path.
  const require = createRequire(import.meta.url);
  return require(join(dirname(require.resolve('ws/package.json')), 'index.js'));
}

export const { Receiver, Sender } = load();
