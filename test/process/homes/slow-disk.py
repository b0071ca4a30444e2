"""Shows an image at another path through FUSE, for a loop device that is as slow as an SD card.

Arguments: the image, the path, the ms of a flush, and bytes a second. It serves one request at a time.
The numbers and layouts are those of <linux/fuse.h>.
"""
import ctypes, errno, os, stat, struct, sys, time

GETATTR, SETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, FLUSH, INIT = 3, 4, 14, 15, 16, 18, 20, 25, 26
UNANSWERED = (2, 36, 42)
BIG_WRITES, MAX_PAGES, DIRECT_IO, CLONE_NEWNS = 1 << 5, 1 << 22, 1, 0x20000
WRITE_BYTES = 1 << 20

image, fuse, libc = os.open(sys.argv[1], os.O_RDWR), os.open('/dev/fuse', os.O_RDWR), ctypes.CDLL(None)
flush_s, rate = float(sys.argv[3]) / 1000, float(sys.argv[4])
options = f'fd={fuse},rootmode=100000,user_id=0,group_id=0,allow_other'.encode()
# It leaves the test's mounts: as their last holder it would wait for itself to flush them.
if libc.mount(b'slow', sys.argv[2].encode(), b'fuse', 0, options) or libc.unshare(CLONE_NEWNS):
    sys.exit('FUSE cannot be mounted')
print('ready', flush=True)
free_at, is_dirty = 0, False


def take(seconds):
    global free_at
    now = time.monotonic()
    free_at = max(free_at, now) + seconds
    if free_at - now > 0.001:
        time.sleep(free_at - now)


def serve(operation, body):
    global is_dirty
    if operation == INIT:
        return struct.pack('4I4xI4xH34x', 7, 31, 0, BIG_WRITES | MAX_PAGES, WRITE_BYTES, WRITE_BYTES >> 12)
    if operation in (GETATTR, SETATTR):
        return struct.pack('Q8x2Q44x2I20x', 10**6, 1, os.fstat(image).st_size, stat.S_IFREG | 0o600, 1)
    if operation == OPEN:
        return struct.pack('8xI4x', DIRECT_IO)
    if operation in (READ, WRITE):
        offset, size = struct.unpack_from('8xQI', body)
        take(size / rate)
        if operation == READ:
            return os.pread(image, size, offset)
        is_dirty = True
        return struct.pack('I4x', os.pwrite(image, body[40:], offset))
    if operation == FSYNC and is_dirty:
        is_dirty = False
        take(flush_s)
    return b'' if operation in (FSYNC, FLUSH, RELEASE) else None


request = memoryview(bytearray(WRITE_BYTES + 8192))
while True:
    os.readv(fuse, [request])
    length, operation, unique = struct.unpack_from('IIQ', request)
    if operation not in UNANSWERED:
        reply = serve(operation, request[40:length])
        head = struct.pack('IiQ', 16 + len(reply or b''), -errno.ENOSYS if reply is None else 0, unique)
        os.writev(fuse, [head, reply or b''])
