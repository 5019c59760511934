// A library for LD_PRELOAD that makes the monotonic clock run SLOWDOWN times slower, together
// with the timeouts of tokio (epoll_wait) and of Rust's locks and channels (futex).
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>

#define SECOND_NS 1000000000L
// The function that this library hides. Other libraries can call it before a constructor has run.
#define REAL(name) \
  ({ static __typeof__(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })

int clock_gettime(clockid_t clock, struct timespec *time) {
  int status = REAL(clock_gettime)(clock, time);
  if (status == 0 && clock == CLOCK_MONOTONIC) {
    time->tv_nsec = (time->tv_sec % SLOWDOWN * SECOND_NS + time->tv_nsec) / SLOWDOWN;
    time->tv_sec /= SLOWDOWN;
  }
  return status;
}

int epoll_wait(int poll, struct epoll_event *events, int count, int timeout_ms) {
  if (timeout_ms > 0 && timeout_ms < INT_MAX / SLOWDOWN) timeout_ms *= SLOWDOWN;
  return REAL(epoll_wait)(poll, events, count, timeout_ms);
}

long syscall(long number, ...) {
  long words[6];
  va_list list;
  va_start(list, number);
  for (int n = 0; n < 6; n++) words[n] = va_arg(list, long);
  va_end(list);

  // The clock starts at zero, so durations and deadlines are scaled alike.
  struct timespec scaled, *timeout = (struct timespec *)words[3];
  int operation = words[1] & ~FUTEX_PRIVATE_FLAG;
  if (number == SYS_futex && (operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET) &&
      timeout && timeout->tv_sec < INT_MAX) {
    scaled.tv_sec = timeout->tv_sec * SLOWDOWN + timeout->tv_nsec * SLOWDOWN / SECOND_NS;
    scaled.tv_nsec = timeout->tv_nsec * SLOWDOWN % SECOND_NS;
    words[3] = (long)&scaled;
  }
  return REAL(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}
