/** Reads the JSON of a report that somebody names, before its fields are checked. */

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** Returns null if the text is no JSON object, or has another version than `schema`. */
export function parseReport(text: string, schema: number): Record<string, unknown> | null {
  try {
    const report: unknown = JSON.parse(text);
    return isRecord(report) && report.schema === schema ? report : null;
  } catch {
    return null;
  }
}
