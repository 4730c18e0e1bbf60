/** Changes the script that starts a runner's hypervisor, without a new build. */
import { shellWord } from '../base/shell.ts';

/** Linux allows one argument of a program 128 KiB, and the script becomes one. */
const SCRIPT_CHARACTERS_MAX = 30_000;
/** A line that replaces the shell with a program. One that only opens descriptors does not. */
const EXEC = /^[ \t]*exec[ \t]+(?![\d{<>])/gm;

/** A script whose last `exec` starts the hypervisor. */
export interface StartScript {
  /** The words of its first line. */
  readonly shell: readonly string[];
  /** All before that `exec`. */
  readonly preparation: string;
  /** All after it. */
  readonly command: string;
}

/** Undefined for a script of another form. */
export function parseStartScript(text: string): StartScript | undefined {
  const shell = /^#! *(\S*\/(?:env +)?(?:ba)?sh(?: +-[eu]+)?)$/m
    .exec(text.slice(0, text.indexOf('\n')))?.[1]
    ?.split(/ +/);
  const exec = [...text.matchAll(EXEC)].at(-1);
  if (shell === undefined || exec === undefined || text.length > SCRIPT_CHARACTERS_MAX) return undefined;
  return { shell, preparation: text.slice(0, exec.index), command: text.slice(exec.index + exec[0].length) };
}

/**
 * Returns a script for `sh` that takes the path of a runner's program. If that is `original`, it runs `script` with
 * `wrappers` in front of the hypervisor. Each is a command that becomes the program in its further arguments. Any other
 * runner starts as it is, and so does this one when a program of the wrappers is gone.
 */
export function wrappedScript(
  original: string,
  { shell, preparation, command }: StartScript,
  wrappers: readonly (readonly string[])[],
  programs: readonly string[],
): string {
  const line = (words: readonly string[]) => words.map(shellWord).join(' ');
  // The command may begin with an option of `exec`, so a shell takes the last step too.
  const text = `${preparation}exec ${line([...wrappers.flat(), ...shell, '-c', 'exec "$@"', 'microvm-run'])} ${command}`;
  const conditions = [`[ "$1" -ef ${shellWord(original)} ]`, ...programs.map((one) => `[ -x ${shellWord(one)} ]`)];
  return `# Written by n3xd before each start.
${conditions.join(' && ')} || exec "$@"
exec ${line([...shell, '-c', text])} "$@"
`;
}
