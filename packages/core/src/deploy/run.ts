/** One run through the objects of a deploy, with the answers that its requests have had. */
import type { HandOver } from '../api/deploy-routes.ts';
import { backoffDelay } from '../base/backoff.ts';
import { ERROR_CODES, type ErrorBody } from '../base/errors.ts';
import { declaredOrder } from '../collection/start-order.ts';
import { type Reference, referenceText } from '../machine/collection/members.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import { DECLARED_KINDS } from '../model/collection/collection.ts';
import { consequencesText, refusedConsequences } from '../model/consent.ts';
import {
  DEPLOY_PROBLEM_LENGTH_MAX,
  DEPLOY_PROBLEMS_MAX,
  type Deploy,
  type DeployProblem,
} from '../model/deploy/deploy.ts';
import type { Host } from '../model/host/host.ts';
import type { DeployOutcome, DeployRequest } from '../ports/deploy.ts';
import {
  type DeployStep,
  declaredStep,
  pruneStep,
  type RequestName,
  removedStep,
  type StepInput,
  undeclaredMembers,
} from './steps.ts';

/** Time in ms for which a run waits for guests that boot. The default `--ready-timeout` is 120 s. */
const PATIENCE_MS = 150_000;
/** How often a request is sent while another change is in its way. The pauses add up to two minutes. */
const CONFLICTS_MAX = 8;

/** The request may not have reached the log. It is repeated until the cluster answers. */
const UNANSWERED: readonly unknown[] = [ERROR_CODES.noQuorum, ERROR_CODES.timeout, ERROR_CODES.overloaded];

/** The work on one object. */
interface Task {
  readonly object: Reference;
  readonly step: (input: StepInput) => DeployStep;
  readonly answers: Map<RequestName, string | null>;
  attempts: number;
  notBeforeMs: number;
  isChanged: boolean;
  end?: Extract<DeployStep, { type: 'done' }>;
}

/** A request, and what to call with its outcome. */
export interface Asking {
  readonly request: DeployRequest;
  answered(outcome: DeployOutcome, nowMs: number): void;
}

function refusalText(error: ErrorBody): string {
  const { message, details } = error;
  const harms = refusedConsequences(error);
  if (harms.length === 0) return typeof details?.['why'] === 'string' ? details['why'] : message;
  return `${consequencesText(harms)}. To accept that, run \`n3xctl host deploy --yes\``;
}

function record(task: Task, name: RequestName, outcome: DeployOutcome, nowMs: number): void {
  task.attempts++;
  // A plan's refusal has the code of its cause in its details.
  const code = outcome.ok ? undefined : (outcome.error.details?.['errorCode'] ?? outcome.error.code);
  if (UNANSWERED.includes(code) || (code === ERROR_CODES.conflict && task.attempts < CONFLICTS_MAX)) {
    task.notBeforeMs = nowMs + backoffDelay(task.attempts);
    // It may have taken effect.
    task.isChanged ||= code !== ERROR_CODES.conflict;
    return;
  }
  task.attempts = 0;
  task.isChanged ||= outcome.ok && outcome.changed;
  task.answers.set(name, outcome.ok ? null : refusalText(outcome.error));
}

export class DeployRun {
  /** The `index` of the deploy's record. */
  readonly index: number;
  readonly #handOver: HandOver;
  readonly #beganMs: number;
  readonly #tasks: Task[];

  constructor(state: ClusterState, host: Host, deploy: Deploy, handOver: HandOver, nowMs: number) {
    this.index = deploy.index;
    this.#handOver = handOver;
    this.#beganMs = nowMs;
    const task = ({ kind, name }: Reference, step: Task['step']): Task => ({
      object: { kind, name },
      step,
      answers: new Map(),
      attempts: 0,
      notBeforeMs: 0,
      isChanged: false,
    });
    const byKind = handOver.objects.toSorted((a, b) => DECLARED_KINDS.indexOf(a.kind) - DECLARED_KINDS.indexOf(b.kind));
    const removed = deploy.objects.filter(({ change }) => change === 'removed');
    const pruned = handOver.prune ? undeclaredMembers(state, host).reverse() : [];
    this.#tasks = [
      // A removed guest stops first, because a new one may have its MAC or its ports.
      ...removed.map((one) => task(one, (input) => removedStep(input, one))),
      ...declaredOrder(byKind).sorted.map((one) => task(one, (input) => declaredStep(input, one))),
      ...pruned.map((one) => task(one, (input) => pruneStep(input, one))),
    ];
  }

  /** The next request, or what the deploy has achieved once nothing is left. Undefined while it waits. */
  next(
    turn: Pick<StepInput, 'state' | 'host' | 'deploy' | 'isAfterBoot'>,
    nowMs: number,
  ): Asking | Pick<Deploy, 'problems' | 'changed'> | undefined {
    const shared = { ...turn, handOver: this.#handOver, isPatient: nowMs - this.#beganMs < PATIENCE_MS };
    for (const task of this.#tasks) {
      if (task.end !== undefined) continue;
      // Later objects may need this one.
      if (nowMs < task.notBeforeMs && task.object.kind !== 'vm') return undefined;
      if (nowMs < task.notBeforeMs) continue;
      const step = task.step({ ...shared, answers: task.answers });
      if (step.type === 'done') task.end = step;
      if (step.type === 'request')
        return { request: step.request, answered: (outcome, atMs) => record(task, step.name, outcome, atMs) };
    }
    return this.#tasks.every(({ end }) => end !== undefined) ? this.#result() : undefined;
  }

  #result(): Pick<Deploy, 'problems' | 'changed'> {
    const problems = new Map<string, DeployProblem>();
    const changed = new Set<string>();
    for (const { object, end, isChanged } of this.#tasks) {
      if (isChanged && (object.kind === 'vm' || object.kind === 'vmset')) changed.add(object.name);
      if (end?.problem === undefined) continue;
      const message = clip(end.problem, DEPLOY_PROBLEM_LENGTH_MAX);
      problems.set(referenceText(object), { ...object, message, ...(end.awaitsHost && { awaitsHost: true }) });
    }
    return { problems: [...problems.values()].slice(0, DEPLOY_PROBLEMS_MAX), changed: [...changed] };
  }
}
