/** Varints: whole numbers in a string, seven bits to a character. No other kind of value holds a few bytes in as little memory. */
const BASE = 128;

export function packNumbers(numbers: readonly number[]): string {
  const codes: number[] = [];
  for (let number of numbers) {
    for (; number >= BASE; number = Math.floor(number / BASE)) codes.push(BASE + (number % BASE));
    codes.push(number);
  }
  return String.fromCharCode(...codes);
}

export function unpackNumbers(text: string): number[] {
  const numbers: number[] = [];
  for (let at = 0, number = 0, scale = 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    number += (code % BASE) * scale;
    scale *= BASE;
    if (code >= BASE) continue;
    numbers.push(number);
    number = 0;
    scale = 1;
  }
  return numbers;
}
