/** Formats numbers, sizes and durations for people to read. */

/** A number, rounded and with commas between thousands: `1,200`. */
export function formatCount(value: number): string {
  // Avoid `toLocaleString`: its first call loads locale data, which would stall a worker that is serving writes.
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',');
}

/** A count with its noun, which gets an `s` unless the count is 1: `1,200 faults`. */
export function formatCounted(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${Math.round(count) === 1 ? '' : 's'}`;
}

/** A fraction as a whole percentage: 0.25 becomes `25 %`. */
export const formatShare = (share: number): string => `${Math.round(100 * share)} %`;

/** A size in KiB, MiB or GiB: `1.5 MiB`. */
export function formatBytes(bytes: number): string {
  const kibibytes = bytes / 1024;
  if (kibibytes < 1024) return `${Math.ceil(kibibytes)} KiB`;
  const mebibytes = kibibytes / 1024;
  return mebibytes < 1024 ? `${mebibytes.toFixed(1)} MiB` : `${(mebibytes / 1024).toFixed(1)} GiB`;
}

export function formatMicros(micros: number): string {
  if (micros < 1000) return `${Math.round(micros)} µs`;
  if (micros < 1_000_000) return `${(micros / 1000).toFixed(micros < 10_000 ? 2 : 1)} ms`;
  return `${(micros / 1_000_000).toFixed(2)} s`;
}

/** Counts of errors by code: `3 × NO_LEADER, 1 × CLOSED`, or `none`. */
export const formatFailures = (counts: Readonly<Record<string, number>>): string =>
  Object.entries(counts)
    .map(([code, count]) => `${formatCount(count)} × ${code}`)
    .join(', ') || 'none';

/** A span of time in its two largest units: `850 ms`, `12 s`, `3 h 5 min`, `2 d 4 h`. */
export function formatSpan(millis: number): string {
  if (millis < 1000) return `${Math.round(millis)} ms`;
  const seconds = Math.floor(millis / 1000);
  const units = [
    { name: 'd', size: 86_400 },
    { name: 'h', size: 3600 },
    { name: 'min', size: 60 },
    { name: 's', size: 1 },
  ];
  const first = units.findIndex(({ size }) => seconds >= size);
  let left = seconds;
  const parts = units.slice(first, first + 2).map(({ name, size }) => {
    const count = Math.floor(left / size);
    left -= count * size;
    return count === 0 ? '' : `${count} ${name}`;
  });
  return parts.join(' ').trim();
}

/** A speed, always in MiB/s so that speeds are easy to compare. */
export function formatSpeed(bytesPerSecond: number): string {
  const mebibytes = bytesPerSecond / 2 ** 20;
  return `${mebibytes < 10 ? mebibytes.toPrecision(2) : formatCount(mebibytes)} MiB/s`;
}

/** An exact size in KiB or bytes, for configured values. Unlike `formatBytes`, it never rounds. */
export const formatSize = (bytes: number): string =>
  bytes % 1024 === 0 ? `${formatCount(bytes / 1024)} KiB` : `${formatCount(bytes)} B`;

/** Shortens the result of `Date.toISOString` to the minute, such as `2027-01-05 13:09 UTC`. */
export const formatUtcMinute = (time: string): string => `${time.slice(0, 16).replace('T', ' ')} UTC`;
