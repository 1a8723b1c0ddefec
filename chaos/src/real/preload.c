/* An LD_PRELOAD library that injects faults into a node: it shifts the wall clock, and delays or fails syncs.
 *
 * The file that IPAM_CHAOS_CONTROL names contains a `struct control`, and writing to it changes the faults while the
 * node runs. Monotonic clocks are not affected, since no fault of a real host sets them. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

struct fault {
	_Atomic int64_t value; /* 0 while the fault is off */
	_Atomic int64_t hits;  /* the calls that the fault has changed, which the harness reads */
};

struct control {
	struct fault clock_offset_s; /* added to the wall clock */
	struct fault sync_delay_ms;  /* how long each sync takes at least */
	struct fault sync_fails;     /* each sync fails */
};

static struct control calm;
static struct control *control = &calm;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void begin(void)
{
	real_clock_gettime =
		(int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
	const char *path = getenv("IPAM_CHAOS_CONTROL");
	int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
	if (file < 0)
		return;
	void *mapped = mmap(NULL, sizeof(struct control), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	if (mapped != MAP_FAILED)
		control = mapped;
	close(file);
}

/* Returns the fault's value, and counts the call if the fault is on. */
static int64_t hit(struct fault *fault)
{
	int64_t value = atomic_load_explicit(&fault->value, memory_order_relaxed);
	if (value)
		atomic_fetch_add_explicit(&fault->hits, 1, memory_order_relaxed);
	return value;
}

static int real_clock(clockid_t clock, struct timespec *now)
{
	/* Libraries that begin before this one ask, too. */
	if (real_clock_gettime)
		return real_clock_gettime(clock, now);
	return (int)syscall(SYS_clock_gettime, clock, now);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	int failed = real_clock(clock, now);
	if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
		now->tv_sec += hit(&control->clock_offset_s);
	return failed;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
	struct timespec precise;
	(void)zone;
	if (clock_gettime(CLOCK_REALTIME, &precise))
		return -1;
	now->tv_sec = precise.tv_sec;
	now->tv_usec = precise.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *into)
{
	struct timespec now;
	if (clock_gettime(CLOCK_REALTIME, &now))
		return -1;
	if (into)
		*into = now.tv_sec;
	return now.tv_sec;
}

/* Takes its time; whether the sync is to fail. */
static int spoiled(void)
{
	int64_t delay = hit(&control->sync_delay_ms);
	if (delay > 0) {
		struct timespec left = { delay / 1000, delay % 1000 * 1000000 };
		while (nanosleep(&left, &left) && errno == EINTR)
			;
	}
	if (!hit(&control->sync_fails))
		return 0;
	errno = EIO;
	return 1;
}

int fsync(int file)
{
	return spoiled() ? -1 : (int)syscall(SYS_fsync, file);
}

int fdatasync(int file)
{
	return spoiled() ? -1 : (int)syscall(SYS_fdatasync, file);
}

int sync_file_range(int file, off64_t offset, off64_t bytes, unsigned int flags)
{
	return spoiled() ? -1 : (int)syscall(SYS_sync_file_range, file, offset, bytes, flags);
}
