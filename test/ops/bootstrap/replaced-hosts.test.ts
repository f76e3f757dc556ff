/** Tests when a voter that a node does not list keeps that node from being ready. A letter is an address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ScribeStatus, WorkerStatus } from '../../../src/net/status/status.ts';
import { listIn, whyHeldBack } from '../../../src/ops/bootstrap/replaced-hosts.ts';

interface Situation {
  /** The node that decides. */
  readonly own: string;
  readonly voters: string;
  /** The list of each running server; null for a server without a list. A voter that is left out is dead. */
  readonly lists: Readonly<Record<string, string | null>>;
  /** The voters that the nodes have taken off their lists. */
  readonly delisted?: string;
  readonly peerCount?: number;
  readonly hasAsked?: boolean;
  readonly hasServed?: boolean;
  readonly leads?: boolean;
}

function whyIn({
  own,
  voters,
  lists,
  peerCount,
  delisted = '',
  hasAsked = true,
  hasServed = false,
  leads = false,
}: Situation): string | null {
  const answers = Object.entries(lists).map(([address, list]) => ({
    address,
    peers: list?.split(''),
    delisted: [...delisted],
  }));
  return whyHeldBack({
    ownAddress: own,
    configuredAddress: own,
    peerCount,
    listed: [...lists[own]!],
    otherVoters: [...voters.replace(own, '')].map((address) => ({
      scribeId: address,
      storageUuid: address,
      address,
      isAlive: address in lists,
    })),
    lists: hasAsked ? answers : null,
    hasServed,
    leads,
  });
}

const SHRUNK = { own: 'b', voters: 'abcd', lists: { b: 'bcd', c: 'bcd', d: 'bcd' } };
const LEAVING = { ...SHRUNK, lists: { ...SHRUNK.lists, a: 'abcd' }, delisted: 'a' };
const HALVED = { own: 'a', voters: 'abcd', lists: { a: 'ab', b: 'ab', c: 'abcd', d: 'abcd' }, delisted: 'cd' };
const RELISTED = { own: 'b', voters: 'abc', lists: { b: 'bcd', c: 'bcd' } };
const SUCCESSOR = { own: 'd', voters: 'abcd', lists: { b: 'abc', c: 'bcd', d: 'bcd' } };

const READY: Readonly<Record<string, Situation>> = {
  'while a voter that it lists is down': { own: 'b', voters: 'abc', lists: { b: 'abc', c: 'abc' } },
  'while one of the expected nodes of a DNS name is down': {
    own: 'b',
    voters: 'abc',
    lists: { b: 'abc', c: 'abc' },
    peerCount: 3,
  },
  'while half of the voters are to leave, and the new list has yet to reach a node that stays': {
    ...HALVED,
    lists: { ...HALVED.lists, b: 'abcd' },
  },
  'while a cluster of one grows, before it has got the longer list': {
    own: 'a',
    voters: 'abc',
    lists: { a: 'a', b: 'abc', c: 'abc' },
  },
  'while a voter runs that no node has ever listed': { ...LEAVING, delisted: '' },
  'while a voter that is to leave runs, and a listed voter is down': {
    ...LEAVING,
    lists: { a: 'abcd', b: 'bcd', c: 'bcd' },
  },
  'while two voters that are to leave run and list each other': {
    own: 'c',
    voters: 'abcde',
    lists: { a: 'abcde', b: 'abcde', c: 'cde', d: 'cde', e: 'cde' },
    delisted: 'ab',
  },
  'while the new list has yet to reach another node': { ...SHRUNK, lists: { ...SHRUNK.lists, c: 'abcd' } },
  'while the new list has yet to reach a separate worker': { ...SHRUNK, lists: { ...SHRUNK.lists, w: 'abcd' } },
  'while another server has no list': { ...SHRUNK, lists: { ...SHRUNK.lists, c: null } },
  "while a new node has yet to take the dead voter's place": RELISTED,
  'if its list changes while it serves, before it has asked the others': {
    ...RELISTED,
    hasAsked: false,
    hasServed: true,
  },
  'while it leads and serves, and the cluster has yet to shrink': { ...SHRUNK, hasServed: true, leads: true },
};
for (const [name, situation] of Object.entries(READY))
  test(`a node is ready ${name}`, () => assert.equal(whyIn(situation), null));

const NOT_READY: Readonly<Record<string, readonly [Situation, RegExp]>> = {
  'while the cluster has yet to shrink': [{ ...SHRUNK, hasServed: true }, /at a .* until the leader has removed it$/],
  'after its start, even as the leader, while the cluster has yet to shrink': [{ ...SHRUNK, leads: true }, /at a /],
  'while a running voter that the nodes have taken off their lists still counts': [LEAVING, /at a .* has removed it$/],
  'while a DNS name still has the address of a replaced host': [
    { own: 'b', voters: 'abcd', lists: { b: 'abcd', c: 'abcd', d: 'abcd' }, peerCount: 3 },
    /more voters than the 3 expected, and the scribe at a /,
  ],
  'while half of the voters are to leave, and list each other': [HALVED, /give the new list to d, c$/],
  'even as the leader, while it is to be the only voter': [
    { own: 'a', voters: 'ab', lists: { a: 'a', b: 'ab' }, delisted: 'b', hasServed: true, leads: true },
    /at b .* until the leader has removed it$/,
  ],
  'while more voters are gone than new nodes are listed': [
    { own: 'c', voters: 'abcde', lists: { c: 'cdef', d: 'cdef', e: 'cdef' } },
    /until the leader has removed it$/,
  ],
  'while dead voters count that no node has ever listed': [
    { own: 'a', voters: 'abcde', lists: { a: 'abc', b: 'abc', c: 'abc' } },
    /at d .* list it, or if it is gone, run `members remove`$/,
  ],
  'while another node still lists the host that it replaces': [SUCCESSOR, /give the new list to b$/],
  'even as the leader, while the host that it replaces counts': [
    { ...SUCCESSOR, hasServed: true, leads: true },
    /to b$/,
  ],
  'after its start, until it has asked the others for their lists': [{ ...RELISTED, hasAsked: false }, /at a /],
};
for (const [name, [situation, reason]] of Object.entries(NOT_READY))
  test(`a node is not ready ${name}`, () => assert.match(whyIn(situation) ?? '', reason));

test('a node is not ready while a dead voter counts whose address another voter has taken', () => {
  const voter = (name: string, address: string, isAlive: boolean) => ({
    scribeId: name,
    storageUuid: name,
    address,
    isAlive,
  });
  const why = whyHeldBack({
    ownAddress: 'a',
    configuredAddress: 'a',
    listed: [...'abc'],
    otherVoters: [voter('dead', 'b', false), voter('moved', 'b', true), voter('c', 'c', true)],
    lists: [...'abc'].map((address) => ({ address, peers: [...'abc'], delisted: [] })),
    hasServed: true,
    leads: false,
  });
  assert.match(why ?? '', /at b .* until the leader has removed it$/);
});

test('after an exchange of addresses, a node is not ready until the configuration has both new addresses', () => {
  /** The node has moved from a to b, and the other voter from b to a. */
  const why = (configuredAddress: string, ofOther: string) =>
    whyHeldBack({
      ownAddress: 'b',
      configuredAddress,
      listed: [...'ab'],
      otherVoters: [{ scribeId: 'other', storageUuid: 'other', address: ofOther, isAlive: true }],
      lists: null,
      hasServed: false,
      leads: false,
    });
  for (const early of [why('a', 'b'), why('a', 'a'), why('b', 'b')]) assert.match(early ?? '', /not yet recorded/);
  assert.equal(why('b', 'a'), null);
});

test("the leader's spares count as listed, so the outage of a former spare is an ordinary outage", () => {
  const status = { workerId: 'w', peers: [...'abc'], spares: { spares: [{ address: 's' }] } };
  assert.deepEqual(listIn('w:1', status as unknown as WorkerStatus).peers, [...'abcs']);
});

test('a malformed list in a status counts as unknown', () => {
  const status = { scribeId: 'a', peers: 5, delisted: {} };
  assert.deepEqual(listIn('a:1', status as unknown as ScribeStatus), {
    address: 'a:1',
    peers: undefined,
    delisted: [],
  });
});
