/**
 * Makes servers and clients in this process look like those of the previous protocol, by what their links say in the handshake and
 * in a status. `npm run e2e -- upgrade` runs the real previous build.
 */
import type { TestContext } from 'node:test';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import type { Link, ListenOptions } from '../../../src/net/links/transport/transport.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { decodeReply, encodeReply } from '../../../src/wire/client-protocol.ts';
import { claimedType, FRAME_TYPES } from '../../../src/wire/frame.ts';
import { decodeHandshake, encodeHandshake, type LinkIdentity, refusal } from '../../../src/wire/handshake.ts';
import { PROTOCOL_MIN } from '../../../src/wire/protocols.ts';

function withOlderStatus(frame: Uint8Array): Uint8Array {
  const reply = claimedType(frame) === FRAME_TYPES.statusReply ? decodeReply(frame) : null;
  if (reply?.kind !== 'statusReply') return frame;
  const status = reply.status as ScribeStatus;
  return encodeReply({ ...reply, status: { ...status, host: { ...status.host, protocol: PROTOCOL_MIN } } });
}

/** Whoever listens at a port in `ports` or calls with an id in `ids` is older. It works on the transport `ws`. */
export async function olderBuilds(context: TestContext) {
  const older = { ports: new Set<number>(), ids: new Set<LinkIdentity['id']>() };
  const transport = await selectTransport('ws');
  const { listen } = transport;
  const accept = (options: ListenOptions, link: Link) => {
    const isOlder = older.ports.has(options.port);
    const send = link.send.bind(link);
    if (isOlder) link.send = (frame) => send(withOlderStatus(frame));
    const handlers = options.accept(link);
    return {
      closed: handlers.closed.bind(handlers),
      message(frame: Uint8Array): void {
        const hello = decodeHandshake(frame);
        if (hello.kind !== 'hello' || !(isOlder || older.ids.has(hello.identity.id))) handlers.message(frame);
        else if (hello.protocolMin > PROTOCOL_MIN)
          send(encodeHandshake(refusal('WRONG_PROTOCOL', 'this side is older')));
        else handlers.message(encodeHandshake({ ...hello, protocolMax: PROTOCOL_MIN }));
      },
    };
  };
  context.mock.method(transport, 'listen', (options: ListenOptions) =>
    listen({ ...options, accept: (link) => accept(options, link) }),
  );
  return older;
}
