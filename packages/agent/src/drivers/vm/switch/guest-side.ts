/**
 * Drives a switch from inside the guest, by running `guest-switch.sh` through the guest agent. A switch activates a new
 * NixOS system in a running guest. Root in the guest controls the answers, so they are truncated and validated.
 */
import { backoffDelay } from '@n3x/core/base/backoff';
import { UNITS_FUNCTIONS } from '@n3x/core/guest/boot-problems';
import { FAILED_UNITS_MAX, UNIT_NAME } from '@n3x/core/model/vm/console-signs';
import type { ObservedSwitch, SwitchTimes } from '@n3x/core/ports/switch';
import { scriptText } from '../../../base/inline-script.ts';
import { pause } from '../../../base/waiting.ts';
import { AgentFailure, type GuestAgent, unlessRefused } from '../../guest-agent/client.ts';
import { guestText } from '../../guest-agent/commands.ts';
import { type GuestProcess, withAgent } from '../../guest-agent/port.ts';
import { CommandRefused } from '../../qmp/request.ts';
import { READ_ACTIVATION } from '../../system/read-activation.ts';
import { listeningPorts } from './open-ports.ts';

const SCRIPT = [READ_ACTIVATION, UNITS_FUNCTIONS, scriptText(new URL('guest-switch.sh', import.meta.url))].join('\n');
/** The directory in the guest that holds the files of all switches. */
const GUEST_DIRECTORY = '/run/n3x-switch';

/** Time limits in ms for one exchange with the guest agent, and for one that only reads. */
const EXCHANGE_TIMEOUT_MS = 60_000;
const READ_TIMEOUT_MS = 10_000;
/** Time in ms for all attempts at one call. It outlasts a freeze of the guest's file systems. */
const RETRY_LIMIT_MS = 90_000;
/** Time in ms for all attempts while no agent has the port open. An agent that restarts is back by then. */
const NO_AGENT_MS = 5_000;

const IMPORT_MODULE_HINT = "import n3x's nixosModules.guest-switch into a guest from your own flake";

/** Thrown when a guest cannot switch live and must reboot instead. The message is worded to follow "because". */
export class CannotSwitch extends Error {}

/** What a guest has noted about a switch. */
export interface GuestLog extends Pick<ObservedSwitch, 'problem' | 'units' | 'skipped'> {
  /**
   * - `interrupted`: the timer that reverts the switch was never armed.
   * - `activating`: the timer is armed, and the activation has not ended.
   * - `refused`: nothing was activated.
   * - `trial`: the activation has ended, and the timer still runs.
   * - `kept`, `reverted`: the timer was cancelled, or has fired.
   */
  readonly phase: 'interrupted' | 'activating' | 'refused' | 'trial' | 'kept' | 'reverted';
}

/** Reads the lines that `guest-switch.sh` describes. */
export function readLog(text: string): GuestLog {
  // The last line may be unfinished.
  const lines = text.split('\n').slice(0, -1);
  const restOfLine = (word: string) => lines.find((line) => `${line} `.startsWith(`${word} `))?.slice(word.length + 1);
  const has = (word: string) => restOfLine(word) !== undefined;
  const unitsAfter = (word: string) => (restOfLine(word) ?? '').split(' ').filter((name) => UNIT_NAME.test(name));
  const textAfter = (word: string) => (has(word) ? guestText(restOfLine(word) ?? '') : undefined);
  if (has('refused')) return { phase: 'refused', problem: textAfter('refused') };
  if (has('reverted')) return { phase: 'reverted' };
  if (!has('ended')) return { phase: has('armed') ? 'activating' : 'interrupted' };
  const failedBefore = unitsAfter('old').slice(0, FAILED_UNITS_MAX);
  const failed = [...unitsAfter('new'), ...failedBefore].slice(0, FAILED_UNITS_MAX);
  const skipped = unitsAfter('skipped').slice(0, FAILED_UNITS_MAX);
  const phase = has('kept') ? 'kept' : 'trial';
  return { phase, units: { failed, failedBefore }, skipped, problem: textAfter('problem') };
}

/**
 * Runs `work`, or throws `Busy` if the guest's file systems are frozen. A frozen guest refuses most commands, which
 * must not be mistaken for a missing file or a blocked command.
 */
async function whenThawed<T>(agent: GuestAgent, work: () => Promise<T>): Promise<T> {
  if ((await unlessRefused(agent.execute('guest-fsfreeze-status'))) === 'frozen') throw new AgentFailure('Busy');
  return await work();
}

/** One switch in one guest. Every call may be repeated, and rejects with {@link CannotSwitch} unless it says otherwise. */
export class GuestSide {
  readonly #guest: GuestProcess;
  readonly #id: string;
  readonly #signal: AbortSignal;
  #nextPart = 0;

  /** `id` has only letters and digits. */
  constructor(guest: GuestProcess, id: string, signal: AbortSignal) {
    this.#guest = guest;
    this.#id = id;
    this.#signal = signal;
  }

  /**
   * Installs the script in the guest, for a switch to the system `to`. Returns which of the store paths in `names` the
   * guest lacks (`missing`), and its free space for them in bytes (`room`).
   */
  async prepare(
    to: string,
    times: SwitchTimes,
    names: readonly string[],
  ): Promise<{ missing: string[]; room: number }> {
    const file = `${GUEST_DIRECTORY}/${this.#id}.sh`;
    const reply = await this.#run(`PATH=/run/booted-system/sw/bin:$PATH
mkdir -p -m 700 ${GUEST_DIRECTORY} && cat >${file} <<'N3X_END' || exit
here=${GUEST_DIRECTORY} id=${this.#id} to=${to} activation=${times.activationSeconds} seconds=${times.timerSeconds} units_max=${FAILED_UNITS_MAX}
${SCRIPT}
N3X_END
exec /bin/sh ${file} prepare <<'N3X_END'
${[...names, 'N3X_END'].join('\n')}
`);
    const [first = '', ...rest] = reply.split('\n');
    if (first === 'unable')
      throw new CannotSwitch(`its running system lacks system.switch.enable: ${IMPORT_MODULE_HINT}`);
    if (first === 'writable') throw new CannotSwitch('its store has a writable overlay');
    const room = /^room (\d{1,15})$/.exec(first)?.[1];
    if (room === undefined) throw new CannotSwitch('its guest agent has sent no valid answer');
    // A guest gets nothing but the closure of its system, whatever it asks for.
    const lacking = new Set(rest);
    return { missing: names.filter((name) => lacking.has(name)), room: Number(room) };
  }

  /** Sends the next part of the archive. Each has its own file, so a repetition does no harm. */
  async send(part: Buffer): Promise<void> {
    const path = `${GUEST_DIRECTORY}/parts/${this.#id}.${String(this.#nextPart++).padStart(7, '0')}`;
    await this.#withRetries((agent) => agent.write(path, part));
  }

  /** The TCP ports on which the guest listens for other machines. */
  async listening(): Promise<number[]> {
    const script =
      "PATH=/run/booted-system/sw/bin:$PATH; grep -hs ' 0A ' /proc/net/tcp /proc/net/tcp6 | cut -c 1-100 | head -n 256";
    return listeningPorts(await this.#run(script));
  }

  /** Arms the timer that reverts the switch, and starts the activation. */
  async begin(): Promise<void> {
    await this.#run(`exec /bin/sh ${GUEST_DIRECTORY}/${this.#id}.sh begin`);
  }

  /** Cancels the timer, unless it has fired. {@link GuestSide.read} tells which. */
  async keep(): Promise<void> {
    await this.#run(`exec /bin/sh ${GUEST_DIRECTORY}/${this.#id}.sh keep`);
  }

  /** Reads the guest's log of the switch, without retries. Rejects with an `AgentFailure`. */
  async read(): Promise<GuestLog> {
    const path = `${GUEST_DIRECTORY}/${this.#id}.log`;
    const text = await withAgent(this.#guest, READ_TIMEOUT_MS, (agent) =>
      whenThawed(agent, () => unlessRefused(agent.read(path))),
    );
    return readLog(text ?? '');
  }

  async #run(script: string): Promise<string> {
    // Start and wait in separate exchanges, so that a retry after a freeze does not start a second script.
    const pid = await this.#withRetries((agent) => agent.start(script));
    const { code, said, output } = await this.#withRetries((agent) => agent.ended(pid));
    if (code !== 0)
      throw new CannotSwitch(`a script of the switch has failed in the guest: ${said || 'no reason given'}`);
    return output;
  }

  async #withRetries<T>(work: (agent: GuestAgent) => Promise<T>): Promise<T> {
    const beganMs = performance.now();
    for (let attempts = 1; ; attempts += 1) {
      this.#signal.throwIfAborted();
      try {
        return await withAgent(this.#guest, EXCHANGE_TIMEOUT_MS, (agent) => whenThawed(agent, () => work(agent)));
      } catch (error) {
        const why = reasonToGiveUp(error, performance.now() - beganMs);
        if (why !== undefined) throw new CannotSwitch(why, { cause: error });
      }
      await pause(backoffDelay(attempts, [100, 2000]), this.#signal);
    }
  }
}

/**
 * Returns why to stop retrying, or undefined if another attempt may succeed. Throws any error that does not come from
 * the agent.
 */
function reasonToGiveUp(error: unknown, waitedMs: number): string | undefined {
  if (error instanceof CommandRefused) return `its guest agent refuses: ${error.message}`;
  if (!(error instanceof AgentFailure)) throw error;
  if (error.code === 'NoPort') return `its runner has no port for a guest agent: ${IMPORT_MODULE_HINT}`;
  if (error.code === 'NoAgent') return waitedMs < NO_AGENT_MS ? undefined : 'no guest agent runs in it';
  return error.code !== 'BadAnswer' && waitedMs < RETRY_LIMIT_MS ? undefined : error.message;
}
