/** The files by which n3xd adapts the start of a VM's hypervisor. ../vm/start/adapted-start.ts writes them. */
import type { Layout } from './layout.ts';

export const START_FILES = { script: 'n3x-run', keeper: 'n3x-keeper.pl', terminal: 'n3x-terminal.pl' } as const;

/** The command that starts the program of a VM's runner. */
export async function startCommand(layout: Layout, name: string, program: string): Promise<string[]> {
  const { script } = START_FILES;
  return (await layout.has(name, script)) ? ['/bin/sh', layout.path(name, script), program] : [program];
}
