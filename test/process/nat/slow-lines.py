"""Carries Ethernet frames between the tap devices aN (a home) and bN (the internet), late, slowly and not all of them.

Arguments: lines, one-way delay in ms, jitter in ms, loss (0 to 1), uplink and downlink in bytes a second.
It ends with its standard input. Python, because Node cannot open a tap device.
"""
import collections, fcntl, os, random, select, struct, sys, time

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002
# A router drops what would wait longer than this.
QUEUE_S = 0.2
lines, delay_ms, jitter_ms, loss, up, down = map(float, sys.argv[1:])


def tap(name):
    fd = os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack('16sH22x', name.encode(), TAP_WITHOUT_HEADER))
    return fd


class Way:
    def __init__(self, target, rate):
        self.target, self.rate, self.free_at, self.frames = target, rate, 0, collections.deque()

    def take(self, frame, now):
        if self.free_at - now > QUEUE_S or random.random() < loss:
            return
        self.free_at = max(self.free_at, now) + len(frame) / self.rate
        late = (delay_ms + random.uniform(-jitter_ms, jitter_ms)) / 1000
        self.frames.append((self.free_at + late, frame))

    def deliver(self, now):
        while self.frames and self.frames[0][0] <= now:
            try:
                os.write(self.target, self.frames.popleft()[1])
            except OSError:
                pass  # The device is down.


ways = {}
for line in range(int(lines)):
    home, internet = tap(f'a{line}'), tap(f'b{line}')
    ways[home], ways[internet] = Way(internet, up), Way(home, down)
print('ready', flush=True)
while True:
    due = [way.frames[0][0] for way in ways.values() if way.frames]
    readable = select.select([0, *ways], [], [], max(0.001, min(due) - time.monotonic()) if due else None)[0]
    now = time.monotonic()
    for fd in readable:
        if fd == 0:
            sys.exit()
        try:
            while True:
                ways[fd].take(os.read(fd, 2048), now)
        except BlockingIOError:
            pass
    for way in ways.values():
        way.deliver(now)
