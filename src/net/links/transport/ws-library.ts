/**
 * The two classes of the library `ws` that links use: `Receiver` reads frames, and `Sender.frame` makes them.
 *
 * Links avoid the library's class `WebSocket`, because that class always performs the opening handshake itself, using
 * `node:http`. We need our own handshake for two reasons:
 * - The handshake must be over before we choose between `ws` and the C++ addon.
 * - Bun's `node:http` cannot use a socket that we supply.
 *
 * `ws` exports `Receiver` and `Sender` without types, so this file declares the parts that we rely on.
 */
// biome-ignore-all assist/source/organizeImports: lent-require.ts must be evaluated just before `ws`
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import type { Writable } from 'node:stream';
import { takeRequireBack } from './lent-require.ts';
import * as imported from 'ws';

// Importing lent-require.ts has defined a global `require`, which `ws` needs while it loads. Remove that global again.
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
  /** Emits `message`, `ping`, `pong` and `conclude` (a close frame) during `write`, and `error` for a bad frame. */
  readonly Receiver: new (
    options: ReceiverOptions,
  ) => Writable;
  /** `frame` returns the buffers that make up one frame. With a mask of zeros, the payload is not copied. */
  readonly Sender: { frame(payload: Uint8Array, options: FrameOptions): Uint8Array[] };
}

function load(): WsLibrary {
  const library = imported as unknown as WsLibrary;
  if (typeof library.Sender.frame === 'function') return library;
  // Bun replaces `ws` with its own module, in which both classes are stubs that throw. Load the real `ws` by its path.
  const require = createRequire(import.meta.url);
  return require(join(dirname(require.resolve('ws/package.json')), 'index.js'));
}

export const { Receiver, Sender } = load();
