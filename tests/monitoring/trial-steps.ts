/** What the parts of the trial share: commands, and waits for alerts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Host, outputOf, until } from '../e2e/cluster.ts';
import type { Prometheus } from './prometheus.ts';

/** Time limit of a step, in ms. */
export const PATIENCE_MS = 300_000;
/** Options of each guest. An emulated boot may take longer than a shortened alert waits. */
export const GUEST = '--memory 128M --no-ssh --ready process --stop-timeout 2s';

/** Prints a line with the time since the start. */
export function say(text: string): void {
  console.log(`[${String(Math.round(performance.now() / 1000)).padStart(4)} s] ${text}`);
}

/** Runs n3xctl, and returns its output. Throws if it fails. */
export function ctl(host: Host, line: string): Promise<string> {
  return outputOf(`n3xctl ${line}`, host.call([...line.split(' '), '--timeout', '5m'], { timeoutMs: PATIENCE_MS }));
}

/** Follows the alerts of a Prometheus, and prints each that begins or ends. Its waits throw after a time limit. */
export class AlertWatch {
  readonly #prometheus: Prometheus;
  readonly #limitMs: number;
  #firing = new Set<string>();

  /** `speed` divides the times of the alerts. */
  constructor(prometheus: Prometheus, speed: number) {
    this.#prometheus = prometheus;
    this.#limitMs = PATIENCE_MS + 1_800_000 / speed;
  }

  /** The names of the alerts that have ever fired. */
  async fired(): Promise<string[]> {
    const results = await this.#prometheus.history('ALERTS{alertstate="firing"}');
    return results.map(({ metric }) => metric['alertname'] ?? '');
  }

  /** Waits until each of these alerts has fired. */
  haveFired(names: readonly string[], meanwhile?: () => Promise<unknown>): Promise<void> {
    return this.#wait(async () => {
      await meanwhile?.();
      const seen = await this.fired();
      return names.filter((name) => !seen.includes(name)).map((name) => `${name} is silent`);
    });
  }

  /** Waits until each of these alerts fires now, or until none does. */
  are(wanted: 'firing' | 'silent', names: readonly string[]): Promise<void> {
    const stateOf = (name: string) => ([...this.#firing].some((one) => one.startsWith(name)) ? 'firing' : 'silent');
    return this.#wait(async () =>
      names.filter((name) => stateOf(name) !== wanted).map((name) => `${name} is not ${wanted}`),
    );
  }

  async #wait(problems: () => Promise<string[]>): Promise<void> {
    await until('the alerts change', this.#limitMs, async () => {
      await sleep(3_000);
      const active = await this.#prometheus.firing();
      const now = new Set(active.map(({ labels, annotations }) => `${labels.alertname}: ${annotations.summary}`));
      for (const one of now) if (!this.#firing.has(one)) say(`  FIRING ${one}`);
      for (const one of this.#firing) if (!now.has(one)) say(`  ENDED  ${one}`);
      this.#firing = now;
      const left = await problems();
      if (left.length > 0) throw new Error(left.join(', '));
      return true;
    });
  }
}
