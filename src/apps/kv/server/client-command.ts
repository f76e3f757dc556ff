/** The CLIENT command, which names and lists connections. Client libraries send it when they connect. */
import * as resp from '../../resp/encode.ts';
import type { ServerInfo, SessionView } from './server-info.ts';

export function setName(name: string, session: SessionView): string {
  if (!/^[!-~]{0,256}$/.test(name))
    return resp.error('ERR Client names cannot contain spaces, newlines or special characters.');
  session.name = name;
  return resp.OK;
}

function setLibrary(attribute: string, value: string, session: SessionView): string {
  if (!/^[!-~]{0,256}$/.test(value))
    return resp.error(`ERR ${attribute} cannot contain spaces, newlines or special characters.`);
  switch (attribute.toUpperCase()) {
    case 'LIB-NAME':
      session.libraryName = value;
      return resp.OK;
    case 'LIB-VER':
      session.libraryVersion = value;
      return resp.OK;
    default:
      return resp.error(`ERR Unrecognized option '${attribute}'`);
  }
}

function line({ id, peer, name, place, queued, user, libraryName, libraryVersion }: SessionView): string {
  const fields = [
    ['id', id],
    ['addr', peer],
    ['name', name],
    ['flags', queued === null ? 'N' : 'x'],
    ['db', place.database],
    ['sub', 0],
    ['psub', 0],
    ['multi', queued ?? -1],
    ['user', user?.name ?? '(none)'],
    ['lib-name', libraryName],
    ['lib-ver', libraryVersion],
    ['resp', place.protocol],
  ];
  return `${fields.map((field) => field.join('=')).join(' ')}\n`;
}

function list(filter: readonly string[], { sessions }: ServerInfo): string {
  const [option = '', ...values] = filter;
  let listed = sessions();
  if (option.toUpperCase() === 'TYPE' && values.length === 1)
    listed = String(values[0]).toLowerCase() === 'normal' ? listed : [];
  else if (option.toUpperCase() === 'ID' && values.length > 0)
    listed = listed.filter(({ id }) => values.includes(`${id}`));
  else if (filter.length > 0) return resp.SYNTAX_ERROR;
  return resp.bulk(listed.map(line).join(''));
}

export function client(words: readonly string[], session: SessionView, serverInfo: ServerInfo): string {
  const [, subcommand = '', ...rest] = words;
  const [first = '', second = ''] = rest;
  if (subcommand.toUpperCase() === 'LIST') return list(rest, serverInfo);
  switch (`${subcommand.toUpperCase()} ${rest.length}`) {
    case 'SETNAME 1':
      return setName(first, session);
    case 'GETNAME 0':
      return session.name === '' ? resp.NIL : resp.bulk(session.name);
    case 'ID 0':
      return resp.integer(session.id);
    case 'INFO 0':
      return resp.bulk(line(session));
    case 'SETINFO 2':
      return setLibrary(first, second, session);
    case 'NO-EVICT 1': // NO-EVICT and NO-TOUCH do nothing, because this server never evicts clients or keys
    case 'NO-TOUCH 1':
      return /^(?:on|off)$/i.test(first) ? resp.OK : resp.SYNTAX_ERROR;
    default:
      return resp.error(`ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try CLIENT HELP.`);
  }
}
