/**
 * Shares the serial port of a guest's agent. The port serves one client at a time, so all callers in n3xd queue here. A
 * turn is one caller's place in that queue, and then its use of the port.
 */
import { AGENT_PORT } from '@n3x/core/guest/volume-care';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { connectOwned } from '../../base/owned-socket.ts';
import { controlSocket, flagValues, resolveProcessPath } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import { AgentFailure, GuestAgent } from './client.ts';

/** The names of the port: that in the flakes that n3x writes, and qemu-ga's default. */
const PORT_NAMES = [AGENT_PORT, 'org.qemu.guest_agent.0'];
/** Time in ms for QEMU to say whether the port is open. */
const QEMU_TIMEOUT_MS = 1000;

/** The process of a VM. */
export interface GuestProcess {
  readonly name: string;
  readonly pid: number;
}

type Work<T> = (agent: GuestAgent) => Promise<T>;

/**
 * One caller that waits for a port or uses it. With `givesWay`, {@link withAgentNow} may interrupt it. `hasAnswer`: the
 * agent has responded.
 */
interface Turn {
  readonly pid: number;
  readonly givesWay: boolean;
  readonly abort: AbortController;
  hasAnswer: boolean;
}

const queue = new KeyedQueue();
const turns = new Set<Turn>();
/** The reason with which an interrupted turn is aborted. Its caller then queues again. */
const INTERRUPTED = new AgentFailure('Busy');

/** The value of `key` in an option of QEMU, such as `socket,id=a,path=b`. */
function optionOf(option: string | undefined, key: string): string | undefined {
  return option
    ?.split(',')
    .find((part) => part.startsWith(`${key}=`))
    ?.slice(key.length + 1);
}

/** Asks QEMU why the agent cannot answer. Returns undefined if QEMU knows no reason. */
async function findObstacle(pid: number, chardev: string): Promise<'NoAgent' | 'Paused' | undefined> {
  const socket = await controlSocket(pid);
  if (socket === undefined) return undefined;
  using qmp = await Qmp.open(socket, QEMU_TIMEOUT_MS);
  const port = (await qmp.execute('query-chardev')).find(({ label }) => label === chardev);
  if (port?.['frontend-open'] === false) return 'NoAgent';
  return (await qmp.execute('query-status')).running ? undefined : 'Paused';
}

/**
 * Returns the path of the port's socket. Rejects immediately with an `AgentFailure` if QEMU knows that no answer can
 * come.
 */
export async function findOpenPort(pid: number): Promise<string> {
  const devices = await flagValues(pid, '-device');
  const [device] = PORT_NAMES.flatMap((name) => devices.filter((one) => optionOf(one, 'name') === name));
  const id = optionOf(device, 'chardev');
  const chardev = (await flagValues(pid, '-chardev')).find((one) => optionOf(one, 'id') === id);
  const path = optionOf(chardev, 'path');
  if (id === undefined || path === undefined) throw new AgentFailure('NoPort');
  // If QEMU is busy with another client, carry on: only a request to the agent can then show whether it answers.
  const obstacle = await findObstacle(pid, id).catch(() => undefined);
  if (obstacle !== undefined) throw new AgentFailure(obstacle);
  return resolveProcessPath(pid, path);
}

/**
 * Waits for the port, connects to the agent, and runs `work`. An abort ends the turn immediately, even during a wait.
 * `greetMs` limits the agent's first answer.
 */
async function runTurn<T>({ pid }: GuestProcess, turn: Turn, greetMs: number, work: Work<T>): Promise<T> {
  const { signal } = turn.abort;
  const aborted = new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  const use = async (): Promise<T> => {
    signal.throwIfAborted();
    const path = await findOpenPort(pid);
    const socket = await connectOwned({ path, pid }).catch((cause: unknown) => {
      throw new AgentFailure('NoAnswer', cause);
    });
    try {
      signal.throwIfAborted();
      signal.addEventListener('abort', () => socket.destroy());
      const agent = new GuestAgent(socket);
      await agent.synchronise(greetMs);
      turn.hasAnswer = true;
      return await work(agent);
    } finally {
      socket.destroy();
    }
  };
  turns.add(turn);
  try {
    return await Promise.race([aborted, queue.run(String(pid), () => Promise.race([aborted, use()]))]);
  } finally {
    turns.delete(turn);
  }
}

/**
 * Runs `work` with the agent, and rejects with an `AgentFailure` after `limitMs` in total. {@link withAgentNow} can
 * interrupt it. It then starts again, so `work` must be safe to repeat.
 */
export async function withAgent<T>(guest: GuestProcess, limitMs: number, work: Work<T>): Promise<T> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const turn: Turn = { pid: guest.pid, givesWay: true, abort: new AbortController(), hasAnswer: false };
    const giveUp = (): void => {
      // If the agent has answered another caller that holds the port, it is busy and not dead.
      const servesOther = [...turns].some((one) => one !== turn && one.pid === turn.pid && one.hasAnswer);
      turn.abort.abort(new AgentFailure(servesOther ? 'Busy' : 'NoAnswer'));
    };
    const timer = setTimeout(giveUp, Math.max(0, deadline - performance.now()));
    try {
      return await runTurn(guest, turn, limitMs, work);
    } catch (error) {
      if (error !== INTERRUPTED) throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}

/**
 * Runs `work` with priority, for a freeze or a shutdown: it interrupts all {@link withAgent} calls for this guest.
 * `greetMs` limits the agent's first answer.
 */
export function withAgentNow<T>(guest: GuestProcess, greetMs: number, work: Work<T>): Promise<T> {
  for (const { pid, givesWay, abort } of turns) if (pid === guest.pid && givesWay) abort.abort(INTERRUPTED);
  return runTurn(
    guest,
    { pid: guest.pid, givesWay: false, abort: new AbortController(), hasAnswer: false },
    greetMs,
    work,
  );
}

/** Whether the agent answers in time. An answer to other work counts, so a long snapshot makes no guest unhealthy. */
export function agentAnswers(guest: GuestProcess, limitMs: number): Promise<boolean> {
  return withAgent(guest, limitMs, async () => true).catch(
    (error: unknown) => error instanceof AgentFailure && error.code === 'Busy',
  );
}

/** Aborts all {@link withAgent} calls for a process. */
export function abortAgentWork(pid: number): void {
  for (const turn of turns) if (turn.pid === pid && turn.givesWay) turn.abort.abort(new AgentFailure('NoAnswer'));
}
