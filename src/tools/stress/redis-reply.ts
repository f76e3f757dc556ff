/** Reads replies in the format of Redis (RESP 2), of ASCII text. */

export type Reply = string | number | null | Error | readonly Reply[];

/** The reply at `offset` of `text` and where it ends; undefined when it is not all there yet. */
export function parseReply(text: string, offset: number): { readonly reply: Reply; readonly end: number } | undefined {
  const lineEnd = text.indexOf('\r\n', offset);
  if (lineEnd < 0) return undefined;
  const line = text.slice(offset + 1, lineEnd);
  const end = lineEnd + 2;
  switch (text[offset]) {
    case '+':
      return { reply: line, end };
    case '-':
      return { reply: new Error(line), end };
    case ':':
      return { reply: Number(line), end };
    case '$': {
      const length = Number(line);
      if (length < 0) return { reply: null, end };
      return text.length < end + length + 2
        ? undefined
        : { reply: text.slice(end, end + length), end: end + length + 2 };
    }
    case '*':
      return parseItems(text, end, Number(line));
    default:
      throw new Error(`not a reply: ${JSON.stringify(text.slice(offset, offset + 40))}`);
  }
}

function parseItems(text: string, offset: number, count: number): ReturnType<typeof parseReply> {
  const items: Reply[] = [];
  let end = offset;
  while (items.length < count) {
    const item = parseReply(text, end);
    if (item === undefined) return undefined;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: items, end };
}
