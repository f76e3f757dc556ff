/**
 * Maps a `host:port` that this process cannot reach directly to a local Unix socket that forwards to it, such as the
 * end of an SSH tunnel. The `fleet` tools fill the map, and outgoing connections use the socket in place of the
 * address. In a server, the map is always empty.
 */
export const tunnels = new Map<string, string>();
