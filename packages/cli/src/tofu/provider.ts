/** The OpenTofu provider: handles the gRPC calls of tofu. */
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
import type { CALLS, Message, Request } from './plugin/protocol.ts';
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
  readonly request: Request;
  /** The values in a field of the request. */
  values(field: 'config' | 'prior' | 'planned'): Values | undefined;
  /** Makes the context for working on one object, from the state that tofu has stored for it. */
  task(state: Values | undefined): Task;
  /** Sets the new state. It is sent even if the call fails later. */
  store(state: unknown): void;
}

/** The attributes of the provider and of all resources. */
export function getSchema(): Message {
  const resources = Object.fromEntries([...RESOURCE_TYPES].map(([name, { shape }]) => [name, schemaMessage(shape)]));
  return { provider: schemaMessage(SETTINGS), resources, abilities: { plansDeletions: true, schemaMayBeKept: true } };
}

async function validateResource({ type, request, values }: Call): Promise<undefined> {
  if (!request.client?.supportsWriteOnly && type.shape.fields.some(({ isWriteOnly }) => isWriteOnly)) {
    const message = `${request.type} needs OpenTofu or Terraform 1.11, because older ones would store its value`;
    throw new N3xError(ERROR_CODES.version, message);
  }
  parseSettings(type.schema, type.shape, values('config'));
}

/** Converts the stored state, and remembers it for the checks of a later plan. */
async function upgradeState({ type, request, task, store }: Call): Promise<undefined> {
  const state = fromTofu(type.shape, JSON.parse(request.stored?.json ?? 'null'));
  assert(isRecord(state), 'a state is an object');
  task(state).cluster.states.set(stateKey(type, state), state);
  store(state);
}

async function readResource({ type, values, task, store }: Call): Promise<undefined> {
  const prior = values('prior');
  store(prior);
  store(await read(type, task(prior)));
}

async function importResource({ type, request, task }: Call): Promise<Message> {
  const state = await importState(type, { ...task(undefined), id: request.id });
  return { found: { type: request.type, state: valuesMessage(type.shape, state) } };
}

/** `replacing` has the attributes that force a replacement. */
async function planChange({ type, values, task, store }: Call): Promise<Message> {
  const { planned, replacing } = await plan(type, task(values('prior')), values('config'));
  store(planned);
  return { replacing: replacing.map((path) => pathMessage(type.shape, path)) };
}

async function applyChange({ type, values, task, store }: Call): Promise<undefined> {
  const prior = values('prior');
  const planned = values('planned');
  const config = values('config') ?? {};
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
      ValidateResourceConfig: this.#method(validateResource),
      UpgradeResourceState: this.#method(upgradeState),
      ReadResource: this.#method(readResource),
      ImportResourceState: this.#method(importResource),
      PlanResourceChange: this.#method(planChange),
      ApplyResourceChange: this.#method(applyChange),
      StopProvider: () => {
        this.stop();
        return {};
      },
    } satisfies Record<keyof typeof CALLS, Method>;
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

  #configure(request: Request): Message {
    try {
      const settings = parseSettings(settingsSchema, SETTINGS, valuesIn(SETTINGS, request.config) ?? {});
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
      return { diagnostics: [errorMessage(error)] };
    }
  }

  /** Wraps the handler of a call about one resource as a gRPC method. */
  #method(work: (call: Call) => Promise<Message | undefined>): Method {
    return async (request) => {
      const type = RESOURCE_TYPES.get(request.type);
      assert(type !== undefined, 'tofu asks only about the types of the schema');
      const { shape } = type;
      const diagnostics: Message[] = [];
      const states: unknown[] = [];
      const answer = await work({
        type,
        request,
        values: (field) => valuesIn(shape, request[field]),
        store: (state) => states.push(state),
        task: (state = {}) => {
          const cluster = this.#cluster;
          assert(cluster !== undefined, 'tofu has configured the provider');
          return {
            cluster,
            id: String(state['id'] ?? ''),
            state,
            warn: (text, code) => diagnostics.push(warningMessage(text, code)),
          };
        },
      }).catch((error): undefined => {
        diagnostics.push(
          errorMessage(error, error instanceof WrongAttribute ? pathMessage(shape, error.path) : undefined),
        );
      });
      return {
        ...(states.length > 0 && { state: valuesMessage(shape, states.at(-1)) }),
        ...answer,
        diagnostics,
      };
    };
  }
}
