/** A cluster for tests of notifications: the real controller and workers, and receivers that answer as a test says. */
import { ChannelControl } from '../../control/channels.ts';
import { ChannelWorker } from '../../host/channels/worker.ts';
import type { Channel } from '../../model/channel/channel.ts';
import type { NotifyAction } from '../../ports/notify.ts';
import { withNextSteps } from '../../situation/notices.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { SAMPLE_START_MS, SampleCluster } from '../sample.ts';

/** A message that a host has begun to send. */
export type Sent = NotifyAction & { readonly hostId: number; readonly second: number };

/** Three hosts, of which the first leads, and a channel `ops` with the default of one minute. */
export class NotifyCluster extends SampleCluster {
  second = 0;
  readonly sent: Sent[] = [];
  /** Types of the commands that have changed something. */
  readonly effects = new Set<string>();
  /** The failure of a message, or undefined for a delivery. With null, the driver stays silent until `finish`. */
  answer: (sent: Sent) => string | undefined | null = () => undefined;
  /** Ends the last attempt that has no answer. */
  finish: () => void = () => undefined;
  #leader = { selfId: 1, control: new ChannelControl(withNextSteps) };
  readonly #workers = [1, 2, 3].map((id) => this.#worker(id));

  constructor() {
    super();
    this.join('n2');
    this.join('n3');
    this.members([1, 2, 3]);
    for (const hostId of [1, 2, 3]) this.apply({ type: 'hostReachable', hostId, reachable: true });
    this.add('ops');
  }

  #worker(id: number): ChannelWorker {
    const perform = (token: number, action: NotifyAction): void => {
      const sent = { ...action, hostId: id, second: this.second };
      this.sent.push(sent);
      const failure = this.answer(sent);
      const end = () => worker.handle({ type: 'notifyDone', token, failure: failure ?? undefined });
      if (failure === null) this.finish = end;
      else end();
    };
    const journal = { log: () => undefined, fatal: () => undefined };
    const offer = (_key: string, command: Command) => void this.apply(command);
    const worker: ChannelWorker = new ChannelWorker({ id, ports: { notify: { perform }, journal }, offer });
    return worker;
  }

  override apply(command: Command): CommandResult {
    const result = super.apply(command, { atMs: SAMPLE_START_MS + this.second * 1000 });
    if (result.ok && result.changed) this.effects.add(command.type);
    return result;
  }

  /** Creates a channel. */
  add(name: string, afterSeconds = 60): CommandResult {
    return this.apply({ type: 'channelCreate', name, settings: { type: 'webhook', urlFile: '/url', afterSeconds } });
  }

  /** The channel `ops`. */
  get ops(): Channel | undefined {
    return this.state.table('channel').get('ops');
  }

  /** Another host leads, and knows only the state. */
  lead(selfId: number): void {
    this.#leader = { selfId, control: new ChannelControl(withNextSteps) };
  }

  /** Lets time pass. */
  run(seconds: number): void {
    for (const end = this.second + seconds; this.second < end; this.second++) {
      const { state } = this;
      const { selfId, control } = this.#leader;
      const nowMs = this.second * 1000;
      for (const decision of control.plan(state, nowMs, { selfId, wallMs: SAMPLE_START_MS + nowMs })) {
        if (decision.type === 'command') this.apply(decision.command);
      }
      for (const worker of this.#workers) {
        worker.ticks.sinceRun++;
        worker.run({ state, current: true, nowMs });
      }
    }
  }

  /** The messages to a channel, each as its events and keys. */
  told(name = 'ops'): string[] {
    return this.sent
      .filter(({ channel }) => channel === name)
      .map(({ notices }) => notices.map(({ event, warning }) => `${event} ${warning?.key ?? ''}`.trim()).join(', '));
  }
}

/** Uses every command of channels. Returns the types of the commands that had an effect. */
export function playChannels(): ReadonlySet<string> {
  const lab = new NotifyCluster();
  lab.create('web');
  lab.apply({ type: 'channelTest', name: 'ops' });
  lab.run(70);
  lab.apply({ type: 'channelDelete', name: 'ops' });
  return lab.effects;
}
