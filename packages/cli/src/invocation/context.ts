/**
 * Defines `Context`, which gives every command its API client, deadlines and output. It is not the glossary's context,
 * a stored cluster: that is `SavedContext`.
 */
import type { RouteResult } from '@n3x/core/api/routes';
import {
  type Consequence,
  codesOf,
  dryRunConsequences,
  refusedConsequences,
  unaccepted,
} from '@n3x/core/model/consent';
import { messagesOf, type WithNotes } from '@n3x/core/model/note';
import { dialerOf } from '../contexts/addresses.ts';
import type { Remote, SavedContext } from '../contexts/schema.ts';
import { chooseTarget, type Target } from '../contexts/target.ts';
import { ApiClient, type CallOptions } from '../sdk/client/api-client.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import type { Dialer } from '../sdk/client/dialer.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import type { ClientOperation } from '../sdk/operations/operations.ts';
import { parseDuration } from '../sdk/requests/duration.ts';
import type { PathBase } from '../sdk/requests/flake-reference.ts';
import { DEFAULT_PROJECT, readProject } from '../sdk/requests/project-name.ts';
import { formatSpan } from '../sdk/texts/age.ts';
import { printable } from '../sdk/texts/printable.ts';
import { showCallProgress } from '../terminal/call-progress.ts';
import { type Paint, painter, type Terminal } from '../terminal/terminal.ts';

/** Time, in ms, a request may take without `--timeout`. */
export const REQUEST_TIMEOUT_MS = 15_000;
/** Default timeout of `--wait`, in ms. It is enough for a first build, or for the restart of a whole system. */
export const WAIT_TIMEOUT_MS = 900_000;
/** Commands warn when the API key expires within this time, in ms. */
const EXPIRY_WARNING_MS = 14 * 86_400_000;

/** Forms of output. */
export const OUTPUT_FORMATS = ['table', 'wide', 'json', 'yaml'] as const;
/** A form of output. */
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];

/** Flags that every command takes. */
export interface GlobalOptions {
  readonly socket?: string;
  readonly context?: string;
  /** Set by completion, where ssh must not ask for anything. */
  readonly unattended?: true;
  readonly output: OutputFormat;
  readonly timeout?: string;
  readonly stale?: true;
  readonly project?: string;
  readonly color: boolean;
  readonly quiet?: true;
  readonly trace?: true;
  /** The user consents to all that the command does. */
  readonly yes?: true;
}

/** Marks a result that may be stale, because it was read without a quorum. */
export interface StaleMark {
  readonly stale: boolean;
  /** The log index of the state that was read. */
  readonly index: number;
}

/** The client, options and output of one command. */
export class Context {
  readonly terminal: Terminal;
  readonly options: GlobalOptions;
  /** Colours text for standard output, if colours are on. */
  readonly paint: Paint;
  readonly hasColours: boolean;
  /** The value of `--timeout`, in ms. */
  readonly timeoutMs: number | undefined;
  /** The harms that the user has accepted at the terminal, by their messages. */
  readonly agreed = new Set<string>();
  readonly #namedProject: string | undefined;
  readonly #clients: ApiClient[] = [];
  readonly #shownNotes = new Set<string>();
  #client: ApiClient | undefined;
  #lastTrace: string | undefined;
  #cachedTarget: Target | undefined;
  /** When {@link restartClock} last restarted `--timeout`. */
  #restartedAtMs: number | undefined;

  /** Throws `UsageError` for a wrong `--timeout` or `--project`. */
  constructor(terminal: Terminal, options: GlobalOptions) {
    this.terminal = terminal;
    this.options = options;
    if (options.project !== undefined) this.#namedProject = readProject('--project', options.project);
    else if (terminal.env.N3X_PROJECT) this.#namedProject = readProject('N3X_PROJECT', terminal.env.N3X_PROJECT);
    this.timeoutMs = options.timeout === undefined ? undefined : parseDuration('--timeout', options.timeout);
    const noColor = terminal.env.NO_COLOR !== undefined && terminal.env.NO_COLOR !== '';
    this.hasColours = options.color && !noColor && terminal.stdout.isTTY === true && terminal.env.TERM !== 'dumb';
    this.paint = painter(this.hasColours);
  }

  get #target(): Target {
    this.#cachedTarget ??= chooseTarget(this.terminal, this.options);
    return this.#cachedTarget;
  }

  /** The sockets on this machine that the command uses. Empty if none exists, undefined for a remote cluster. */
  get localSockets(): readonly string[] | undefined {
    const target = this.#target;
    return target.type === 'remote' ? undefined : target.type === 'local' ? target.sockets : [];
  }

  /** The stored context that the command uses. */
  get saved(): SavedContext | undefined {
    return this.#target.type === 'remote' ? this.#target.saved : undefined;
  }

  /** The project from the flag, the variable or the stored context. */
  get chosenProject(): string | undefined {
    return this.#namedProject ?? this.saved?.project;
  }

  /** The project that VM names refer to. */
  get project(): string {
    return this.chosenProject ?? DEFAULT_PROJECT;
  }

  /** The base of relative flake paths. */
  get pathBase(): PathBase {
    return { cwd: this.terminal.cwd, home: this.terminal.env.HOME, isRemote: this.#target.type === 'remote' };
  }

  /** The client. The first use locates n3xd. */
  get client(): ApiClient {
    if (this.#client !== undefined) return this.#client;
    const target = this.#target;
    if (target.type === 'none') throw target.error;
    if (target.type === 'local' && target.shadowed !== undefined) {
      this.tell(`using the n3xd on this machine; for the current context add --context ${target.shadowed}`);
    }
    this.#client =
      target.type === 'local' ? this.#openClient(target.sockets, target.key) : this.clientFor(target.remote);
    return this.#client;
  }

  /**
   * Calls an operation as {@link ApiClient.call} does. The deadline defaults to {@link requestDeadline}. If n3xd refuses
   * it for harms, it asks for consent and repeats it. `named` are the harms that the user's words name already.
   */
  async call<Id extends ClientOperation>(
    operation: Id,
    { named = [], ...options }: Partial<CallOptions<Id>> & { readonly named?: readonly string[] } = {},
  ): Promise<RouteResult<Id>> {
    let request = { deadline: this.requestDeadline(), ...options };
    // Each round accepts at least one more code, so the rounds end.
    for (;;) {
      try {
        const answer = await this.client.call(operation, request);
        this.foretellConsent(unaccepted(dryRunConsequences(answer), named));
        return answer;
      } catch (error) {
        const { accept = [], deadline } = request;
        const harms = unaccepted(refusedConsequences(error), accept);
        if (harms.length === 0) throw error;
        const { agreeToHarms } = await import('./consent.ts');
        const leftMs = deadline.remainingMs();
        await agreeToHarms(this, unaccepted(harms, named));
        request = { ...request, accept: [...accept, ...codesOf(harms)], deadline: new Deadline(leftMs) };
      }
    }
  }

  /** After a dry run or a plan: says that the real command would ask about these harms. */
  foretellConsent(harms: readonly Consequence[]): void {
    if (harms.length > 0 && this.options.yes !== true)
      this.warn([`this needs your consent, or --yes: ${codesOf(harms).join(', ')}`]);
  }

  /** Creates a client for any remote cluster. It is closed when the command ends. */
  clientFor(remote: Remote): ApiClient {
    return this.#openClient(
      dialerOf(remote, { env: this.terminal.env, mayAsk: this.options.unattended !== true }),
      remote.key,
    );
  }

  #openClient(to: Dialer | readonly string[], key: string | undefined): ApiClient {
    const onCall = () => showCallProgress(this.terminal.stderr, this.hidesProgress);
    const client = new ApiClient(to, onCall, {
      key,
      timeoutMs: this.timeoutMs,
      traceparent: this.terminal.env['TRACEPARENT'],
      onTrace: (id) => this.#showTrace(id),
    });
    this.#clients.push(client);
    return client;
  }

  #showTrace(id: string): void {
    if (this.options.trace && id !== this.#lastTrace) this.terminal.stderr.write(`trace: ${id}\n`);
    this.#lastTrace = id;
  }

  /** Prints a note that names the command's cluster, if it is remote. */
  announceCluster(): void {
    const target = this.#target;
    if (target.type !== 'remote') return;
    const { saved, remote } = target;
    const cluster = saved?.cluster === undefined ? `the cluster at ${remote.url}` : `cluster ${saved.cluster.name}`;
    this.tell(`on ${cluster}${saved === undefined ? '' : ` (context ${saved.name})`}`);
  }

  /** After a successful command: warns if the key expires soon. */
  warnOfExpiry(): void {
    const leftMs = (this.#client?.keyExpiresAtMs ?? Number.POSITIVE_INFINITY) - Date.now();
    if (leftMs > EXPIRY_WARNING_MS || this.quiet) return;
    this.note(`note: your key expires in ${formatSpan(leftMs)}: get a new one from "n3xctl key create"`);
  }

  /** Updates the hosts of the stored context, if that is due or `always` is set. */
  async refresh(always: boolean): Promise<void> {
    if (this.#client?.answeredBy === undefined || this.saved === undefined || this.terminal.interrupted.aborted) return;
    const { refreshContext } = await import('../contexts/refresh.ts');
    await refreshContext(this.terminal.env, this.saved, this.#client, always);
  }

  /** Closes all clients. Prints a note if `--trace` was given but n3xd recorded no trace. */
  close(): void {
    if (this.options.trace && this.#lastTrace === undefined && this.#client?.answeredBy !== undefined) {
      this.note('note: n3xd recorded no trace: see the endpoint and the sampling in [trace] of its configuration');
    }
    for (const client of this.#clients) client.close();
  }

  /** The deadline for one request: that of `--timeout`, or else 15 s from now. */
  requestDeadline(): Deadline {
    return this.deadline(REQUEST_TIMEOUT_MS);
  }

  /** The deadline of `--timeout`, counted from the start of the program. Without that flag, `otherwiseMs` from now. */
  deadline(otherwiseMs: number): Deadline {
    if (this.timeoutMs === undefined) return new Deadline(otherwiseMs);
    return new Deadline(this.timeoutMs, this.#restartedAtMs ?? this.terminal.startedAtMs);
  }

  /** Restarts the time of `--timeout`, for example after the user has answered a prompt. */
  restartClock(): void {
    this.#restartedAtMs = performance.now();
  }

  /** How fresh reads must be. */
  get consistency(): { readonly consistency: 'linearizable' | 'stale' } {
    return { consistency: this.options.stale === true ? 'stale' : 'linearizable' };
  }

  /** Whether only names and errors are wanted. */
  get quiet(): boolean {
    return this.options.quiet === true;
  }

  /** Whether lines that redraw themselves are unwanted, or the terminal cannot show them. */
  get hidesProgress(): boolean {
    return this.quiet || this.terminal.env.TERM === 'dumb';
  }

  /** Whether output is for a program. */
  get structured(): boolean {
    return this.options.output === 'json' || this.options.output === 'yaml';
  }

  /** Refuses `--stale` on a command that changes something. Throws `UsageError`. */
  refuseStale(): void {
    if (this.options.stale === true) throw new UsageError('--stale is for commands that only read');
  }

  /** Writes text to standard output. */
  write(text: string): void {
    this.terminal.stdout.write(text);
  }

  /** Writes one line to standard error. */
  note(text: string): void {
    this.terminal.stderr.write(`${text}\n`);
  }

  /** Writes a note for people. Programs and `--quiet` do not get it. */
  tell(text: string): void {
    if (!this.quiet) this.warn([text]);
  }

  /** Writes the notes of an answer. `--quiet` leaves only the warnings. */
  showNotes(answer: WithNotes): void {
    this.warn((this.quiet ? messagesOf(answer, 'warning') : (answer.notes ?? [])).map(printable));
  }

  /**
   * Writes notes that matter even with `--quiet`, each only once. Writes nothing for JSON or YAML output, where the
   * notes are part of the document.
   */
  warn(notes: readonly string[]): void {
    if (this.structured) return;
    for (const text of notes) {
      if (!this.#shownNotes.has(text)) this.note(`note: ${text}`);
      this.#shownNotes.add(text);
    }
  }

  /**
   * Shows a result: the value itself as JSON or YAML, only `names` when quiet, else the text for people. A read
   * that may be stale is marked on standard error.
   */
  async show(
    value: unknown,
    forms: {
      readonly names: readonly string[];
      readonly text: () => string | Promise<string>;
      readonly mark?: StaleMark;
    },
  ): Promise<void> {
    if (this.structured) return this.showStructured(value);
    if (this.quiet) return this.write(forms.names.map((name) => `${name}\n`).join(''));
    this.write(await forms.text());
    if (forms.mark?.stale === true) {
      this.note(`stale: as of index ${forms.mark.index}, read from one host alone and without a quorum`);
    }
  }

  /** Writes a value as JSON or YAML. */
  async showStructured(value: unknown): Promise<void> {
    if (this.options.output === 'yaml') {
      const { stringify } = await import('../output/yaml.ts');
      return this.write(stringify(value));
    }
    this.write(`${JSON.stringify(value, null, 2)}\n`);
  }

  /** Writes one item of a stream: as a line of JSON, as a YAML document, or as `text`. */
  async showItem(value: unknown, text: () => string): Promise<void> {
    if (this.options.output === 'json') return this.write(`${JSON.stringify(value)}\n`);
    if (this.options.output === 'yaml') {
      const { stringify } = await import('../output/yaml.ts');
      return this.write(`---\n${stringify(value)}`);
    }
    this.write(text());
  }
}
