/*
 * Writes blocks to a disk, in order and past the guest's cache: `write-disk DEVICE BYTES SECONDS each|end`. It syncs after
 * each block or at the end, and prints the blocks per second. dd would spend most of that time on reading its input.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

int main(int argc, char **argv) {
  if (argc != 5) errx(2, "usage: write-disk DEVICE BYTES SECONDS each|end");
  long bytes = atol(argv[2]);
  double seconds = atof(argv[3]);
  int disk = open(argv[1], O_WRONLY | O_DIRECT | (strcmp(argv[4], "each") == 0 ? O_DSYNC : 0));
  char *block = aligned_alloc(4096, bytes);
  if (disk < 0 || block == NULL) err(1, "%s", argv[1]);
  /* QEMU may skip zeros. */
  memset(block, 'x', bytes);
  long blocks = lseek(disk, 0, SEEK_END) / bytes;
  long count = 0;
  double began = now();
  for (; now() - began < seconds; count++) {
    if (pwrite(disk, block, bytes, count % blocks * bytes) != bytes) err(1, "write");
  }
  if (fdatasync(disk) != 0) err(1, "sync");
  printf("%f\n", count / (now() - began));
}
