/** Implements the deploy port. Adoptions need this host's files, and all else is a request to its own API. */
import { randomUUID } from 'node:crypto';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { adoptedSpec } from '@n3x/core/deploy/adopted-spec';
import { driverVm } from '@n3x/core/host/vm/want';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isPrebuilt } from '@n3x/core/model/vm/vm';
import type { DeployOutcome, DeployPort, DeployRequest } from '@n3x/core/ports/deploy';
import type { SendOwnRequest } from '../base/own-request.ts';
import type { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';

/** Time limit in ms for the log's answer. */
const LOG_TIMEOUT_MS = 30_000;

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** The daemon, as the deploy port sees it. */
export interface DeployContext {
  readonly hostId: number;
  readonly driver: Pick<MicrovmDriver, 'examineDeclared' | 'adopt'>;
  readonly send: SendOwnRequest;
  loop(): {
    readonly state: ClusterState;
    command(command: Command, options: Limits & { readonly requestId: string }): Promise<CommandResult>;
    readBarrier(options: Limits): Promise<number>;
  };
}

export class DeployDriver implements DeployPort {
  readonly #context: DeployContext;
  readonly #onDone: (token: number, outcome: DeployOutcome) => void;
  readonly #abort = new AbortController();
  readonly #limits: Limits = { timeoutMs: LOG_TIMEOUT_MS, signal: this.#abort.signal };
  #work: Promise<void> | undefined;

  constructor(context: DeployContext, onDone: (token: number, outcome: DeployOutcome) => void) {
    this.#context = context;
    this.#onDone = onDone;
  }

  perform(token: number, request: DeployRequest): void {
    this.#work = this.#answer(request).then((outcome) => this.#onDone(token, outcome));
  }

  /** Ends the request in progress. */
  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#work;
  }

  async #answer(request: DeployRequest): Promise<DeployOutcome> {
    try {
      const changed = await this.#send(request);
      // Another host may have made the change.
      await this.#context.loop().readBarrier(this.#limits);
      return { ok: true, changed };
    } catch (error) {
      const failure = { code: ERROR_CODES.driver, message: describeError(error) };
      return { ok: false, error: error instanceof N3xError ? error.toBody() : failure };
    }
  }

  #send(request: DeployRequest): Promise<boolean> {
    const { send } = this.#context;
    const { signal } = this.#abort;
    switch (request.type) {
      case 'adopt':
        return this.#adopt(request);
      case 'apply': {
        const { collection: name, body, yes } = request;
        return send({ operation: 'applyCollection', name, body, acceptsHarms: yes }, signal);
      }
      case 'adoptVolumes':
        return send({ operation: 'adoptVolumes', name: request.name, body: { paths: request.paths } }, signal);
      case 'migrate':
        return send({ operation: 'migrateVm', name: request.name, body: { host: request.host } }, signal);
      case 'release':
        return this.#context
          .loop()
          .command({ ...request, type: 'vmRelease' }, { ...this.#limits, requestId: randomUUID() })
          .then(() => true);
      case 'restart':
        return send({ operation: 'restartVm', name: request.name }, signal);
    }
  }

  /** As in `vm adopt`, the log comes first, and the marker last. Without an evaluation, because the host has made one. */
  async #adopt({ guest, declared, take }: Extract<DeployRequest, { type: 'adopt' }>): Promise<boolean> {
    const { driver, hostId, loop } = this.#context;
    const { name } = guest;
    const installed = await driver.examineDeclared(name, take);
    if (loop().state.vm(name) === undefined) {
      const spec = adoptedSpec(declared, guest, installed.runner ?? guest.runner);
      const power = installed.pid === null ? 'stopped' : 'running';
      const command = { type: 'vmAdopt', name, uid: randomUUID(), spec, power, hostId } as const;
      await loop().command(command, { ...this.#limits, requestId: randomUUID() });
    }
    const vm = loop().state.vm(name);
    const source = vm?.spec.source;
    if (source?.kind !== 'flake' || vm?.assignment?.hostId !== hostId || vm.adoptedAt !== vm.assignment.epoch)
      throw new N3xError(ERROR_CODES.conflict, `another VM has got the name ${name} meanwhile`);
    const { ref: flake, attribute } = source;
    const resources = { ...guest.evaluated, guest: { ...guest.evaluated.guest, attribute } };
    const examined = { flake, attribute, pid: installed.pid, isAutostarted: false, resources };
    // An earlier deploy may have begun this adoption, with its own runner.
    const runner = isPrebuilt(source) ? source.ref : guest.runner;
    await driver.adopt(
      driverVm(vm, vm.assignment.epoch),
      examined,
      installed.runner === undefined ? runner : undefined,
    );
    return true;
  }
}
