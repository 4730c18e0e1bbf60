/** Recognises that a tool has failed to load a module of the kernel, which n3xd's unit forbids. */

/** The words of modprobe from kmod. LVM passes them on. */
const NOT_LOADED = /modprobe: (?:ERROR: could not insert '([\w-]+)'|(?:FATAL|WARNING): Module ([\w-]+) not found)/g;

/** The message with a way out, if that is why the tool has failed. */
export function missingModules(stderr: string): string | undefined {
  const names = [...new Set([...stderr.matchAll(NOT_LOADED)].map(([, refused, absent]) => refused ?? absent))];
  if (names.length === 0) return undefined;
  const modules = names.length === 1 ? `module ${names[0]} is` : `modules ${names.join(' and ')} are`;
  return `the kernel ${modules} not loaded: run modprobe -a ${names.join(' ')}, also at each boot`;
}
