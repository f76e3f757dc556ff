/** The named logs as a state machine. A command holds operations of many callers, and each has its own result. */

import { ByteReader, ByteWriter, type StateMachine } from '../../../service.ts';
import { encodeCatalog } from '../format/catalog.ts';
import { isGroupKind } from '../format/groups.ts';
import { decodeCommand, encodeAnswers, NAME, NAME_OR_NOTHING, writeCursor } from '../format/operations.ts';
import { encodePlan, readPlanQuery } from '../format/plans.ts';
import { QUERY } from '../format/queries.ts';
import { encodeDescription, encodeDue, STREAM_QUERY } from '../format/streams.ts';
import { encodeSurvey, readSurveyQuery, SURVEY_QUERY } from '../format/survey.ts';
import { writeRetention } from '../format/tiers.ts';
import { survey } from './survey.ts';
import { LogTable } from './table.ts';
import { pageOf } from './tiers/page.ts';
import { plan } from './tiers/planner.ts';

const MAX_LISTED = 1000;

export default function createNamedLogs(): StateMachine {
  return namedLogsOf(new LogTable());
}

export function namedLogsOf(table: LogTable): StateMachine {
  return {
    apply: (command, context) =>
      encodeAnswers(decodeCommand(command).map((operation) => table.apply(operation, context))),
    read: (query) =>
      isGroupKind(query[0] ?? 0) ? table.groups.answer(query) : answer(table, new ByteReader(query), query.length),
    requiredServices: ['logs'],
    report: () => ({ logs: table.takeChanged() }),
    snapshot: () => table.snapshot(),
    restore: (pieces) => table.restore(pieces),
  };
}

function answer(table: LogTable, query: ByteReader, length: number): Uint8Array {
  const kind = query.u8();
  switch (kind) {
    case QUERY.read:
      return read(table, query);
    case QUERY.status:
      return status(table, query);
    case QUERY.list:
      return list(table, query.ascii(NAME_OR_NOTHING), query.ascii(NAME_OR_NOTHING));
    case SURVEY_QUERY:
      return encodeSurvey(survey(table, readSurveyQuery(query, length)));
    case STREAM_QUERY.describe:
      return encodeDescription(table.streams.describe(query.ascii(NAME)));
    case STREAM_QUERY.due:
      return encodeDue(table.streams.due(query.u64()));
    case QUERY.catalog:
      return encodeCatalog(table.ledger.catalog);
    case QUERY.plan:
      return encodePlan(plan(table, readPlanQuery(query)));
    default:
      throw new Error(`the named logs have no query ${kind}`);
  }
}

function read(table: LogTable, query: ByteReader): Uint8Array {
  const { id, isClosed, records } = table.at(query.ascii(NAME));
  const from = Math.max(query.u64(), records.indexSince(query.u64()));
  const head = new ByteWriter(33);
  head.u64(id);
  head.u8(Number(isClosed));
  for (const index of [records.firstIndex, records.nextIndex, from]) head.u64(index);
  return pageOf(records, head.written(), from, query.u32());
}

function status(table: LogTable, query: ByteReader): Uint8Array {
  const { records, fence, cursors } = table.at(query.ascii(NAME));
  const writer = new ByteWriter(256);
  for (const value of [records.firstIndex, records.nextIndex, fence, records.byteLength]) writer.u64(value);
  writeRetention(writer, records.retention);
  for (const [name, position] of cursors) writeCursor(writer, { name, position });
  return writer.written();
}

function list(table: LogTable, prefix: string, after: string): Uint8Array {
  const writer = new ByteWriter(1024);
  let left = MAX_LISTED;
  for (const name of table.namesFrom(after < prefix ? prefix : `${after}\0`)) {
    if (left-- === 0 || !name.startsWith(prefix)) break;
    writer.ascii(name);
  }
  return writer.written();
}
