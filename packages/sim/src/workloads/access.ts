/**
 * Simulates users who get rights, use them and lose them. Each host authorises requests by its own state, which may be
 * stale.
 */
import type { Random } from '@n3x/core/base/random';
import { isOutdated } from '@n3x/core/machine/permit';
import { SOCKET_PRINCIPAL } from '@n3x/core/model/user/actor';
import { type AccessChecker, senderText } from '../checkers/access.ts';
import type { Sender } from '../checkers/access-model.ts';
import type { Trace } from '../trace/trace.ts';
import type { CommandDone } from '../world/host-clients.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { AccessRequests } from './access-requests.ts';
import { admit, type RoutedCommand } from './admission.ts';
import { RecurringActivity } from './recurring.ts';

/** Mean time between two groups of requests, in ms. */
const PAUSE_MS = 40;
/** Time limit for an attempt, in ms. */
const TIMEOUT_MS = 5_000;
/** Maximum number of attempts at one request. */
const ATTEMPTS_MAX = 4;
/** Maximum number of requests that wait for an answer. */
const WAITING_MAX = 96;
/** Largest difference between two wall clocks at the start, in ms. It exceeds the lifetime of some keys. */
const SKEW_MS = 1_500;

interface Request {
  readonly id: string;
  readonly sender: Sender;
  readonly command: RoutedCommand;
}

/** Sends requests until it must stop. */
export class AccessClients extends RecurringActivity {
  readonly counts = { refusedByHosts: 0, checkedAgain: 0 };
  readonly #trace: Trace;
  readonly #checker: AccessChecker;
  readonly #requests: AccessRequests;
  #sequence = 1;
  #waiting = 0;

  constructor(world: World, random: Random, trace: Trace, checker: AccessChecker) {
    super(world, random, PAUSE_MS);
    this.#trace = trace;
    this.#checker = checker;
    this.#requests = new AccessRequests(random.fork('requests'));
  }

  /** Begins. Simulated wall clocks start hours apart, so it first moves them close together. */
  override start(): void {
    const latestMs = Math.max(...this.world.hosts.map(({ clock }) => clock.wallMs));
    for (const { clock } of this.world.hosts) clock.jumpWall(latestMs - clock.wallMs + this.random.below(SKEW_MS));
    super.start();
  }

  protected step(): void {
    if (this.#waiting >= WAITING_MAX) return;
    const state = this.#anyHost()?.loop?.state;
    if (state?.cluster === undefined) return;
    for (const { sender, commands } of this.#requests.next(state)) {
      const host = this.#anyHost();
      for (const command of commands) {
        const id = `access.${this.#sequence++}`;
        this.#checker.recordSender(id, sender);
        this.#attempt({ id, sender, command }, host, 1);
      }
    }
  }

  #attempt(request: Request, host: SimulatedHost | undefined, attempt: number): void {
    const { id, sender, command } = request;
    const state = host?.loop?.state;
    if (host === undefined || state === undefined || host.isStalled || this.isStopping) return;
    const requester =
      sender === 'socket' ? { principal: SOCKET_PRINCIPAL } : admit(state, host.clock.wallMs, sender, command);
    const decision = `${host.name} ${requester === undefined ? 'refuses' : 'allows'} ${id} at index ${state.index}`;
    this.#trace.record({ type: 'note', text: `${decision}: ${senderText(sender)} asks for ${commandText(command)}` });
    if (requester === undefined) {
      this.counts.refusedByHosts++;
      return;
    }
    const done: CommandDone = (outcome) => {
      this.#waiting--;
      const result = outcome?.type === 'result' ? outcome.result : undefined;
      // Retry only if there was no result, or the permit was outdated.
      if (attempt === ATTEMPTS_MAX || (result !== undefined && (result.ok || !isOutdated(result.error)))) return;
      if (result !== undefined) this.counts.checkedAgain++;
      // If the permit (the facts behind the host's decision) was outdated, the same host checks the request again. A
      // client without an answer asks any host.
      const again = (): void => this.#attempt(request, result === undefined ? this.#anyHost() : host, attempt + 1);
      this.world.timeline.after(0, again);
    };
    this.#waiting++;
    host.command(id, command, TIMEOUT_MS, done, requester);
  }

  #anyHost(): SimulatedHost | undefined {
    const up = this.world.hosts.filter((host) => host.isUp);
    return up[this.random.below(Math.max(1, up.length))];
  }
}

function commandText(command: RoutedCommand): string {
  const words: (string | undefined)[] = [command.type];
  if ('name' in command) words.push(command.name);
  if ('id' in command) words.push(command.id);
  if ('grant' in command) words.push(command.grant?.role, command.grant?.project);
  if ('secretHash' in command) words.push(`as key ${command.secretHash.slice(0, 16)}`);
  if ('disabled' in command) words.push(command.disabled ? 'disabled' : 'enabled');
  if ('approve' in command) words.push(`with ${command.approve?.sources.join()}`);
  if ('withdraw' in command) words.push(`without ${command.withdraw?.sources.join()}`);
  if (command.type === 'vmCreate' && command.spec.source.kind === 'flake') words.push(command.spec.source.ref);
  return words.filter((word) => word !== undefined).join(' ');
}
