/** The server's end of a client's link: decodes and authorizes requests, and closes the link on a malformed request. */
import { isScriptoriumError } from '../../base/errors.ts';
import { type ClientRequest, decodeRequest, encodeReply } from '../../wire/client-protocol.ts';
import { livenessOf, PONG } from '../../wire/frame.ts';
import { whyForbidden } from '../links/permission.ts';
import { CLOSE_PROTOCOL_ERROR } from '../links/transport/close-codes.ts';
import type { Link, LinkHandlers } from '../links/transport/transport.ts';

/**
 * Returns the handlers for a client's link. The handlers themselves answer pings, forbidden requests, and `padding`
 * requests (filler that measures a link's speed).
 * @param handle Receives every other request. The request's bytes are valid only until `handle` returns.
 */
export const answerRequests = (
  link: Link,
  handle: (request: ClientRequest) => void,
  closed: () => void = () => {},
): LinkHandlers => ({
  message: (frame) => {
    if (livenessOf(frame) === 'ping') {
      link.send(PONG);
      return;
    }
    try {
      const request = decodeRequest(frame);
      const refusal = whyForbidden(link.certified, request, link.isOutsider?.());
      if (refusal !== null) link.send(encodeReply(refusal));
      else if (request.kind === 'padding') link.send(encodeReply({ kind: 'noted', request: request.request }));
      else handle(request);
    } catch (error) {
      link.close(CLOSE_PROTOCOL_ERROR, isScriptoriumError(error) ? error.message : 'malformed request');
    }
  },
  closed,
});
