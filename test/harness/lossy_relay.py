"""A relay in front of a server that loses packets: lossy_relay.py FROM_PORT TO_PORT PERCENT.

The kernel drops packets that arrive from clients before TCP sees them, so they must be sent again, as on a bad network.
The relay ends when its standard input does.
"""

import ctypes
import select
import socket
import struct
import sys

SO_ATTACH_FILTER = 26
LOAD_RANDOM = (0x20, 0, 0, 0xFFFFF000 + 56)  # BPF_LD | BPF_W | BPF_ABS, at SKF_AD_OFF + SKF_AD_RANDOM


def lose(listener, percent):
    """Makes the kernel drop `percent` of the incoming packets. Accepted connections inherit the listener's filter."""
    limit = int(2**32 * percent / 100)
    jump = (0x35, 0, 1, limit)  # BPF_JMP | BPF_JGE: keep the packet if the random number is not below the limit
    keep, drop = (0x06, 0, 0, 0xFFFFFFFF), (0x06, 0, 0, 0)
    code = b"".join(struct.pack("HBBI", *line) for line in (LOAD_RANDOM, jump, keep, drop))
    program = ctypes.create_string_buffer(code, len(code))
    listener.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HL", 4, ctypes.addressof(program)))


def main():
    port, behind, percent = int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3])
    listener = socket.create_server(("127.0.0.1", port))
    lose(listener, percent)
    print("ready", flush=True)
    other = {}
    while True:
        for ready in select.select([sys.stdin, listener, *other], [], [])[0]:
            if ready is sys.stdin:
                return
            if ready is listener:
                near = listener.accept()[0]
                try:
                    far = socket.create_connection(("127.0.0.1", behind))
                except OSError:
                    near.close()
                    continue
                for one, two in ((near, far), (far, near)):
                    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    other[one] = two
                continue
            if ready not in other:
                continue
            try:
                data = ready.recv(65536)
                if data:
                    other[ready].sendall(data)
            except OSError:
                data = b""
            if not data:
                for end in (other.pop(ready), ready):
                    other.pop(end, None)
                    end.close()


main()
