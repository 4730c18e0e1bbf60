/** Recognises that a tool has failed to load a kernel module. n3xd's systemd unit forbids loading modules. */

/** Matches the error messages of kmod's modprobe, which LVM passes on. */
const NOT_LOADED = /modprobe: (?:ERROR: could not insert '([\w-]+)'|(?:FATAL|WARNING): Module ([\w-]+) not found)/g;

/** Returns a message with advice if `stderr` shows that kernel modules could not be loaded. */
export function missingModules(stderr: string): string | undefined {
  const names = [...new Set([...stderr.matchAll(NOT_LOADED)].map(([, refused, absent]) => refused ?? absent))];
  if (names.length === 0) return undefined;
  const modules = names.length === 1 ? `module ${names[0]} is` : `modules ${names.join(' and ')} are`;
  return `the kernel ${modules} not loaded: run modprobe -a ${names.join(' ')}, also at each boot`;
}
