/**
 * Finds the comments and strings of a TypeScript file, so that a check of its code can ignore them.
 * Template substitutions count as code. The text before a slash decides whether it starts a regular expression.
 */

const BEFORE_EXPRESSION =
  /(?:^|[(,=:[!&|?{};+\-*%~^<>]|\b(?:return|typeof|case|in|of|do|else|void|delete|throw|new))\s*$/;

/** Returns the position after the string whose opening quote is at `start`. */
function endOfString(text: string, start: number): number {
  const quote = text[start];
  let at = start + 1;
  while (at < text.length && text[at] !== quote && text[at] !== '\n') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

function endOfRegularExpression(text: string, start: number): number {
  let at = start + 1;
  let inClass = false;
  while (at < text.length && text[at] !== '\n' && (inClass || text[at] !== '/')) {
    if (text[at] === '[') inClass = true;
    if (text[at] === ']') inClass = false;
    at += text[at] === '\\' ? 2 : 1;
  }
  return at + 1;
}

/** Returns the position after the template text that begins at `start`: past the closing backquote, or past `${`. */
function endOfTemplateText(text: string, start: number): { readonly at: number; readonly opensCode: boolean } {
  let at = start;
  while (at < text.length) {
    if (text[at] === '\\') at += 2;
    else if (text[at] === '`') return { at: at + 1, opensCode: false };
    else if (text.startsWith('${', at)) return { at: at + 2, opensCode: true };
    else at += 1;
  }
  return { at, opensCode: false };
}

/** Returns `text` with comments and the contents of literals replaced by spaces. Length and line breaks are kept. */
export function blankCommentsAndStrings(text: string): string {
  let out = '';
  let at = 0;
  /** For every open `${`: how many plain braces are open inside it. */
  const templates: number[] = [];
  const blankUntil = (end: number): void => {
    out += text.slice(at, end).replace(/[^\n]/g, ' ');
    at = end;
  };
  /** Keeps the quotes: what follows a string must not look as if it followed an operator. */
  const blankInside = (end: number): void => {
    out += text[at];
    at += 1;
    blankUntil(end - 1);
    out += text[at] ?? '';
    at = end;
  };
  const template = (): void => {
    const { at: end, opensCode } = endOfTemplateText(text, at + 1);
    blankInside(end);
    if (opensCode) templates.push(0);
  };
  while (at < text.length) {
    const character = text[at]!;
    const depth = templates.at(-1);
    if (text.startsWith('//', at)) blankUntil(text.indexOf('\n', at) < 0 ? text.length : text.indexOf('\n', at));
    else if (text.startsWith('/*', at))
      blankUntil(text.indexOf('*/', at) < 0 ? text.length : text.indexOf('*/', at) + 2);
    else if (character === "'" || character === '"') blankInside(endOfString(text, at));
    else if (character === '`') template();
    else if (character === '/' && BEFORE_EXPRESSION.test(out.slice(-40))) blankInside(endOfRegularExpression(text, at));
    else if (character === '}' && depth === 0) {
      templates.pop();
      template();
    } else {
      if (depth !== undefined && character === '{') templates[templates.length - 1] = depth + 1;
      if (depth !== undefined && character === '}') templates[templates.length - 1] = depth - 1;
      out += character;
      at += 1;
    }
  }
  return out;
}
