/**
 * Builds the story of a failed run: a readable account of the violated rule, the events before the violation, and the
 * messages between the hosts.
 */
import type { KnownViolation } from '../commands/case-file.ts';
import type { TraceEvent } from '../trace/event.ts';
import { describeEvent, describeMessage } from '../trace/format.ts';
import { TermAndVoteTracker } from '../trace/written-promises.ts';
import { RULES, type RuleExplanation, type StoryKind } from '../world/rule.ts';
import { FlightRecorder, kindOf, type StoryEvent } from './flight-recorder.ts';
import { messageChart } from './message-chart.ts';

/** The explanation for a rule that declares none. `shows` lists the kinds of events for the message chart. */
const GENERIC_MEANING: RuleExplanation = {
  promise: 'This is a rule of the simulator.',
  broken: 'The rule is violated. Look at the last events before the violation.',
  shows: ['votes', 'entries', 'snapshots', 'writes', 'applies', 'clients'],
};

/** The explanation of a rule, or a generic one. */
function meaningOf(rule: string): RuleExplanation {
  return RULES.get(rule) ?? GENERIC_MEANING;
}

/** Maximum number of rows in the chart, and of events per host. */
const CHART_ROWS = 60;
const HOST_EVENTS = 10;
/** Maximum number of leaders and faults in the story. */
const LEADERS_SHOWN = 8;
const FAULTS_SHOWN = 15;
/** Recorded virtual time before the moment of the story, in ms. */
const WINDOW_MS = 8_000;
/** Virtual time in ms for which a fault still has effects after its end. */
const AFTEREFFECT_MS = 5_000;

export interface HostStory {
  readonly name: string;
  /** Its state at the moment of the story. */
  readonly state: string;
  /** Its last events, oldest first. */
  readonly events: readonly string[];
}

/** A story as data. */
export interface Story extends KnownViolation {
  /** When the violation happened. Some are detected only at the end. */
  readonly happenedMs: number;
  readonly meaning: Omit<RuleExplanation, 'shows'>;
  /** Votes in the terms that the violation names. */
  readonly votes: readonly string[];
  readonly leaders: readonly string[];
  readonly faults: readonly string[];
  readonly hosts: readonly HostStory[];
  readonly chart: readonly string[];
}

/** The moment, hosts, terms and object that a story concentrates on. */
interface Focus {
  readonly atMs: number;
  readonly hosts: readonly string[];
  readonly terms: readonly number[];
  readonly object: string | undefined;
}

/**
 * Parses the focus from a violation's message. If a client's answer is not linearizable, the moment is the time of that
 * answer.
 */
function focusOf({ message, atMs }: KnownViolation): Focus {
  const answered = /\[\d+\.\.(\d+) ms\]/.exec(message)?.[1];
  const [mainText = ''] = message.split('; around it: ');
  return {
    atMs: answered === undefined ? atMs : Math.min(atMs, Number(answered) + 1),
    hosts: [...new Set(mainText.match(/\bn\d+\b/g) ?? [])],
    terms: [...mainText.matchAll(/\bterm (\d+)/g)].map(([, term]) => Number(term)),
    object: /^((?:vm|token|lock|project)\/[^:\s]+)/.exec(mainText)?.[1],
  };
}

/** Records a run that violates a rule. Pass `take` to the run, then ask for the story. */
export class StoryTeller {
  readonly #violation: KnownViolation;
  readonly #focus: Focus;
  readonly #recorder: FlightRecorder;

  constructor(violation: KnownViolation) {
    this.#violation = violation;
    this.#focus = focusOf(violation);
    const { atMs } = this.#focus;
    this.#recorder = new FlightRecorder(atMs - WINDOW_MS, atMs);
  }

  /** Records an event of the run. */
  readonly take = (atMs: number, event: TraceEvent): void => this.#recorder.take(atMs, event);

  /** The story of the recorded run. */
  story(): Story {
    const { shows, promise, broken } = meaningOf(this.#violation.rule);
    const { rule, message, atMs } = this.#violation;
    const names = [...this.#recorder.hosts.keys()];
    return {
      rule,
      message,
      atMs,
      happenedMs: this.#focus.atMs,
      meaning: { promise, broken },
      votes: this.#votes(),
      leaders: this.#leaders(),
      faults: this.#faults(),
      hosts: names.map((name) => this.#host(name)),
      chart: messageChart(names, (id) => this.#recorder.nameOf(id), this.#chartEvents(shows)),
    };
  }

  /** Lists the votes in the terms that the violation names, and marks a host that voted for two candidates. */
  #votes(): string[] {
    const votes = new Map<string, { voter: string; term: number; given: string[] }>();
    for (const { atMs, event, sentMs } of this.#recorder.window) {
      if (event.type !== 'message' || event.event.message?.type !== 'raft') continue;
      const { message } = event.event.message;
      if (message.type !== 'MsgVoteResp' || message.reject || !this.#focus.terms.includes(message.term)) continue;
      const voter = this.#recorder.nameOf(event.event.from);
      const to = this.#recorder.nameOf(event.event.to);
      const key = `${voter} ${message.term}`;
      const vote = votes.get(key) ?? { voter, term: message.term, given: [] };
      vote.given.push(`${to} at ${seconds(sentMs ?? atMs)}`);
      votes.set(key, vote);
    }
    return [...votes.values()].map(({ voter, term, given }) => {
      const twice = new Set(given.map((vote) => vote.split(' ', 1)[0])).size > 1 ? ': two candidates in one term' : '';
      return `${voter} votes in term ${term} for ${given.join(' and for ')}${twice}`;
    });
  }

  #leaders(): string[] {
    return this.#recorder.leaderships.slice(-LEADERS_SHOWN).map(({ host, term, fromMs, untilMs }) => {
      const until = untilMs === undefined ? 'and still does' : `until ${seconds(untilMs)}`;
      return `${host} leads in term ${term} from ${seconds(fromMs)} ${until}`;
    });
  }

  /**
   * Lists the faults that may matter: those that are active or ended recently. Hosts that the violation names get a
   * longer look-back. If no fault qualifies, lists the last faults.
   */
  #faults(): string[] {
    const { atMs, hosts } = this.#focus;
    const faults = this.#recorder.faults.filter(({ event }) => event.type === 'fault' || !isViolationNote(event));
    const isRelevant = ({ atMs: beganMs, event }: StoryEvent): boolean => {
      const text = 'text' in event ? event.text : '';
      const named = hosts.some((host) => new RegExp(`\\b${host}\\b`).test(text));
      return beganMs + faultDurationMs(text) + AFTEREFFECT_MS * (named ? 4 : 1) >= atMs;
    };
    const relevant = faults.filter(isRelevant);
    const listed = (relevant.length > 0 ? relevant : faults).slice(-FAULTS_SHOWN);
    return listed.map(({ atMs: beganMs, event }) => {
      const text = 'text' in event ? event.text : '';
      const isStillActive = faultDurationMs(text) > 0 && beganMs + faultDurationMs(text) > atMs;
      return `${seconds(beganMs)}  ${text}${isStillActive ? ' (lasts)' : ''}`;
    });
  }

  /** Describes a host's state at the moment of the story, and its last events. */
  #host(name: string): HostStory {
    const atEnd = this.#recorder.hosts.get(name);
    const state =
      atEnd === undefined
        ? 'never started'
        : `${atEnd.isUp ? atEnd.role : `down, was ${atEnd.role}`} in term ${atEnd.term}, applied ${atEnd.applied}`;
    const descriptions: string[] = [];
    const { window } = this.#recorder;
    for (let index = window.length - 1; index >= 0 && descriptions.length < HOST_EVENTS; index--) {
      const event = window[index];
      const description = event === undefined ? undefined : this.#describeFor(name, event);
      if (description !== undefined && description !== descriptions.at(-1)) descriptions.push(description);
    }
    return { name, state, events: descriptions.reverse() };
  }

  /**
   * Describes an event from the view of host `name`. Returns undefined for idle messages, such as heartbeats, and for
   * events of other hosts.
   */
  #describeFor(name: string, { atMs, event }: StoryEvent): string | undefined {
    if (event.type !== 'message') {
      const { host, text } = describeEvent(event);
      return host === name ? `${seconds(atMs)}  ${event.type} ${text}` : undefined;
    }
    const { from, to, type, message } = event.event;
    if (message === undefined || isIdle(message)) return undefined;
    const sender = this.#recorder.nameOf(from);
    const receiver = this.#recorder.nameOf(to);
    const text = describeMessage(message);
    if (receiver === name && type === 'delivered') return `${seconds(atMs)}  got from ${sender}: ${text}`;
    if (sender !== name) return undefined;
    return type === 'delivered'
      ? `${seconds(atMs)}  ${receiver} got: ${text}`
      : `${seconds(atMs)}  ${type} on the way to ${receiver}: ${text}`;
  }

  /** The last events that are relevant to the rule, for the chart. */
  #chartEvents(shows: readonly StoryKind[]): StoryEvent[] {
    const { terms, hosts, object } = this.#focus;
    const earliestTerm = Math.min(...terms, Number.POSITIVE_INFINITY);
    const isShown = ({ event }: StoryEvent): boolean => {
      switch (event.type) {
        case 'start':
        case 'stop':
        case 'role':
        case 'fault':
          return true;
        case 'note':
          return !isViolationNote(event);
        case 'write':
          // Show a write if it has a new term or vote, or a snapshot. Show written entries only if the rule concerns
          // them.
          return (
            shows.includes('writes') && ((shows.includes('entries') && event.last > 0) || writesTermOrSnapshot(event))
          );
        case 'apply':
          return shows.includes('applies') && (hosts.length === 0 || hosts.includes(event.host));
        case 'invoke':
        case 'return':
          return (
            shows.includes('clients') &&
            (object === undefined || event.text.includes(object) || answersShownRequest(event))
          );
        case 'message': {
          const { message } = event.event;
          const kind = kindOf(message);
          if (kind === undefined || message === undefined || !shows.includes(kind) || isIdle(message)) return false;
          // Votes of older terms no longer matter.
          return kind !== 'votes' || message.type !== 'raft' || !(message.message.term < earliestTerm);
        }
      }
    };
    const termsAndVotes = new TermAndVoteTracker();
    const writesTermOrSnapshot = (event: Extract<TraceEvent, { type: 'write' }>): boolean =>
      termsAndVotes.changedTermAndVote(event).term > 0 || event.snapshot > 0;
    // The ids of the requests that the chart shows, so that it shows their answers too.
    const shownRequestIds = new Set<string>();
    const answersShownRequest = ({ text }: { readonly text: string }): boolean =>
      shownRequestIds.has(text.split(' ', 1)[0] ?? '');
    return this.#recorder.window
      .filter((recorded) => {
        const shown = isShown(recorded);
        if (shown && recorded.event.type === 'invoke') shownRequestIds.add(recorded.event.text.split(' ', 1)[0] ?? '');
        return shown;
      })
      .slice(-CHART_ROWS);
  }
}

/** Whether this note is the violation itself, which the story already shows at the top. */
function isViolationNote(event: TraceEvent): boolean {
  return event.type === 'note' && [...RULES.keys()].some((rule) => event.text.startsWith(`${rule}: `));
}

/** Whether a message is background traffic: a heartbeat or its response, an empty append, or a `members` message. */
function isIdle(peer: NonNullable<Parameters<typeof kindOf>[0]>): boolean {
  if (peer.type !== 'raft') return peer.type === 'members';
  const { message } = peer;
  return (
    message.type === 'MsgHeartbeat' ||
    message.type === 'MsgHeartbeatResp' ||
    (message.type === 'MsgApp' && message.entries.length === 0)
  );
}

/** Duration of a fault according to its text, in ms. 0 when the text has none. */
function faultDurationMs(text: string): number {
  const match = /\bfor (\d+(?:\.\d+)?)(ms|s)\b/.exec(text);
  return match === null ? 0 : Number(match[1]) * (match[2] === 's' ? 1_000 : 1);
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(4)} s`;
}

/** A story as text. */
export function describeStory(story: Story): string {
  const { rule, message, atMs, meaning, votes, leaders, faults, hosts, chart } = story;
  const section = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)];
  return [
    `${rule} is broken at ${seconds(atMs)}:`,
    ...wrapped(message).map((line) => `  ${line}`),
    ...section('What should hold', wrapped(meaning.promise)),
    ...section('What this means', wrapped(meaning.broken)),
    ...section('Votes', votes),
    ...section('Leaders', leaders),
    ...section('Faults that may matter', faults),
    ...section('Message chart', chart),
    ...hosts.flatMap(({ name, state, events }) => section(`${name}: ${state}`, events)),
  ].join('\n');
}

/** Line length of prose in characters. */
const LINE_LENGTH = 100;

function wrapped(text: string): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > LINE_LENGTH) {
      lines.push(line);
      line = word;
    } else line = line === '' ? word : `${line} ${word}`;
  }
  return [...lines, line];
}
