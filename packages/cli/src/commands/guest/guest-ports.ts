/** Opens connections to the ports of a VM, also across its restarts and moves. */
import type { Duplex } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { isDenial } from '../../sdk/client/answers.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { TUNNEL_UPGRADE } from '../../sdk/operations/operations.ts';
import { OPEN_MS, UP_PHASES } from './login.ts';
import { openSshPorts, type SshPorts, type SshPortsOptions } from './ssh-ports.ts';

/** Time in ms that a connection waits for a VM that restarts or moves. */
const CONNECT_WAIT_MS = 60_000;
const RETRY_MS = 500;
/** Maximum number of tunnels that are being opened at once. A host limits the TLS handshakes from one address. */
const OPENING_MAX = 6;

/**
 * Whether the error rules out later connections too, for example because the VM was deleted or the caller's access has
 * ended.
 */
export function isFatal(error: unknown): boolean {
  // An error that comes neither from the cluster nor from the connection is a bug.
  if (!(error instanceof N3xError)) return !(error instanceof ConnectionError);
  // A `notFound` for a VM that still has a `phase` does not mean that it was deleted.
  return (
    (error.code === ERROR_CODES.notFound && error.details?.['kind'] === 'vm' && !('phase' in error.details)) ||
    isDenial(error)
  );
}

/**
 * Whether the guest refused the connection. A port that is merely silent does not count, because a busy service may
 * answer later.
 */
function isClosedPort(error: unknown): boolean {
  // `ways` in the details shows that n3xd has tried to reach the guest.
  return error instanceof N3xError && 'ways' in (error.details ?? {}) && error.details?.['silent'] !== true;
}

/** Identifies one boot of a VM. */
const bootIdOf = ({ uid, assignment, status }: VmView): string => `${uid} ${assignment?.epoch} ${status.pid}`;

/**
 * Connects to the ports of one VM: through ssh once {@link GuestPorts.logIn} has succeeded, and otherwise through the
 * guest's network.
 */
export class GuestPorts {
  readonly #context: Context;
  readonly #name: string;
  readonly #options: SshPortsOptions;
  #ssh: SshPorts | undefined;
  /** The boot that ssh is logged into. */
  #loggedInBoot = '';
  readonly #closed = new AbortController();
  /** The last `OPENING_MAX` attempts to open a tunnel. A new one waits for the oldest. */
  readonly #opening: Promise<unknown>[] = [];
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
    this.#loggedInBoot = bootIdOf(vm);
    if (this.#closed.signal.aborted) this.#ssh.close();
  }

  /**
   * Connects to a port. While the VM is unavailable, it retries until the time limit, or until `stillWanted` returns
   * false.
   */
  async connect(port: number, stillWanted: (why: unknown) => boolean): Promise<Duplex> {
    const deadline = new Deadline(this.#context.timeoutMs ?? CONNECT_WAIT_MS);
    for (;;) {
      try {
        this.#preparing ??= this.#prepare().finally(() => {
          this.#preparing = undefined;
        });
        await this.#preparing;
        if (this.#ssh !== undefined) return await this.#ssh.connect(port);
        return await this.#tunnel(port, deadline);
      } catch (error) {
        if (isClosedPort(error) || isFatal(error) || deadline.remainingMs() <= RETRY_MS || !stillWanted(error))
          throw error;
      }
      await pause(RETRY_MS);
    }
  }

  #tunnel(port: number, deadline: Deadline): Promise<Duplex> {
    const open = async (): Promise<Duplex> => {
      if (deadline.remainingMs() <= 0) throw new N3xError(ERROR_CODES.timeout, 'too many connections are waiting');
      const options = { params: { name: this.#name }, query: { port }, signal: this.#closed.signal };
      return (await this.#context.client.upgrade('openVmTunnel', TUNNEL_UPGRADE, options)).stream;
    };
    const oldest = this.#opening.length < OPENING_MAX ? undefined : this.#opening.shift();
    const opening = oldest?.then(open, open) ?? open();
    this.#opening.push(opening);
    return opening;
  }

  /** Ends ssh and all attempts. */
  close(): void {
    this.#closed.abort();
    this.#ssh?.close();
  }

  /**
   * Checks that the guest is running, and logs in again if ssh has ended or the guest has rebooted. A guest can stop
   * without ssh noticing.
   */
  async #prepare(): Promise<void> {
    const vm = await this.#context.call('getVm', {
      deadline: new Deadline(OPEN_MS),
      signal: this.#closed.signal,
      params: { name: this.#name },
      query: { consistency: 'stale' },
    });
    if (!UP_PHASES.has(vm.phase)) throw new N3xError(ERROR_CODES.refused, `vm ${vm.name} is ${vm.phase}`);
    if (this.#ssh !== undefined && (!this.#ssh.isOpen() || this.#loggedInBoot !== bootIdOf(vm))) await this.logIn(vm);
  }
}
