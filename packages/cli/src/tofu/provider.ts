/**
 * The OpenTofu provider: handles the gRPC calls of tofu. The field numbers come from OpenTofu's `tfplugin6.9.proto`.
 */
import { setMaxListeners } from 'node:events';
import { assert } from '@n3x/core/base/assert';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { z } from 'zod';
import { Context, WAIT_TIMEOUT_MS } from '../invocation/context.ts';
import { isRecord } from '../sdk/client/answers.ts';
import { apply, destroy } from './apply.ts';
import { plan } from './plan.ts';
import {
  errorMessage,
  pathMessage,
  schemaMessage,
  valuesIn,
  valuesMessage,
  warningMessage,
} from './plugin/messages.ts';
import type { Message, Received } from './plugin/protobuf.ts';
import type { Method } from './plugin/server.ts';
import { importState, read } from './read.ts';
import { RESOURCE_TYPES, type ResourceType, stateKey } from './resource-types.ts';
import { Cluster } from './resources/cluster.ts';
import type { Task } from './resources/resource.ts';
import { parseSettings, WrongAttribute } from './values/check.ts';
import { fromTofu } from './values/convert.ts';
import type { Values } from './values/paths.ts';
import { fieldsOf, type ObjectShape } from './values/shape.ts';

/** The block `provider "n3x"`. It accepts no API key, because tofu would store the key in plan files. */
const settingsSchema = z.strictObject({
  context: z.string().min(1).optional(),
  socket: z.string().min(1).optional(),
  wait: z.boolean().default(true),
  waitSeconds: z
    .int()
    .min(1)
    .max(86_400)
    .default(WAIT_TIMEOUT_MS / 1000),
  /** The id that the cluster had before a recovery. A state with this id is accepted too. */
  formerClusterId: z.string().optional(),
});
const SETTINGS: ObjectShape = { type: 'object', fields: fieldsOf(settingsSchema.shape) };

/** A call about one resource. */
interface Call {
  readonly type: ResourceType;
  readonly request: Received;
  /** The values in a field of the request. */
  values(field: number): Values | undefined;
  /** Makes the context for working on one object, from the state that tofu has stored for it. */
  task(state: Values | undefined): Task;
  /** Sets the new state, which is field 1 of the answer. It is sent even if the call fails later. */
  store(state: unknown): void;
}

/** The attributes of the provider and of all resources. */
export function getSchema(): Message {
  const resources = [...RESOURCE_TYPES].map(([name, { shape }]) => ({ 1: name, 2: schemaMessage(shape) }));
  // Capabilities: it plans deletions too, and tofu may keep the schema for later processes.
  return { 1: schemaMessage(SETTINGS), 2: resources, 6: { 1: true, 2: true } };
}

async function validateResource({ type, request, values }: Call): Promise<undefined> {
  // Field 3 has the client's capabilities. Its field 2 says whether the client supports write-only attributes.
  const supportsWriteOnly = request.message(3).flag(2);
  if (!supportsWriteOnly && type.shape.fields.some(({ isWriteOnly }) => isWriteOnly)) {
    const message = `${request.text(1)} needs OpenTofu or Terraform 1.11, because older ones would store its value`;
    throw new N3xError(ERROR_CODES.version, message);
  }
  parseSettings(type.schema, type.shape, values(2));
}

/** Converts the stored state, which arrives as JSON in field 3, and remembers it for the checks of a later plan. */
async function upgradeState({ type, request, task, store }: Call): Promise<undefined> {
  const state = fromTofu(type.shape, JSON.parse(request.message(3).text(1)));
  assert(isRecord(state), 'a state is an object');
  task(state).cluster.states.set(stateKey(type, state), state);
  store(state);
}

async function readResource({ type, values, task, store }: Call): Promise<undefined> {
  const prior = values(2);
  store(prior);
  store(await read(type, task(prior)));
}

/** Field 1 of the request is the resource type, and field 2 is the id that the user gave. */
async function importResource({ type, request, task }: Call): Promise<Message> {
  const state = await importState(type, { ...task(undefined), id: request.text(2) });
  return { 1: { 1: request.text(1), 2: valuesMessage(type.shape, state) } };
}

/**
 * Field 2 of the request is the prior state, and field 4 is the configuration. Field 2 of the answer lists the
 * attributes that force a replacement.
 */
async function planChange({ type, values, task, store }: Call): Promise<Message> {
  const { planned, replacing } = await plan(type, task(values(2)), values(4));
  store(planned);
  return { 2: replacing.map((path) => pathMessage(type.shape, path)) };
}

async function applyChange({ type, values, task, store }: Call): Promise<undefined> {
  const prior = values(2);
  const planned = values(3);
  const config = values(4) ?? {};
  store(prior);
  if (planned === undefined) await destroy(type, task(prior)).then(() => store(undefined));
  else await apply(type, task(prior), { config, planned }, store);
}

/** The provider within one process. */
export class Provider {
  readonly #command: Context;
  readonly #stopped = new AbortController();
  #cluster: Cluster | undefined;

  constructor(command: Context) {
    this.#command = command;
    // Each wait adds a listener to the signal. tofu's -parallelism limits their number.
    setMaxListeners(0, this.#stopped.signal);
  }

  /** The methods of the service, by name. */
  methods() {
    return {
      GetProviderSchema: getSchema,
      ValidateProviderConfig: () => ({}),
      ConfigureProvider: (request) => this.#configure(request),
      ValidateResourceConfig: this.#method(validateResource, { diagnostics: 1 }),
      UpgradeResourceState: this.#method(upgradeState, { diagnostics: 2 }),
      ReadResource: this.#method(readResource, { diagnostics: 2 }),
      ImportResourceState: this.#method(importResource, { diagnostics: 2 }),
      PlanResourceChange: this.#method(planChange, { diagnostics: 4 }),
      ApplyResourceChange: this.#method(applyChange, { diagnostics: 3 }),
      StopProvider: () => {
        this.stop();
        return {};
      },
    } satisfies Record<string, Method>;
  }

  /** Ends all waits. Requests that change something run to their end, so that the state gets their result. */
  stop(): void {
    this.#stopped.abort();
  }

  /** Ends all waits and connections. */
  close(): void {
    this.stop();
    this.#cluster?.context.close();
  }

  #configure(request: Received): Message {
    try {
      const settings = parseSettings(settingsSchema, SETTINGS, valuesIn(SETTINGS, request.message(2)) ?? {});
      if (settings === undefined) {
        const message = 'the settings of the provider are not known yet: apply what they depend on first, with -target';
        throw new N3xError(ERROR_CODES.invalid, message);
      }
      const { context, socket } = settings;
      const terminal = { ...this.#command.terminal, interrupted: this.#stopped.signal };
      const options = { ...this.#command.options, ...(context && { context }), ...(socket && { socket }) };
      this.#cluster = new Cluster(new Context(terminal, { ...options, quiet: true, unattended: true }), settings);
      return {};
    } catch (error) {
      return { 1: errorMessage(error) };
    }
  }

  /**
   * Wraps the handler of a call about one resource as a gRPC method. `diagnostics` is the number of the answer's field
   * for errors and warnings.
   */
  #method(work: (call: Call) => Promise<Message | undefined>, { diagnostics }: { diagnostics: number }): Method {
    return async (request) => {
      const type = RESOURCE_TYPES.get(request.text(1));
      assert(type !== undefined, 'tofu asks only about the types of the schema');
      const { shape } = type;
      const diagnosticMessages: Message[] = [];
      const states: unknown[] = [];
      const answer = await work({
        type,
        request,
        values: (field) => valuesIn(shape, request.message(field)),
        store: (state) => states.push(state),
        task: (state = {}) => {
          const cluster = this.#cluster;
          assert(cluster !== undefined, 'tofu has configured the provider');
          return {
            cluster,
            id: String(state['id'] ?? ''),
            state,
            warn: (text, code) => diagnosticMessages.push(warningMessage(text, code)),
          };
        },
      }).catch((error): undefined => {
        diagnosticMessages.push(
          errorMessage(error, error instanceof WrongAttribute ? pathMessage(shape, error.path) : undefined),
        );
      });
      return {
        ...(states.length > 0 && { 1: valuesMessage(shape, states.at(-1)) }),
        ...answer,
        [diagnostics]: diagnosticMessages,
      };
    };
  }
}
