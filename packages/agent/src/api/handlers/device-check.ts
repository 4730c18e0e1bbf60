/** Refuses to give a VM a device with which it could not start. Only a host sees its hardware, so the hosts are asked. */
import { deviceViewSchema } from '@n3x/core/api/device-routes';
import { N3xError } from '@n3x/core/base/errors';
import { whyUnusable } from '@n3x/core/machine/device/uses';
import { usedDevices } from '@n3x/core/model/device/device-uses';
import type { Host } from '@n3x/core/model/host/host';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { withDeadline } from '../../base/waiting.ts';
import type { Call } from '../calls/call.ts';
import { documentOf, firstAnswer } from '../calls/forward.ts';
import { openTunnel } from './vm-streams.ts';

type AnyCall = Pick<Call, 'backend' | 'request' | 'timeoutMs' | 'stateNow'>;

/**
 * Time limit in ms for all device checks of one request. A host needs five seconds to give up on a shared folder that
 * hangs.
 */
const CHECK_LIMIT_MS = 7_000;

/**
 * Returns why no VM could start with a device on this host now. Undefined if one could, or if the device is not mapped
 * here.
 */
export async function problemHere(call: AnyCall, device: string): Promise<string | undefined> {
  const { Inventory, mappingsOf } = await import('../../drivers/devices/inventory.ts');
  const mappings = mappingsOf(call.stateNow(), call.backend.local().name).filter(({ name }) => name === device);
  const [problem] = await (await Inventory.read(call.backend.deviceHost())).problems(mappings);
  return problem?.message;
}

/** Returns a host's problem with a device, if it has one. Another host is asked through a tunnel to its API. */
async function problemOn(call: AnyCall, host: Host, device: string, limitMs: number): Promise<string | undefined> {
  if (host.id === call.backend.local().hostId) return await problemHere(call, device);
  const tunnel = await openTunnel(call.backend, { type: 'there', hostId: host.id, hostName: host.name }, limitMs, '');
  try {
    const path = `/v1/devices/${device}?check=true`;
    const answer = firstAnswer(tunnel, call.request, limitMs, { method: 'GET', path, body: '' }).then(documentOf);
    return deviceViewSchema.parse(await withDeadline(answer, limitMs, 'the answer', () => undefined)).problem;
  } finally {
    tunnel.destroy();
  }
}

/** The checks of one request. It asks each host once about each device. */
export class DeviceCheck {
  readonly #call: AnyCall;
  readonly #skipped: readonly string[];
  readonly #cachedProblems = new Map<string, Promise<string | undefined>>();
  #deadlineMs: number | undefined;

  /** `skipped` are devices that the request itself maps, so that no host knows them yet. */
  constructor(call: AnyCall, skipped: readonly string[] = []) {
    this.#call = call;
    this.#skipped = skipped;
  }

  /** Throws `N3X_REFUSED` if `spec` adds a device to a VM or set, and every possible host reports a problem with it. */
  async require(name: string, spec: VmSpec, before: VmSpec | undefined): Promise<void> {
    const exempt = [...this.#skipped, ...(before === undefined ? [] : usedDevices(before))];
    for (const device of usedDevices(spec)) {
      const state = this.#call.stateNow();
      // The command refuses a device that does not exist or is not granted.
      if (exempt.includes(device) || whyUnusable(state, name, spec, device) !== undefined) continue;
      const fixedHost = state.host(state.vm(name)?.assignment?.hostId)?.name ?? spec.placement.host;
      // The possible hosts are those that map the device. If the VM has a host or is pinned to one, only that host
      // counts.
      const mappings = state.table('device').get(device)?.mappings ?? [];
      const names = mappings.map(({ host }) => host).filter((host) => host === (fixedHost ?? host));
      const hosts = [...state.hosts()].filter((host) => names.includes(host.name));
      const problems = await Promise.all(hosts.map((host) => this.#cachedProblem(host, device)));
      if (problems.length > 0 && !problems.includes(undefined))
        throw new N3xError('N3X_REFUSED', `device ${device}: ${problems[0]}`);
    }
  }

  #cachedProblem(host: Host, device: string): Promise<string | undefined> {
    const key = `${host.name}/${device}`;
    const answer = this.#cachedProblems.get(key) ?? this.#ask(host, device);
    this.#cachedProblems.set(key, answer);
    return answer;
  }

  async #ask(host: Host, device: string): Promise<string | undefined> {
    // The command needs the rest of the request's time.
    this.#deadlineMs ??= performance.now() + Math.min(CHECK_LIMIT_MS, this.#call.timeoutMs * 0.7);
    const limitMs = Math.floor(this.#deadlineMs - performance.now());
    if (!host.reachable || limitMs <= 0) return undefined;
    const asking = problemOn(this.#call, host, device, limitMs);
    // A host that does not answer counts as having no problem. It checks again when the VM starts.
    return await withDeadline(asking, limitMs, 'the check', () => undefined).catch(() => undefined);
  }
}
