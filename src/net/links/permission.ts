/**
 * Authorization: which role may send what on a link. One table below covers the requests of clients, and another the
 * messages of the consensus protocol. Anything that the tables do not allow is refused.
 *
 * A caller's role is proved by its certificate. On a server that uses no certificates, every caller is trusted to have
 * the role that it claims. That is why such a server listens only on loopback by default.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import type { Message } from '../../core/messages.ts';
import type { ScribeMember } from '../../core/types.ts';
import type { ClientRequest, Failure } from '../../wire/client-protocol.ts';
import type { LinkIdentity } from '../../wire/handshake.ts';
import type { CertifiedName, CertifiedRole } from '../tls/certified-name.ts';

/**
 * The worker id that a log reader gives in its handshake with a scribe. A log reader is a client that reads entries
 * with the `read` message, as servers do. It may send no other message, and takes no part in elections or replication.
 */
export const LOG_READER = 'log-reader';

export type PeerRole = 'scribe' | 'worker';
type Sender = PeerRole | 'reader';
type Roles = readonly CertifiedRole[];

/** Roles that may administer the cluster. Workers are included: they store blobs, and forward operators' requests. */
const OPERATORS: Roles = ['admin', 'worker'];
const USERS: Roles = [...OPERATORS, 'client'];
/** Includes scribes, because a scribe fetches missing snapshots and bundles from other scribes. */
const EVERYBODY: Roles = [...USERS, 'scribe'];
/** Roles that may list and read data blobs directly. A client must go through a worker, or present a read token. */
const KEEPERS: Roles = [...OPERATORS, 'scribe'];

/** For each request, the roles whose certificates allow it. */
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
  proposeWithBody: USERS,
  proposeOutOfLine: USERS,
  outOfLinePiece: USERS,
  query: USERS,
  watchWorkers: USERS,
  proposeSynthetic: OPERATORS,
  relay: USERS,
  changeMembers: OPERATORS,
  askToJoin: [...OPERATORS, 'scribe'],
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
  pinChunks: OPERATORS,
  markObjectVerified: OPERATORS,
  discardObject: OPERATORS,
  keepOutOfLineValues: OPERATORS,
  askSpace: OPERATORS,
  useReserve: OPERATORS,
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

/** Returns the kinds of message that `sender` may send to `receiver`. */
export const kindsBetween = (sender: Sender, receiver: PeerRole): ReadonlySet<Message['kind']> =>
  KINDS_BY_WAY.get(`${sender} to ${receiver}`) ?? new Set();

/**
 * Returns a FORBIDDEN reply if the caller's certificate does not allow the request; otherwise null.
 * @param isOutside - Whether the caller is a scribe that is no member. Such a scribe may ask only for the status, from
 * which it learns the cluster that it is to join, and for its own admission.
 */
export function whyForbidden(certified: CertifiedName | null, call: ClientRequest, isOutside = false): Failure | null {
  const { kind, request } = call;
  // A numeric blob id names a data blob, which fewer roles may read than a snapshot or a bundle.
  const roles = kind === 'readBlob' && typeof call.id === 'number' ? KEEPERS : REQUESTS[kind];
  const isForJoining = kind === 'status' || (kind === 'askToJoin' && call.member.scribeId === certified?.id);
  if (certified === null || (isOutside ? isForJoining : roles.includes(certified.role))) return null;
  const message = isOutside
    ? notMember(certified)
    : `the certificate of ${certified.role} ${certified.id} does not allow ${kind}`;
  return { kind: 'failure', request, code: 'FORBIDDEN', outcome: 'not-executed', message, leader: null };
}

/** Whether the certificate belongs to a scribe that is not in `members`. False while no members are known yet. */
export const isOutsider = (certified: CertifiedName | null, members: readonly ScribeMember[]): boolean =>
  certified?.role === 'scribe' && members.length > 0 && !members.some(({ scribeId }) => scribeId === certified.id);

/**
 * Checks the handshake of an incoming link. Throws FORBIDDEN if the caller's certificate does not allow the identity
 * that the caller claims.
 */
export function checkCaller(
  certified: CertifiedName | null,
  caller: LinkIdentity,
  members: readonly ScribeMember[],
): void {
  if (certified === null || caller.role === 'client') return;
  if (isOutsider(certified, members)) throw forbidden(notMember(certified));
  if (caller.role !== 'worker' || caller.id !== LOG_READER) checkServer(certified, caller, members);
  else if (!USERS.includes(certified.role))
    throw forbidden(`the certificate of ${certified.role} ${certified.id} does not allow reading the log`);
}

/** Checks the handshake of a server. Throws FORBIDDEN if its certificate is not for the role and id that it claims. */
export function checkServer(
  certified: CertifiedName | null,
  { role, id, key }: LinkIdentity,
  members: readonly ScribeMember[] = [],
): void {
  if (certified === null) return;
  const holder = `the certificate of ${certified.role} ${certified.id}`;
  if (role === 'client' || certified.role !== role || certified.id !== id)
    throw forbidden(`${holder} is not for ${role} ${id}`);
  // A scribe's `key` is its storage uuid. Votes are counted by uuid, so a scribe that claimed another scribe's uuid
  // could vote in that scribe's place.
  const owner = members.find(({ storageUuid }) => storageUuid === key);
  if (owner !== undefined && owner.scribeId !== id)
    throw forbidden(`${holder} is not for the disk of ${owner.scribeId}`);
}

const notMember = ({ id }: CertifiedName): string => `scribe ${id} is not a member of this cluster`;
const forbidden = (why: string): ScriptoriumError => new ScriptoriumError('FORBIDDEN', why);
