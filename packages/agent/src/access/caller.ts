/**
 * Authorises API requests. Every request gets a `Caller`, however it reached the API, and all access decisions are made
 * here. A need is a required permission: an action on an object.
 */

import { createHash } from 'node:crypto';
import { ACTIONS } from '@n3x/core/access/actions';
import { needOfReference, type Reference } from '@n3x/core/access/data-needs';
import { decide, findPrincipal, forbidden, type Identity, type Need, type Principal } from '@n3x/core/access/decide';
import { hideNames } from '@n3x/core/access/hidden-names';
import {
  commandNeeds,
  permitFor,
  projectOfObject,
  type RouteInput,
  routeNeed,
  routeReference,
} from '@n3x/core/access/needs';
import { isOrdinaryRead, operationField } from '@n3x/core/access/route-operations';
import type { Access, Route } from '@n3x/core/api/route';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { needsOf } from '@n3x/core/machine/command-needs';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { SubjectKind } from '@n3x/core/model/object-kinds';
import { type Permit, SOCKET_PRINCIPAL } from '@n3x/core/model/user/actor';
import { ACTION_GROUPS } from '@n3x/core/model/user/role';
import { hidePrivateValues, type Owner } from '@n3x/core/model/vm/fields/private-values';
import { DEFAULT_PROJECT, projectOf } from '@n3x/core/model/vm/vm-name';
import type { AccessHost } from './access-host.ts';
import { CALLER_HEADER, FORWARDED_HEADER, type FollowStamp } from './entrance.ts';
import type { Origin, Policies } from './policies.ts';

/** Time in ms without a quorum after which a host refuses keys, because it may have missed a revocation. */
export const KEYS_WITHOUT_QUORUM_MS = 60_000;
/** Time in ms between two checks whether the key of a stream has expired. */
const EXPIRY_POLL_MS = 500;
/** Groups of actions, from the weakest to the strongest. */
const GROUPS_BY_STRENGTH: readonly string[] = ['open', 'self', ...ACTION_GROUPS];
/** The action that shows all objects of a kind, if it is not `KIND.list`. */
const SHOWN_BY: { readonly [K in SubjectKind]?: string } = {
  cluster: 'cluster.get',
  mirror: 'host.list',
  rollouthost: 'rollout.list',
  key: 'user.get',
};

/** The same answer for every key that the cluster does not accept. */
export function unauthenticated(): N3xError {
  const message =
    'the cluster does not accept this key: it is missing, wrong, expired or revoked, or its user is disabled. Ask an admin';
  return new N3xError('N3X_UNAUTHENTICATED', message);
}

/** The permission that shows the private values of an object: that of changing it, or of building VMs from it. */
function needToSeePrivate(owner: Owner | undefined): Need {
  if (owner?.kind === 'vm' || owner?.kind === 'vmset')
    return { action: `${owner.kind}.update`, name: owner.name, project: projectOf(owner.name) };
  // A VM must name an approved flake exactly, with its login.
  if (owner?.kind === 'project') return { action: 'vm.update', project: owner.name };
  return { action: 'cluster.set' };
}

/** Who has sent a request. */
export interface Arrival extends Origin {
  /** `socket` needs no permission. `nobody` has none. */
  readonly identity: Identity | 'socket' | 'nobody';
  /** Whether another host took the request first. */
  readonly isForwarded?: boolean;
  /** Whether the state has everything that was committed when the request arrived. */
  readonly isCurrent?: boolean;
  /** For the request of a follow: its name and commit, which go into the permit and the audit log. */
  readonly stamp?: FollowStamp;
}

/** The route of a request. */
interface AdmittedRoute {
  readonly route: Route;
  readonly access: Access;
  /** The route's need, with the object named as the caller has named it. */
  readonly asked: Need;
  /** The route's need, resolved to the stored object at the last check. */
  need: Need;
  /** The volume or snapshot that the path refers to, if any. */
  readonly reference: Reference | undefined;
  /** Whether the path names a backup job. */
  readonly isOfJob: boolean;
}

/** The caller of one request. Methods that refuse throw {@link N3xError} and write to the audit log. */
export class Caller {
  readonly arrival: Arrival;
  readonly #host: AccessHost;
  readonly #policies: Policies;
  #route: AdmittedRoute | undefined;
  /** The further needs that the handler has named. */
  readonly #furtherNeeds: Need[] = [];
  /** The roles and policies that allowed the route's need at the last check. */
  #allowedBy: readonly string[] = [];
  /** Set for a forwarded stream. The host that took the request records its end. */
  #isRecordedElsewhere = false;
  #lastPrincipal: Principal | undefined;
  /** Answers of {@link seesIn} and {@link seesPrivateOf}, since the last check of the caller's rights. */
  #visibilityCache: Map<string, boolean> | undefined;

  constructor(host: AccessHost, policies: Policies, arrival: Arrival) {
    this.#host = host;
    this.#policies = policies;
    this.arrival = arrival;
  }

  /** Whether it needs no permission. */
  get isSocket(): boolean {
    return this.arrival.identity === 'socket';
  }

  /** Its name in events and in the audit log. */
  get name(): string {
    return this.isSocket ? SOCKET_PRINCIPAL : (this.#lastPrincipal?.name ?? 'unknown');
  }

  /** Its rights in the current state; undefined for the socket. */
  principal(): Principal | undefined {
    return this.isSocket ? undefined : this.#currentRights().principal;
  }

  /**
   * Returns the current state and the caller's rights in it. Throws if the caller is no longer valid, or uses a key
   * while this host has been without a quorum for too long.
   */
  #currentRights(): { state: ClusterState; principal: Principal } {
    const { identity } = this.arrival;
    const state = this.#host.state();
    if (state === null || typeof identity === 'string') throw unauthenticated();
    const principal = findPrincipal(state, identity, Date.now());
    if (principal === undefined) throw unauthenticated();
    this.#lastPrincipal = principal;
    if ('key' in identity && this.#host.withoutQuorumMs() > KEYS_WITHOUT_QUORUM_MS) {
      const message = `host ${this.#host.local().name} has no quorum, so it cannot know whether your key is still valid: ask another host, or use its socket`;
      throw new N3xError('N3X_NO_QUORUM', message, { details: { outcome: 'none' } });
    }
    return { state, principal };
  }

  /** Checks the permission for a route. Call it first, with the validated input. */
  admit(route: Route, input: RouteInput, access = route.access): void {
    const { path } = route;
    const asked = routeNeed(access, input);
    const isOfJob = path.startsWith('/v1/backup-jobs/:name');
    this.#route = { route, access, asked, need: asked, reference: routeReference(path, input), isOfJob };
    this.recheck();
  }

  /** Checks everything again, by the current state. */
  recheck(): void {
    assert(this.#route !== undefined, 'the request was admitted');
    const { access, asked } = this.#route;
    if (this.isSocket || access.action === 'open') return;
    this.#visibilityCache = undefined;
    if (access.action === 'self') this.#auditRefusal(asked, () => this.#currentRights());
    else {
      const need = this.#auditRefusal(asked, () => this.#resolvedNeed());
      this.#route.need = need;
      const anyProjectSuffices = access.anywhere === true && need.project === undefined;
      this.#allowedBy = this.#check(
        anyProjectSuffices ? this.#auditRefusal(need, () => this.#inAnyProject(need)) : need,
      );
    }
    for (const further of this.#furtherNeeds) this.#check(further);
  }

  /** The need of the route, on the stored object that its path names. */
  #resolvedNeed(): Need {
    assert(this.#route !== undefined, 'the request was admitted');
    const { asked, reference, isOfJob } = this.#route;
    const jobs = this.#host.state()?.table('backup');
    if (isOfJob && this.sees('backup', asked.name ?? '')) return { ...asked, vm: jobs?.get(asked.name ?? '')?.vm };
    const referred = reference && this.referredNeed(asked.action, reference);
    if (reference === undefined || referred === undefined) return asked;
    // A policy may name the object as the caller has spelled it.
    return { ...referred, aliases: [...new Set([...(referred.aliases ?? []), reference.ref])] };
  }

  /** The need on the volume or snapshot that a reference means to this caller; undefined when it means none, or several. */
  referredNeed(action: string, reference: Reference): Need | undefined {
    const state = this.#host.state();
    const need = state && needOfReference(state, action, reference, (kind, project) => this.seesIn(kind, project));
    return need ? this.#revealIfVisible(need) : undefined;
  }

  /**
   * Clears the need's `isLookedUp` if the caller can see the object. That flag keeps a refusal from naming the object
   * and its project.
   */
  #revealIfVisible(need: Need): Need {
    const { isLookedUp, ...open } = need;
    const kind = ACTIONS.get(need.action)?.resource;
    const isSeen =
      isLookedUp === true && kind !== undefined && need.vm !== undefined && this.seesIn(kind, need.project);
    return isSeen ? open : need;
  }

  /**
   * For a need that any one project can satisfy: returns it with a project in which the caller is allowed, or else with
   * one in which a policy forbids it.
   */
  #inAnyProject(need: Need): Need {
    const { state, principal } = this.#currentRights();
    const granted = principal.holders.flatMap(({ grants }) => grants.map(({ project }) => project));
    const projects = new Set([undefined, ...granted]);
    if (state.table('policy').size > 0) {
      for (const { name } of [{ name: DEFAULT_PROJECT }, ...state.table('project').all()]) projects.add(name);
    }
    let refused: Need = { ...need, isAnywhere: true };
    for (const project of projects) {
      const { allowed, policies } = this.decisionFor(principal, { ...need, project });
      if (allowed) return { ...need, project };
      if (policies.length > 0 && granted.includes(project)) refused = { ...refused, project };
    }
    return refused;
  }

  /** The decision for any principal. */
  decisionFor(principal: Principal, need: Need, origin: Origin = this.arrival): ReturnType<typeof decide> {
    const state = this.#host.state();
    if (state === null) throw unauthenticated();
    return decide(principal, need, this.#policies.evaluator(state, origin));
  }

  /** Throws unless the caller has the permission. Returns the roles and policies that allow it. */
  #check(need: Need): readonly string[] {
    return this.#auditRefusal(need, () => {
      const { principal } = this.#currentRights();
      const decision = this.decisionFor(principal, need);
      if (!decision.allowed) throw forbidden(principal, this.#revealIfVisible(need), decision);
      return decision.policies;
    });
  }

  /** Runs `work`. If it throws a refusal, records that in the audit log and throws it again. */
  #auditRefusal<T>(need: Need, work: () => T): T {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof N3xError) || this.#isRecordedElsewhere) throw error;
      const route = this.#route?.route;
      // The lack of a quorum says nothing about the caller, and every open page repeats its reads until it ends.
      if (error.code === 'N3X_NO_QUORUM' && route !== undefined && isOrdinaryRead(route)) throw error;
      const { policies } = error.details ?? {};
      const facts = this.#auditFacts(need, Array.isArray(policies) ? policies : []);
      void this.#host.note({
        ...facts,
        ...operationField(route),
        principal: this.name,
        decision: 'refused',
        code: error.code,
      });
      throw error;
    }
  }

  /** Checks a further need of the request. */
  require(need: Need): void {
    if (!this.isSocket) this.#check(need);
    this.#furtherNeeds.push(need);
  }

  /** Whether the caller may do this. It never throws, and writes nothing to the audit log. */
  allows(need: Need): boolean {
    try {
      return this.isSocket || this.decisionFor(this.#currentRights().principal, need).allowed;
    } catch (error) {
      if (error instanceof N3xError) return false;
      throw error;
    }
  }

  /** Whether lists may show the objects of a kind in a project. */
  seesIn(kind: SubjectKind, project: string | undefined): boolean {
    if (this.isSocket) return true;
    this.#visibilityCache ??= new Map();
    const key = `${kind}/${project ?? ''}`;
    const sees = this.#visibilityCache.get(key) ?? this.allows({ action: SHOWN_BY[kind] ?? `${kind}.list`, project });
    this.#visibilityCache.set(key, sees);
    return sees;
  }

  /** Whether lists, events and hints may show an object. */
  sees(kind: SubjectKind, name: string): boolean {
    return this.isSocket || this.seesIn(kind, projectOfObject(this.#host.state(), kind, name));
  }

  /** Whether the caller sees all VMs, so that no names need to be hidden in responses. */
  get seesAllVms(): boolean {
    return this.isSocket || (this.#host.state()?.table('policy').size === 0 && this.seesIn('vm', undefined));
  }

  /** Whether the caller may see the private values of an object, or of the cluster itself. */
  seesPrivateOf(owner: Owner | undefined): boolean {
    if (this.isSocket) return true;
    this.#visibilityCache ??= new Map();
    const key = `private ${owner?.kind} ${owner?.name}`;
    const sees = this.#visibilityCache.get(key) ?? this.allows(needToSeePrivate(owner));
    this.#visibilityCache.set(key, sees);
    return sees;
  }

  /** Whether {@link shown} changes nothing. */
  get seesEverything(): boolean {
    return this.seesAllVms && this.seesPrivateOf(undefined);
  }

  /**
   * A JSON value without the names of VMs that the caller does not see, and without the private values that it may not
   * see. Every document, line of a watch and error passes through here.
   */
  shown(value: unknown): unknown {
    if (this.seesEverything) return value;
    const { access, asked } = this.#route ?? {};
    const owner = access && asked?.name !== undefined ? { kind: access.resource, name: asked.name } : undefined;
    const open = hidePrivateValues(value, (one) => this.seesPrivateOf(one), owner);
    return this.seesAllVms ? open : hideNames(open, (vm) => this.sees('vm', vm));
  }

  /**
   * Checks the request and its command by the current state. Returns the permit: the record of how the request was
   * allowed, which goes into the log with the command.
   */
  permit(command?: Command): Permit {
    assert(this.#route !== undefined, 'the request was admitted');
    const { access, need } = this.#route;
    // A route must require an action group at least as strong as its command needs.
    if (command !== undefined) {
      const strength = GROUPS_BY_STRENGTH.indexOf(needsOf(command));
      assert(
        strength >= 0 && strength <= GROUPS_BY_STRENGTH.indexOf(access.action),
        `${need.action} is too weak for its command`,
      );
    }
    if (this.isSocket) return this.#auditFacts(this.#auditedNeed(), []);
    this.recheck();
    const { state, principal } = this.#currentRights();
    if (command !== undefined) for (const one of commandNeeds(state, need.action, command)) this.#check(one);
    return {
      ...this.#auditFacts(this.#auditedNeed(), this.#allowedBy),
      ...permitFor(state, principal, command),
      ...this.arrival.stamp,
    };
  }

  /** The need for the audit log. Some routes learn their object and its project only in their handler. */
  #auditedNeed(): Need {
    assert(this.#route !== undefined, 'the request was admitted');
    const { need } = this.#route;
    return need.project === undefined
      ? (this.#furtherNeeds.findLast(({ action }) => action === need.action) ?? need)
      : need;
  }

  /** Returns what the audit log records about a need and this caller. */
  #auditFacts({ action, name, project: tried, isAnywhere }: Need, policies: readonly string[]): Permit {
    // The request has named no project, so the audit record must not guess one.
    const project = isAnywhere === true ? undefined : tried;
    const { via, ip, stamp } = this.arrival;
    const facts: { -readonly [Field in keyof Permit]: Permit[Field] } = { action };
    if (name !== undefined) facts.object = name.slice(0, 128);
    if (project !== undefined) facts.project = project;
    if (via !== undefined) facts.via = via;
    if (ip !== undefined) facts.ip = ip;
    if (stamp?.commit !== undefined) facts.commit = stamp.commit;
    if (this.#lastPrincipal?.user !== undefined) facts.user = this.#lastPrincipal.user;
    if (this.#lastPrincipal?.key !== undefined) facts.key = this.#lastPrincipal.key;
    if (policies.length > 0) facts.policies = policies.slice(0, 8);
    return facts;
  }

  /** Records an allowed request in the audit log of the host that took it. Rejects if that is not possible. */
  async record(): Promise<void> {
    assert(this.#route !== undefined, 'the request was admitted');
    if (this.arrival.isForwarded === true) return;
    const facts = this.#auditFacts(this.#auditedNeed(), this.#allowedBy);
    await this.#host.note({
      ...facts,
      ...operationField(this.#route.route),
      principal: this.name,
      decision: 'allowed',
    });
  }

  /**
   * Returns the id under which a request is proposed to the log. Each principal has its own ids, so nobody gets or
   * blocks another's result.
   */
  requestId(given: string): string {
    if (this.isSocket) return given;
    const digest = (text: string): string => createHash('sha256').update(text).digest('hex');
    const owner = this.name.startsWith('key:') ? `key:${this.#lastPrincipal?.key}` : this.name;
    // The result has at most 64 characters.
    return `${digest(owner).slice(0, 16)}:${given.length <= 47 ? given : digest(given).slice(0, 47)}`;
  }

  /** Headers that let another host check the request again. They contain no secret. */
  forwardingHeaders(): Record<string, string> {
    const { identity, via, ip } = this.arrival;
    const named = this.isSocket ? {} : { [CALLER_HEADER]: JSON.stringify({ identity, via, ip }) };
    return { [FORWARDED_HEADER]: '1', ...named };
  }

  /** Calls `end` once, when the caller loses the permission while `stream` is open. */
  guard(
    stream: { readonly destroyed: boolean; once(event: 'close', then: () => void): unknown },
    end: (why: N3xError) => void,
  ): void {
    if (this.isSocket || stream.destroyed) return;
    this.#isRecordedElsewhere = this.arrival.isForwarded === true;
    const check = (): void => {
      try {
        this.recheck();
      } catch (error) {
        stop();
        end(error instanceof N3xError ? error : unauthenticated());
      }
    };
    const unsubscribe = this.#host.subscribe({
      changed: (changes) => {
        if (changes.some(({ kind }) => kind === 'user' || kind === 'key' || kind === 'policy')) check();
      },
      reset: check,
    });
    const timer = setInterval(check, EXPIRY_POLL_MS).unref();
    const stop = (): void => {
      unsubscribe();
      clearInterval(timer);
    };
    stream.once('close', stop);
  }
}
