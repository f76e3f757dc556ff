"""An Ethernet switch that holds every frame back, for kernels without netem. Usage: slow_switch.py MILLIS TAP..."""
import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000


def tap(name):
    port = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(port, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI))
    return port


delay = float(sys.argv[1]) / 1000
ports = [tap(name) for name in sys.argv[2:]]
port_of = {}
held = collections.deque()
print("ready", flush=True)

while True:
    timeout = max(0, held[0][0] - time.monotonic()) if held else None
    for port in select.select([0, *ports], [], [], timeout)[0]:
        if port == 0:
            sys.exit()
        frame = os.read(port, 65536)
        port_of[frame[6:12]] = port
        held.append((time.monotonic() + delay, port, frame))
    while held and held[0][0] <= time.monotonic():
        _, source, frame = held.popleft()
        known = port_of.get(frame[:6])
        for port in [known] if known else [other for other in ports if other != source]:
            try:
                os.write(port, frame)
            except OSError:
                pass  # The port is down.
