/**
 * Requests with an HTTP `Upgrade`. Afterwards the connection carries raw bytes in both directions: consoles, screens and
 * tunnels to guests.
 */

import type { IncomingMessage } from 'node:http';
import type { Duplex, Readable, Writable } from 'node:stream';
import type { Need } from '@n3x/core/access/decide';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { JournalPort } from '@n3x/core/ports/journal';
import { callerOf, knownCaller } from '../../access/authenticator.ts';
import { FORWARDED_HEADER } from '../../access/entrance.ts';
import { clientGone, withDeadline } from '../../base/waiting.ts';
import { timeoutOf } from '../../http/request-options.ts';
import type { ApiBackend } from '../calls/backend.ts';
import { upgradeThrough } from '../calls/forward.ts';
import { type ErrorAnswer, errorAnswer, rawErrorAnswer, readInput } from '../calls/problems.ts';
import { errorFor, knownVm } from '../calls/unknown-object.ts';
import { whenVmLeaves } from '../calls/vm-leaving.ts';
import { type AnsweringHost, answeringHostOf, cutAfterVmLeaves, openTunnel } from './vm-streams.ts';

/** Time in ms for a refused client to read its answer. */
const LINGER_MS = 1_000;

/** The two directions of a connection to a guest. `input` is null when it is read-only. */
export interface GuestStreams {
  readonly output: Readable;
  readonly input: Writable | null;
  /** Additional headers of the answer. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** A kind of connection that a VM offers on its host. */
export interface GuestUpgrade {
  readonly operation: 'openVmConsole' | 'openVmScreen' | 'openVmTunnel' | 'openVmImport';
  /** Its name in error messages. */
  readonly what: string;
  /** Whether one direction may end before the other. */
  readonly halfOpen: boolean;
  /** Throws if the VM does not offer this connection. The host that takes the request checks this. */
  check?(vm: Vm): void;
  /** The permissions that it needs with this VM, beyond that of its route. */
  needs?(vm: Vm): Need[];
  /** Opens it on this host, which runs the VM. It ends with the signal, which also fires when the VM leaves the host. */
  open(
    backend: ApiBackend,
    vm: Vm,
    query: URLSearchParams,
    signal: AbortSignal,
    principal: string,
  ): Promise<GuestStreams>;
}

/** The host at which a connection ends, and how to open it there. */
interface Target {
  readonly place: AnsweringHost;
  /** A clause that errors append to that host's name, such as ", which receives the image". */
  readonly role?: string;
  /** Calls `onLeft` when the object leaves that host. Returns a function that stops watching. */
  whenLeft?(onLeft: () => void): () => void;
  /** Opens the connection, if the place is this host. */
  open(query: URLSearchParams, signal: AbortSignal, principal: string): Promise<GuestStreams>;
}

/** A kind of connection to the host of an object that is not a VM. */
export interface HostUpgrade extends Pick<GuestUpgrade, 'what' | 'halfOpen'> {
  readonly operation: 'openImageUpload';
  /** Finds that host in a current state, or throws. */
  locate(backend: ApiBackend, state: ClusterState, name: string, isForwarded: boolean): Target;
}

type Upgrade = GuestUpgrade | HostUpgrade;

function targetOf(kind: Upgrade, backend: ApiBackend, state: ClusterState, name: string, isForwarded: boolean): Target {
  if ('locate' in kind) return kind.locate(backend, state, name, isForwarded);
  const vm = knownVm(state, name);
  kind.check?.(vm);
  const place = answeringHostOf(state, vm, backend.local().hostId, isForwarded);
  return {
    place,
    whenLeft: (onLeft) => whenVmLeaves(backend, vm, place.hostId, onLeft),
    open: (...rest) => kind.open(backend, vm, ...rest),
  };
}

/** Everything needed to answer an upgrade. */
export interface UpgradeContext {
  readonly backend: ApiBackend;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Identifies the caller, or rejects. */
  enter(request: IncomingMessage, route: Route): Promise<unknown>;
}

/** The kind that a request asks for. Undefined when the request must be answered as plain HTTP. */
export function upgradeOf(request: IncomingMessage, kinds: readonly Upgrade[]): Upgrade | undefined {
  const asked = request.headers.upgrade?.toLowerCase();
  return kinds.find(
    ({ operation }) => ROUTES[operation].answer.protocol === asked && encodedName(request, operation) !== undefined,
  );
}

/** The object's name as it appears in the path. */
function encodedName(request: IncomingMessage, operation: Upgrade['operation']): string | undefined {
  const [before = '', after = ''] = ROUTES[operation].path.split(':name');
  const path = request.url?.split('?', 1)[0] ?? '';
  if (!path.startsWith(before) || !path.endsWith(after)) return undefined;
  const name = path.slice(before.length, path.length - after.length);
  return name.includes('/') ? undefined : name;
}

/**
 * Answers an upgrade on its connection. `head` is the data that followed the request. Never rejects.
 */
export async function answerUpgrade(
  context: UpgradeContext,
  kind: Upgrade,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  const disconnected = new AbortController();
  socket.once('close', () => disconnected.abort());
  // An error ends the connection, and 'close' reports that.
  socket.on('error', () => socket.destroy());
  try {
    await context.enter(request, ROUTES[kind.operation]);
    const opened = await openUpgrade(context.backend, kind, request, disconnected.signal, () => socket.destroy());
    const { protocol } = ROUTES[kind.operation].answer;
    const headers = Object.entries(opened.headers ?? {}).map(([key, value]) => `${key}: ${value}\r\n`);
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: ${protocol}\r\n${headers.join('')}\r\n`,
    );
    if (head.length > 0) opened.input?.write(head);
    pipeBothWays(socket, opened.output, opened.input, kind.halfOpen);
  } catch (error) {
    refuse(socket, failureOf(context, request, error, kind.operation));
  }
}

/** An error as the caller may see it. */
export function failureOf(
  context: UpgradeContext,
  request: IncomingMessage,
  error: unknown,
  operation: string,
): ErrorAnswer {
  return errorAnswer(errorFor(knownCaller(request), context.backend, error), context.journal, operation);
}

/** Answers an upgrade with an error, and ends its connection. */
export function refuse(socket: Duplex, answer: ErrorAnswer): void {
  // Nothing that the client has sent after its request is ever read as a request.
  socket.resume().end(rawErrorAnswer(answer));
  const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
  socket.once('close', () => clearTimeout(timer));
}

/**
 * Checks and records an authenticated request, and opens its streams. `signal` must fire when the client has left.
 * `onDenied` is called if the caller loses the permission later.
 */
export async function openUpgrade(
  backend: ApiBackend,
  kind: Upgrade,
  request: IncomingMessage,
  signal: AbortSignal,
  onDenied: (why: N3xError) => void,
): Promise<GuestStreams> {
  const timeoutMs = timeoutOf(request.headers);
  const { params, answer } = ROUTES[kind.operation];
  const { name } = readInput(params, { name: decode(encodedName(request, kind.operation) ?? '') });
  const caller = callerOf(request);
  caller.admit(ROUTES[kind.operation], { params: { name }, query: undefined, body: undefined });
  caller.guard(request.socket, onDenied);
  // The object of a host upgrade (an image) may have been created a moment ago through another host, so catch up with
  // the leader first.
  if ('locate' in kind) await backend.readBarrier({ timeoutMs, signal });
  const state = backend.state();
  if (state?.cluster === undefined) {
    throw new N3xError('N3X_NOT_INITIALISED', 'this host belongs to no cluster yet, so it has no VM');
  }
  if ('needs' in kind) for (const need of kind.needs(knownVm(state, name))) caller.require(need);
  const target = targetOf(kind, backend, state, name, request.headers[FORWARDED_HEADER] !== undefined);
  const { place, role } = target;
  await caller.record();
  if (signal.aborted) throw clientGone();
  const objectLeft = new AbortController();
  const stopWatching = target.whenLeft?.(() => objectLeft.abort());
  signal.addEventListener('abort', () => stopWatching?.(), { once: true });
  let opened: GuestStreams;
  if (place.type === 'there') {
    const tunnel = await openTunnel(backend, place, timeoutMs, role);
    cutAfterVmLeaves(tunnel, objectLeft.signal);
    // The client's bytes go into the tunnel only after the other host has stopped reading it as HTTP.
    const headers = await upgradeThrough(tunnel, request, answer.protocol, timeoutMs, place.hostName, role);
    opened = { output: tunnel, input: tunnel, headers };
  } else {
    const query = new URLSearchParams(request.url?.split('?')[1]);
    const opening = target.open(query, AbortSignal.any([signal, objectLeft.signal]), caller.name);
    opened = await withDeadline(opening, timeoutMs, `opening ${kind.what}`, (late) => {
      late.output.destroy();
      late.input?.destroy();
    });
  }
  return opened;
}

/**
 * Carries bytes in both directions until one side ends, then ends the other. With `halfOpen`, the end of the client's
 * data is passed on and the other direction continues. Without `input`, incoming data is dropped.
 */
function pipeBothWays(socket: Duplex, output: Readable, input: Writable | null, halfOpen: boolean): void {
  const endAll = (): void => {
    // Output from before the end still reaches the client, but further input is ignored.
    socket.unpipe().resume().end();
    if (!output.destroyed) output.destroy();
    if (input !== null && !input.destroyed) input.destroy();
  };
  output.pipe(socket, { end: false });
  output.once('end', endAll);
  output.once('close', endAll);
  output.on('error', endAll);
  if (input === null) socket.resume();
  else {
    input.on('error', endAll);
    input.once('close', endAll);
    socket.pipe(input, { end: halfOpen });
  }
  if (!halfOpen) socket.once('end', endAll);
  socket.once('close', endAll);
  if (socket.destroyed || output.destroyed) endAll();
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch (cause) {
    throw new N3xError('N3X_INVALID', 'the path is not a valid URL path: check its percent signs', { cause });
  }
}
