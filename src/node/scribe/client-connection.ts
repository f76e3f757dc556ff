/**
 * A scribe's side of the client protocol. `openClientConnection` is called for each link on which a client, a tool or
 * another server sends requests. The scribe reports its status, measures its disk, and stores and serves blobs.
 * Requests that need a state machine, such as commands and queries, are refused with NOT_LEADER.
 */

import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { isShortage } from '../../base/shortage.ts';
import type { Link, LinkHandlers } from '../../net/links/transport/transport.ts';
import type { Usage } from '../../net/rpc/probes.ts';
import { answerRequests } from '../../net/rpc/serve.ts';
import type { DiskTimes } from '../../net/status/status.ts';
import type { DiskProbe } from '../../storage/journal-tools.ts';
import { isAboutBlobs } from '../../wire/blob-protocol.ts';
import { type ClientReply, type ClientRequest, encodeReply, settingsAreFixed } from '../../wire/client-protocol.ts';
import { MAX_BLOCK_REQUESTS, SNAPSHOT_BLOCK_BYTES } from '../../wire/snapshot.ts';
import type { RangeReceiver } from './blobs/range-reads.ts';
import type { BlobService } from './blobs/service.ts';

/**
 * Requests that need the disk are refused while more than this many bytes wait to be sent on the link. Further answers
 * could overflow the send queue, which would close the link.
 */
const MAX_ANSWERS_BYTES = MAX_BLOCK_REQUESTS * SNAPSHOT_BLOCK_BYTES;

/** The requests about the disk and the process. The scribe's host (host.ts) answers them, because it owns the disk. */
export interface DiskRequests {
  usage(): Usage;
  measureDisk(): Promise<DiskTimes>;
  probeDisk(): Promise<DiskProbe>;
}

export interface ScribeBackend extends DiskRequests {
  /** Answers the requests about blobs. Each link has its own instance, which is closed with the link. */
  readonly blobs: Pick<BlobService, 'call' | 'close'>;
  status(): object;
}

export function openClientConnection(link: Link, backend: ScribeBackend): LinkHandlers {
  const { blobs, measureDisk, probeDisk } = backend;
  /** Number of unanswered requests that wait for the disk. */
  let outstanding = 0;
  const closing = new AbortController();

  const answer = (reply: ClientReply): void => void link.send(encodeReply(reply));
  const refuse = (request: number, error: unknown): void => {
    const typed = isScriptoriumError(error)
      ? error
      : new ScriptoriumError(isShortage(error) ? 'RESOURCE_EXHAUSTED' : 'IO_ERROR', String(error), {
          outcome: 'unknown',
        });
    const { code, outcome, message } = typed;
    answer({ kind: 'failure', request, code, outcome, message, leader: null });
  };
  const overloaded = (): ScriptoriumError =>
    new ScriptoriumError('OVERLOADED', `${outstanding} requests are unanswered on this link`);
  const isCrowded = (): boolean => link.outboxBytes > MAX_ANSWERS_BYTES;
  /**
   * Starts `work`, or refuses the request if the link is overloaded. `work` must send the answer. If `work` rejects,
   * its error is sent as the answer.
   */
  const begin = (request: number, work: () => Promise<void>): void => {
    if (outstanding >= MAX_BLOCK_REQUESTS || isCrowded()) {
      refuse(request, overloaded());
      return;
    }
    outstanding++;
    work()
      .finally(() => outstanding--)
      .catch((error: unknown) => refuse(request, error));
  };
  const answerLater = (request: number, work: () => Promise<ClientReply>): void =>
    begin(request, () => work().then(answer));
  const receiverOf = (request: number): RangeReceiver => ({
    closed: closing.signal,
    checkReady() {
      if (isCrowded()) throw overloaded();
    },
    send(piece) {
      answer({ kind: 'blobPiece', request, piece, hasHeadroom: true });
      return link.outboxBytes === 0;
    },
  });

  const handle = (message: ClientRequest): void => {
    const { request } = message;
    switch (message.kind) {
      case 'status':
      case 'usage':
        answer({ kind: 'statusReply', request, status: backend[message.kind]() });
        break;
      case 'measureDisk':
        answerLater(request, async () => ({ kind: 'statusReply', request, status: await measureDisk() }));
        break;
      case 'probeDisk':
        answerLater(request, async () => ({ kind: 'statusReply', request, status: await probeDisk() }));
        break;
      case 'override':
      case 'keepSettings':
        refuse(request, settingsAreFixed());
        break;
      default:
        if (isAboutBlobs(message))
          begin(request, async () => {
            const reply = await blobs.call(message, receiverOf(request));
            if (reply !== null) answer({ request, ...reply });
          });
        else refuse(request, new ScriptoriumError('NOT_LEADER', 'this is a scribe; send the request to a worker'));
    }
  };

  return answerRequests(link, handle, () => {
    closing.abort();
    blobs.close();
  });
}
