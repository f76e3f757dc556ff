/**
 * Runs the handshake that opens every link: the dialler sends Hello, and the acceptor answers with Welcome or with a
 * Refusal that gives the reason. A handshake that takes more than 5 seconds fails (N11). wire/handshake.ts has the
 * messages and their checks.
 */

import { type Clock, setStallAwareTimeout } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import {
  acceptAnswer,
  answerHello,
  decodeHandshake,
  encodeHandshake,
  hello,
  type LinkIdentity,
  refusal,
  type Welcome,
} from '../../wire/handshake.ts';
import { CLOSE_GOING_AWAY, CLOSE_POLICY, CLOSE_PROTOCOL_ERROR } from './transport/close-codes.ts';
import type { Link, LinkHandlers } from './transport/transport.ts';

const HANDSHAKE_MILLIS = 5000;
const CLOSED = 'closed before the handshake:';
/** The beginning of the error's message if the other side has closed its port in the middle of the handshake. */
export const CLOSED_BY_STOP = `${CLOSED} ${CLOSE_GOING_AWAY}`;

/** What to do with a link after its handshake has succeeded. */
export interface Admission {
  /** Receives all further events of the link. */
  readonly handlers: LinkHandlers;
  /** Called when both sides have accepted each other. Frames may be sent from now on. */
  begin(): void;
}

/** This server's identity and callbacks for one handshake. */
export interface HandshakeSide {
  readonly clock: Clock;
  readonly clusterId: string;
  readonly shard?: number | undefined;
  readonly identity: LinkIdentity;
  /** Called when the other side has passed all handshake checks. Throw a ScriptoriumError to refuse the link anyway. */
  admit(link: Link, other: Greeted): Admission;
  /** Called at most once, when the handshake has failed: refused, malformed, too slow or disconnected. */
  refused(error: ScriptoriumError): void;
}

export type Greeted = Pick<Welcome, 'clusterId' | 'identity' | 'protocol'>;

/** Starts the handshake on an accepted link. Returns the handlers that serve the link until the handshake ends. */
export function acceptHandshake(link: Link, side: HandshakeSide): LinkHandlers {
  return new Handshake(link, side, (frame) => {
    const greeting = decodeHandshake(frame);
    if (greeting.kind !== 'hello') throw new ScriptoriumError('BAD_FRAME', 'the first frame is not a Hello');
    const answer = answerHello(greeting, side.clusterId, side.identity, side.shard);
    try {
      if (answer.kind === 'refusal') throw new ScriptoriumError(answer.code, answer.message);
      const admission = side.admit(link, { ...greeting, protocol: answer.protocol });
      link.send(encodeHandshake(answer));
      return admission;
    } catch (error) {
      if (isScriptoriumError(error)) link.send(encodeHandshake(refusal(error.code, error.message)));
      throw error;
    }
  });
}

/** Sends Hello on a dialled link. Returns the handlers that serve the link until the handshake ends. */
export function dialHandshake(link: Link, side: HandshakeSide): LinkHandlers {
  const greeting = hello(side.clusterId, side.identity, side.shard);
  link.send(encodeHandshake(greeting));
  return new Handshake(link, side, (frame) => side.admit(link, acceptAnswer(greeting, decodeHandshake(frame))));
}

class Handshake implements LinkHandlers {
  readonly #link: Link;
  readonly #side: HandshakeSide;
  /** Checks the other side's first frame. Throws a ScriptoriumError to refuse the link. */
  readonly #first: (frame: Uint8Array) => Admission;
  readonly #cancelDeadline: () => void;
  #refused = false;

  constructor(link: Link, side: HandshakeSide, first: (frame: Uint8Array) => Admission) {
    this.#link = link;
    this.#side = side;
    this.#first = first;
    this.#cancelDeadline = setStallAwareTimeout(side.clock, HANDSHAKE_MILLIS, () => {
      this.#refuse(new ScriptoriumError('HANDSHAKE_FAILED', `no handshake within ${HANDSHAKE_MILLIS} ms`));
    });
  }

  message(frame: Uint8Array): void {
    if (this.#refused) return;
    let admission: Admission;
    try {
      admission = this.#first(frame);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#refuse(error);
      return;
    }
    this.#cancelDeadline();
    this.#link.setHandlers(admission.handlers);
    admission.begin();
  }

  closed(code: number, reason: string): void {
    this.#cancelDeadline();
    this.#reportRefused(new ScriptoriumError('HANDSHAKE_FAILED', `${CLOSED} ${code} ${reason}`));
  }

  #refuse(error: ScriptoriumError): void {
    this.#cancelDeadline();
    const code = error.code === 'BAD_FRAME' ? CLOSE_PROTOCOL_ERROR : CLOSE_POLICY;
    this.#link.close(code, `${error.code}: ${error.message}`);
    this.#reportRefused(error);
  }

  #reportRefused(error: ScriptoriumError): void {
    if (this.#refused) return;
    this.#refused = true;
    this.#side.refused(error);
  }
}
