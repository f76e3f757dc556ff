/**
 * Authorization: who may do what on a link. Whatever the tables do not allow is refused, and the compiler demands a row
 * for each request and each message. Without certificates, a link is trusted to be what it says, so only loopback is
 * served then.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import type { Message } from '../../core/messages.ts';
import type { ScribeMember } from '../../core/types.ts';
import type { ClientRequest, Failure } from '../../wire/client-protocol.ts';
import type { LinkIdentity } from '../../wire/handshake.ts';
import type { CertifiedName, CertifiedRole } from '../tls/certified-name.ts';

/** Whoever reads the log uses this name on the links between servers. It takes no part in the protocol. */
export const LOG_READER = 'log-reader';

export type PeerRole = 'scribe' | 'worker';
type Sender = PeerRole | 'reader';
type Roles = readonly CertifiedRole[];

/** Workers make requests for their clients too. */
const OPERATORS: Roles = ['admin', 'worker'];
const USERS: Roles = [...OPERATORS, 'client'];
/** Scribes get from each other what their disks lack. */
const EVERYBODY: Roles = [...USERS, 'scribe'];
/** Clients read what is in data blobs through a worker, or with a worker's read token. */
const KEEPERS: Roles = [...OPERATORS, 'scribe'];

/** The certificates that allow each request. */
const REQUESTS: Readonly<Record<ClientRequest['kind'], Roles>> = {
  status: EVERYBODY,
  listObjects: EVERYBODY,
  describeObject: EVERYBODY,
  readBlob: EVERYBODY,
  listDataBlobs: KEEPERS,
  askReadTokenKey: OPERATORS,
  readRanges: USERS,
  passReadToken: USERS,
  propose: USERS,
  proposeOutOfLine: USERS,
  outOfLinePiece: USERS,
  query: USERS,
  watchWorkers: USERS,
  proposeSynthetic: OPERATORS,
  relay: USERS,
  changeMembers: OPERATORS,
  skip: OPERATORS,
  codeUpgrade: OPERATORS,
  takeSnapshot: OPERATORS,
  measureDisk: OPERATORS,
  probeDisk: OPERATORS,
  padding: OPERATORS,
  measureLinks: OPERATORS,
  usage: OPERATORS,
  override: OPERATORS,
  keepSettings: OPERATORS,
  beginBlob: OPERATORS,
  writeBlob: OPERATORS,
  completeBlob: OPERATORS,
  markObjectVerified: OPERATORS,
  discardObject: OPERATORS,
  awaitDataBlob: OPERATORS,
  keepOutOfLineValues: OPERATORS,
  askSpace: OPERATORS,
  retainDataBlobs: OPERATORS,
  archived: OPERATORS,
  holdDataBlobs: OPERATORS,
  releaseDataBlobs: OPERATORS,
};

/** Who may send each message to whom (N08). */
const MESSAGES: Readonly<Record<Message['kind'], readonly `${Sender} to ${PeerRole}`[]>> = {
  probe: ['worker to scribe'],
  probeReply: ['scribe to worker'],
  vote: ['worker to scribe'],
  transferVote: ['worker to scribe'],
  voteReply: ['scribe to worker'],
  append: ['worker to scribe', 'worker to worker'],
  appendReply: ['scribe to worker', 'worker to worker'],
  commitConflict: ['scribe to worker'],
  read: ['worker to scribe', 'scribe to scribe', 'reader to scribe'],
  readReply: ['scribe to worker', 'scribe to scribe'],
  fetch: ['worker to scribe', 'worker to worker'],
  configurationNotice: ['worker to scribe', 'worker to worker'],
  takeOver: ['worker to worker'],
  follow: ['worker to worker'],
  leaderNotice: ['scribe to worker', 'worker to worker'],
  leaderGone: ['scribe to worker'],
  time: ['scribe to worker'],
  indexRequest: ['worker to worker'],
  indexReply: ['worker to worker'],
};

const KINDS_BY_WAY = new Map<string, Set<Message['kind']>>();
for (const kind of Object.keys(MESSAGES) as Message['kind'][])
  for (const way of MESSAGES[kind]) KINDS_BY_WAY.set(way, (KINDS_BY_WAY.get(way) ?? new Set()).add(kind));

export const kindsBetween = (sender: Sender, receiver: PeerRole): ReadonlySet<Message['kind']> =>
  KINDS_BY_WAY.get(`${sender} to ${receiver}`) ?? new Set();

/** The refusal of a request that the caller's certificate does not allow; otherwise null. */
export function whyForbidden(certified: CertifiedName | null, call: ClientRequest): Failure | null {
  const { kind, request } = call;
  const roles = kind === 'readBlob' && typeof call.id === 'number' ? KEEPERS : REQUESTS[kind];
  if (certified === null || roles.includes(certified.role)) return null;
  const message = `the certificate of ${certified.role} ${certified.id} does not allow ${kind}`;
  return { kind: 'failure', request, code: 'FORBIDDEN', outcome: 'not-executed', message, leader: null };
}

/** Whether the certificate is that of a scribe which is no member. A server that knows no members yet cannot tell. */
export const isOutsider = (certified: CertifiedName | null, members: readonly ScribeMember[]): boolean =>
  certified?.role === 'scribe' && members.length > 0 && !members.some(({ scribeId }) => scribeId === certified.id);

/** Checks who has connected. Throws FORBIDDEN if the certificate does not allow what the handshake claims. */
export function checkCaller(
  certified: CertifiedName | null,
  caller: LinkIdentity,
  members: readonly ScribeMember[],
): void {
  if (certified === null) return;
  if (isOutsider(certified, members)) throw forbidden(`scribe ${certified.id} is no member of this cluster`);
  if (caller.role === 'client') return;
  if (caller.role !== 'worker' || caller.id !== LOG_READER) checkServer(certified, caller, members);
  else if (!USERS.includes(certified.role))
    throw forbidden(`the certificate of ${certified.role} ${certified.id} is not for a reader of the log`);
}

/** Checks who has answered, or calls as a server. Throws FORBIDDEN if the certificate is not for the server it claims to be. */
export function checkServer(
  certified: CertifiedName | null,
  { role, id, key }: LinkIdentity,
  members: readonly ScribeMember[] = [],
): void {
  if (certified === null) return;
  const holder = `the certificate of ${certified.role} ${certified.id}`;
  if (role === 'client' || certified.role !== role || certified.id !== id)
    throw forbidden(`${holder} is not for ${role} ${id}`);
  // Votes count by disk, so a scribe that names another's disk would vote in its place.
  const owner = members.find(({ storageUuid }) => storageUuid === key);
  if (owner !== undefined && owner.scribeId !== id)
    throw forbidden(`${holder} is not for the disk of ${owner.scribeId}`);
}

const forbidden = (why: string): ScriptoriumError => new ScriptoriumError('FORBIDDEN', why);
