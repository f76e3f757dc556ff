/**
 * Maps a `host:port` that this process cannot reach directly to a local Unix socket that forwards to it, such as the
 * end of an SSH tunnel. Dialling uses the socket in place of the address. In a server, this map is always empty.
 */
export const tunnels = new Map<string, string>();
