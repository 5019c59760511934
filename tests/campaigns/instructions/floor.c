// One process in the chain of floor.py:
//
//   floor FILE SYNC_DELAY_MS CALLER [NEXT]
//
// CALLER and NEXT are descriptors of sockets. It passes each request on to NEXT, syncs it to FILE
// unless that is "-", waits for the response of NEXT, and responds. It exits when CALLER closes.
#include <err.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MESSAGE_BYTES = 256, FILE_BYTES = 16 << 20 };

static void require(int condition, const char *what) {
  if (!condition) err(1, "%s", what);
}

// Overwriting allocated blocks changes no metadata, which makes a sync as cheap as it can be.
static int open_filled(const char *path) {
  static char zeros[FILE_BYTES];
  int file = open(path, O_CREAT | O_WRONLY, 0600);
  require(file >= 0 && write(file, zeros, FILE_BYTES) == FILE_BYTES && fsync(file) == 0, path);
  return file;
}

int main(int count, char **words) {
  int file = strcmp(words[1], "-") ? open_filled(words[1]) : -1;
  int delay_ms = atoi(words[2]), caller = atoi(words[3]), next = count > 4 ? atoi(words[4]) : -1;
  char message[MESSAGE_BYTES];
  for (long at = 0; recv(caller, message, MESSAGE_BYTES, MSG_WAITALL) > 0; at += MESSAGE_BYTES) {
    if (next >= 0) require(write(next, message, MESSAGE_BYTES) > 0, "passing a request on");
    if (file >= 0) {
      require(pwrite(file, message, MESSAGE_BYTES, at % FILE_BYTES) > 0, words[1]);
      if (delay_ms) usleep(delay_ms * 1000);
      require(fdatasync(file) == 0, words[1]);
    }
    if (next >= 0) require(recv(next, message, MESSAGE_BYTES, MSG_WAITALL) > 0, "awaiting a response");
    require(write(caller, message, MESSAGE_BYTES) > 0, "responding");
  }
}
