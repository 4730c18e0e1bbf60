/** Opens connections to ports of a VM, wherever and whenever it runs. */
import type { Duplex } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { isDenial } from '../../client/answers.ts';
import { ConnectionError } from '../../client/connection-error.ts';
import { Deadline } from '../../client/deadline.ts';
import { TUNNEL_UPGRADE } from '../../client/operations.ts';
import type { Context } from '../../context.ts';
import { OPEN_MS, UP } from './login.ts';
import { openSshPorts, type SshPorts, type SshPortsOptions } from './ssh-ports.ts';

/** Time in ms that a connection waits for a VM that restarts or moves. */
const HOLD_MS = 60_000;
const RETRY_MS = 500;

/** Whether no later connection can succeed either: the VM was deleted, or the caller's access has ended. */
export function isFinal(error: unknown): boolean {
  if (!(error instanceof N3xError)) return !(error instanceof ConnectionError);
  return (
    (error.code === ERROR_CODES.notFound && error.details?.['kind'] === 'vm' && !('phase' in error.details)) ||
    isDenial(error)
  );
}

const bootOf = ({ uid, assignment, status }: VmView): string => `${uid} ${assignment?.epoch} ${status.pid}`;

/** The ports of one VM. It uses the network until {@link GuestPorts.logIn} has succeeded. */
export class GuestPorts {
  readonly #context: Context;
  readonly #name: string;
  readonly #options: SshPortsOptions;
  #ssh: SshPorts | undefined;
  #boot = '';
  #isClosed = false;
  #preparing: Promise<void> | undefined;

  constructor(context: Context, name: string, options: SshPortsOptions) {
    this.#context = context;
    this.#name = name;
    this.#options = options;
  }

  /** Logs into this boot of the guest. */
  async logIn(vm: VmView): Promise<void> {
    this.#ssh?.close();
    this.#ssh = await openSshPorts(this.#context, vm, this.#options);
    this.#boot = bootOf(vm);
    if (this.#isClosed) this.#ssh.close();
  }

  /** A connection to a port. It waits for a VM that is away, while `stillWanted` agrees. */
  async connect(port: number, stillWanted: (why: unknown) => boolean): Promise<Duplex> {
    const { client, terminal, timeoutMs = HOLD_MS } = this.#context;
    const deadline = new Deadline(timeoutMs);
    for (;;) {
      try {
        this.#preparing ??= this.#prepare().finally(() => {
          this.#preparing = undefined;
        });
        await this.#preparing;
        if (this.#ssh !== undefined) return await this.#ssh.connect(port);
        const options = {
          params: { name: this.#name },
          query: { port },
          signal: terminal.interrupted,
          openMs: OPEN_MS,
        };
        return (await client.upgrade('openVmTunnel', TUNNEL_UPGRADE, options)).stream;
      } catch (error) {
        const isClosedPort = error instanceof N3xError && 'ways' in (error.details ?? {});
        if (isClosedPort || isFinal(error) || deadline.remainingMs() <= RETRY_MS || !stillWanted(error)) throw error;
      }
      await pause(RETRY_MS);
    }
  }

  /** Ends ssh. */
  close(): void {
    this.#isClosed = true;
    this.#ssh?.close();
  }

  /** Checks that the guest runs. A guest can end without a word to ssh, so a new boot always gets a new login. */
  async #prepare(): Promise<void> {
    const vm = await this.#context.client.call('getVm', {
      deadline: new Deadline(OPEN_MS),
      signal: this.#context.terminal.interrupted,
      params: { name: this.#name },
      query: { consistency: 'stale' },
    });
    if (!UP.has(vm.phase)) throw new N3xError(ERROR_CODES.refused, `vm ${vm.name} is ${vm.phase}`);
    if (this.#ssh !== undefined && (!this.#ssh.isOpen() || this.#boot !== bootOf(vm))) await this.logIn(vm);
  }
}
