/** Patterns and codecs for the names of logs, cursors and groups, and a helper that the operation formats share. */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';

export const NAME = /^[!-~]{1,200}$/;
export const NAME_OR_NOTHING = /^[!-~]{0,200}$/;
/**
 * The log in which a typed state machine keeps the cursors of its deliveries (../../typed/deliveries). Clients
 * can read, consume and trim this log, but cannot write or delete it, nor move its cursors.
 */
export const DELIVERIES_LOG = 'scriptorium:deliveries';
export const NAME_FIELD = codec.ascii(NAME);
export const NAME_OR_NOTHING_FIELD = codec.ascii(NAME_OR_NOTHING);
export const NAMES = codec.repeated(NAME_FIELD);

/** Reads the fields of an operation whose `kind` was already read. `kinds` must have a codec for that kind. */
export const readFields = <Kinds extends codec.Table>(kinds: Kinds, kind: number, reader: ByteReader) =>
  Object.assign({ kind }, kinds[kind]!.read(reader)) as codec.UnionOf<Kinds>;
