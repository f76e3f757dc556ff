/** The WebSocket close codes that this project uses (RFC 6455 §7.4.1), and the limit on a close reason. */
export const CLOSE_NORMAL = 1000;
export const CLOSE_GOING_AWAY = 1001;
export const CLOSE_PROTOCOL_ERROR = 1002;
/** Code 1003: the peer sent a text frame, but only binary frames are allowed. */
export const CLOSE_UNSUPPORTED = 1003;
/** Code 1005 is never sent. It stands for a close frame without a code. */
export const CLOSE_NO_CODE = 1005;
/** Code 1006 is never sent. It is reported when a connection breaks without a close frame. */
export const CLOSE_ABNORMAL = 1006;
export const CLOSE_POLICY = 1008;
export const CLOSE_TOO_BIG = 1009;
/** Code 1013: the port has too many connections, or this connection has too many unsent bytes. */
export const CLOSE_TRY_LATER = 1013;
/** Our own code: the server was told to stop. */
export const CLOSE_GOODBYE = 4001;

/** Whether a request has failed because the server closed the link in an orderly way, as it does when it stops. */
export const isOrderlyClose = (error: unknown): boolean =>
  error instanceof Error && error.message.includes(`closed (${CLOSE_GOING_AWAY} `);

const MAX_REASON_CHARACTERS = 120;

/** Returns `text` as the reason for a close frame: cut to 120 characters, with `?` for all but printable ASCII. */
export const closeReason = (text: string): string =>
  text.slice(0, MAX_REASON_CHARACTERS).replaceAll(/[^\x20-\x7e]/g, '?');
