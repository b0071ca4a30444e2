"""Carries Ethernet frames between the tap devices aN (a home) and bN (the internet), with delay, loss and a rate.

Its argument is the number of lines. Each line of its input is a JSON list with the settings of all lines, and it answers
with the counters of their uplinks. It ends with its input. It is in Python, because Node cannot open a tap device.
"""
import collections, fcntl, json, os, random, select, struct, sys, time

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


def tap(name):
    fd = os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack('16sH22x', name.encode(), TAP_WITHOUT_HEADER))
    return fd


class Way:
    def __init__(self, target):
        self.target, self.free_at, self.bytes, self.frames = target, 0, 0, collections.deque()

    def set(self, quality, mbit):
        # A packet between two hosts passes two ways, and its round trip four.
        self.delay, self.jitter, self.loss = quality['rttMs'] / 4000, quality['jitterMs'] / 2000, quality['loss'] / 2
        self.rate, self.buffer = mbit * 125_000, quality['bufferMs'] / 1000

    def take(self, frame, now):
        if self.free_at - now > self.buffer or random.random() < self.loss:
            return
        self.bytes += len(frame)
        self.free_at = max(self.free_at, now) + len(frame) / self.rate
        self.frames.append((self.free_at + self.delay + self.jitter * (2 * random.random() - 1), frame))

    def deliver(self, now):
        while self.frames and self.frames[0][0] <= now:
            try:
                os.write(self.target, self.frames.popleft()[1])
            except OSError:
                pass  # The device is down.


def answer(now):
    for (up, down), quality in zip(lines, json.loads(sys.stdin.readline() or sys.exit())):
        up.set(quality, quality['uplinkMbit'])
        down.set(quality, quality['downlinkMbit'])
    print(json.dumps([{'bytes': up.bytes, 'queuedMs': 1000 * max(0, up.free_at - now)} for up, _ in lines]), flush=True)


ways, lines = {}, []
for line in range(int(sys.argv[1])):
    home, internet = tap(f'a{line}'), tap(f'b{line}')
    lines.append((Way(internet), Way(home)))
    ways[home], ways[internet] = lines[-1]
while True:
    due = [way.frames[0][0] for way in ways.values() if way.frames]
    readable = select.select([0, *ways], [], [], max(0.001, min(due) - time.monotonic()) if due else None)[0]
    now = time.monotonic()
    for fd in readable:
        if fd == 0:
            answer(now)
            continue
        try:
            while True:
                ways[fd].take(os.read(fd, 2048), now)
        except BlockingIOError:
            pass
    for way in ways.values():
        way.deliver(now)
