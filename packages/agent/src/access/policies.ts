/** Evaluates roles and policies together, with Cedar. Every failure refuses the request. */
import type { StatefulAuthorizationCall } from '@cedar-policy/cedar-wasm/nodejs';
import { ACTIONS } from '@n3x/core/access/actions';
import { cedarSchema, entityType, KINDS_WITH_VM, rolePolicies } from '@n3x/core/access/cedar-text';
import { byRoles, type Evaluate, type Need } from '@n3x/core/access/decide';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Table } from '@n3x/core/machine/state/tables';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import { type Cedar, loadCedar } from './cedar-module.ts';

/** Where a request comes from. Sockets have no address. */
export interface Origin {
  readonly via: 'socket' | 'tls';
  readonly ip?: string | undefined;
}

/** The name under which Cedar keeps the parsed schema and policies. */
const PARSED_ID = 'n3x';
/** Time in ms between two attempts to load policies that have failed. */
const RETRY_MS = 5_000;
/** Maximum number of decisions that are remembered. */
const CACHED_ANSWERS_MAX = 4096;

type Question = Pick<StatefulAuthorizationCall, 'principal' | 'action' | 'resource' | 'context' | 'entities'>;

/** Builds the request to Cedar for a need. Undefined for an unknown action. */
function question(origin: Origin, ...[holder, roles, need]: Parameters<Evaluate>): Question | undefined {
  const kind = ACTIONS.get(need.action)?.resource;
  if (kind === undefined) return undefined;
  const principal = { type: holder.type, id: holder.name };
  const resource = { type: entityType(kind), id: (kind === 'project' ? need.project : need.name) ?? '*' };
  const vm = KINDS_WITH_VM.includes(kind) ? { vm: need.vm ?? resource.id } : {};
  const projects = need.project === undefined || kind === 'project' ? [] : [{ type: 'Project', id: need.project }];
  return {
    principal,
    action: { type: 'Action', id: need.action },
    resource,
    context: { via: origin.via, ip: { __extn: { fn: 'ip', arg: origin.ip ?? '127.0.0.1' } } },
    entities: [
      { uid: principal, attrs: {}, parents: roles.map((id) => ({ type: 'Role', id })) },
      { uid: resource, attrs: { name: resource.id, ...vm }, parents: projects },
    ],
  };
}

/** Cedar's answer to one question. */
interface Answer {
  readonly allowed: boolean;
  /** The ids of the statements that permit it, or else that forbid it. */
  readonly statements: readonly string[];
}

const REFUSED: Answer = { allowed: false, statements: [] };

/**
 * Decides for an object that has aliases: other names by which a policy may match it. Any alias can forbid, but only
 * the first can permit.
 *
 * A statement counts for an alias only if it matches that alias specifically. A statement that also matches an empty
 * name, as with `unless`, would always match one of the aliases.
 */
function withAliases({ name, aliases = [] }: Need, ask: (name: string | undefined) => Answer): Answer {
  let answer = ask(name);
  // A `forbid` for the object's own name is final.
  if (aliases.length === 0 || (!answer.allowed && answer.statements.length > 0)) return answer;
  for (const [at, alias] of aliases.entries()) {
    const { allowed, statements: all } = ask(alias);
    // Skip an alias that matches no statement, and a permission that is not needed or not from the first alias.
    if (all.length === 0 || (allowed && (answer.allowed || at > 0))) continue;
    const statements = all.filter((id) => !ask('').statements.includes(id));
    if (statements.length === 0) continue;
    answer = { allowed, statements };
    if (!allowed) break;
  }
  return answer;
}

/** The policies of one host's state. */
export class Policies {
  readonly #load: () => Cedar;
  #cedar: Cedar | undefined;
  #parsed: { readonly table: Table<'policy'>; readonly version: number } | undefined;
  #failure: { readonly error: N3xError; readonly atMs: number } | undefined;
  /** Answers under the parsed policies, by their whole question. */
  readonly #cachedAnswers = new Map<string, Answer>();

  constructor(load = loadCedar) {
    this.#load = load;
  }

  /** The evaluation for requests from `origin`. It throws `N3X_VERSION` if this host cannot apply all policies. */
  evaluator(state: ClusterState, origin: Origin): Evaluate {
    const table = state.table('policy');
    if (table.size === 0) return byRoles;
    return (holder, roles, need) => {
      const { allowed, statements } = withAliases(need, (name) => {
        const one = question(origin, holder, roles, { ...need, name });
        return one === undefined ? REFUSED : this.#decideOrThrow(table, one);
      });
      // A statement's id is `POLICY/NUMBER`. Only the policy is reported.
      return { allowed, policies: [...new Set(statements.map((id) => id.replace(/\/\d+$/, '')))].sort() };
    };
  }

  /**
   * Decides one question, and first parses the policies if they have changed. Any failure throws `N3X_VERSION`, and the
   * same error is thrown for {@link RETRY_MS} unless the policies change.
   */
  #decideOrThrow(table: Table<'policy'>, asked: Question): Answer {
    const arePoliciesUnchanged = this.#parsed?.table === table && this.#parsed.version === table.version;
    const failure = this.#failure;
    if (arePoliciesUnchanged && failure !== undefined && performance.now() - failure.atMs < RETRY_MS)
      throw failure.error;
    try {
      return this.#decide(arePoliciesUnchanged && this.#cedar !== undefined ? this.#cedar : this.#parse(table), asked);
    } catch (cause) {
      const why = cause instanceof N3xError ? cause.message : 'Cedar has failed';
      const message = `this host cannot apply the policies, so it refuses all users: ${why}. Root on a server can change them with \`n3xctl policy\``;
      const error = new N3xError('N3X_VERSION', message, { cause });
      this.#cedar = undefined;
      this.#failure = { error, atMs: performance.now() };
      throw error;
    }
  }

  /** Parses all policies or none. A single missing one could be the `forbid`. */
  #parse(table: Table<'policy'>): Cedar {
    this.#parsed = { table, version: table.version };
    this.#failure = undefined;
    this.#cachedAnswers.clear();
    const cedar = this.#cedar ?? this.#load();
    const staticPolicies = rolePolicies();
    for (const { name, text, language } of table.all()) {
      const parts = language > POLICY_LANGUAGE ? undefined : cedar.policySetTextToParts(text);
      if (parts?.type !== 'success') throw new N3xError('N3X_VERSION', `it cannot read policy ${name}`);
      for (const [at, statement] of parts.policies.entries()) staticPolicies[`${name}/${at}`] = statement;
    }
    const answers = [
      cedar.preparseSchema(PARSED_ID, cedarSchema()),
      cedar.preparsePolicySet(PARSED_ID, { staticPolicies }),
    ];
    for (const answer of answers) if (answer.type === 'failure') throw new Error(answer.errors[0]?.message);
    this.#cedar = cedar;
    return cedar;
  }

  #decide(cedar: Cedar, asked: Question): Answer {
    const key = JSON.stringify(asked);
    const known = this.#cachedAnswers.get(key);
    if (known !== undefined) return known;
    const answer = cedar.statefulIsAuthorized({
      ...asked,
      preparsedSchemaName: PARSED_ID,
      preparsedPolicySetId: PARSED_ID,
    });
    if (answer.type === 'failure') return REFUSED;
    const { reason, errors } = answer.response.diagnostics;
    // Cedar skips a statement that fails, even a `forbid`.
    const statements = errors.length > 0 ? errors.map(({ policyId }) => policyId) : reason;
    const decision = { allowed: answer.response.decision === 'allow' && errors.length === 0, statements };
    if (this.#cachedAnswers.size >= CACHED_ANSWERS_MAX) this.#cachedAnswers.clear();
    this.#cachedAnswers.set(key, decision);
    return decision;
  }
}
