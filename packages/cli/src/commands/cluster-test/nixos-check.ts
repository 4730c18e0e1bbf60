/** The check of a generated NixOS VM: it is built and booted as by `vm create`, and takes a login as by `vm ssh`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { HostView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { vmRequest } from '../../sdk/requests/vm-request.ts';
import { openLogin, UNATTENDED_FLAGS } from '../guest/login.ts';
import { start } from '../guest/programs.ts';
import { type Guest, TEST_PRIORITY } from './guests.ts';
import { failed, type Outcome, ok, secondsText } from './results.ts';
import type { TestRun } from './trial.ts';

/** Returns the path of the test's private ssh key, and generates the key on first use. */
async function sshKey({ context, scratch }: TestRun): Promise<string> {
  const path = join(scratch, 'key');
  if (existsSync(path)) return path;
  const args = ['-q', '-t', 'ed25519', '-N', '', '-C', 'n3x-test', '-f', path];
  const program = start(context.terminal, 'ssh-keygen', args, { stdio: ['ignore', 'ignore', 'pipe'] });
  if ((await program.ended) === 0) return path;
  throw new N3xError(ERROR_CODES.driver, `ssh-keygen has failed: ${program.said()}`);
}

/** Why a login fails. Undefined if it works. */
async function loginProblem({ context }: TestRun, guest: Guest, identity: string): Promise<string | undefined> {
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  const login = await openLogin(context, guest.vm, { user: 'root', identity }, deadline);
  try {
    const args = login.argumentsFor([...UNATTENDED_FLAGS, '-n', '-o', 'BatchMode=yes'], ['true']);
    const timeout = Math.ceil(deadline.remainingMs()) + 1;
    const program = start(context.terminal, 'ssh', args, { stdio: ['ignore', 'ignore', 'pipe'], timeout });
    return (await program.ended) === 0 ? undefined : program.said() || 'ssh got no answer';
  } finally {
    login.close();
  }
}

/** Builds and boots a NixOS guest on a host, and logs in. */
export async function checkNixos(trial: TestRun, host: HostView): Promise<Outcome> {
  const { context, guests } = trial;
  const key = await sshKey(trial);
  const request = await vmRequest(guests.nextName(), { start: true, sshKey: [`${key}.pub`] }, context.pathBase);
  const spec = { ...request.spec, priority: TEST_PRIORITY, placement: { strategy: 'manual' } } as const;
  const guest = await guests.bootOn(host.name, { ...request, spec });
  try {
    const problem = await loginProblem(trial, guest, key);
    if (problem !== undefined) return failed(`the guest has booted, but the ssh login fails: ${problem}`);
    return ok(`built and ready after ${secondsText(guest.bootMs)}, and accepted an ssh login`, {
      bootMs: guest.bootMs,
    });
  } finally {
    await guest.discard();
  }
}
