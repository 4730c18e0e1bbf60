/** Finds out what brings a VM its new builds. */
import type { Gap } from '../api/gap-routes.ts';
import { nixName, nixString } from '../base/nix-text.ts';
import { hasLeftBuild, owningHost } from '../machine/deploy/owners.ts';
import { lagsOf } from '../machine/follow/behind.ts';
import { type Unreached, unreachedBy } from '../machine/follow/unreached.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { lagText } from '../machine/warning/follows.ts';
import { declaredIn } from '../model/deploy/deploy.ts';
import { isSameFlake } from '../model/follow/flake-origin.ts';
import type { Follow } from '../model/follow/follow.ts';
import type { Host } from '../model/host/host.ts';
import { parseAttribute } from '../model/vm/flake-attribute.ts';
import { flakeRefs, isInStore, isPinned } from '../model/vm/flake-refs.ts';
import type { Vm } from '../model/vm/vm.ts';
import { followOf } from '../notes/followed.ts';
import { declaredAs, type Finding, guestPath } from './fixes.ts';

type Cause = Omit<Gap, 'lacks'>;

function lacking(cause: Cause): Finding {
  return { standing: { state: 'no', message: '' }, gaps: [{ ...cause, lacks: ['updates'] }] };
}

/** It gets updates in this way, unless something holds them up. */
function updatedBy(message: string, cause?: Cause): Finding {
  if (cause === undefined) return { standing: { state: 'yes', message }, gaps: [] };
  return { standing: { state: 'partly', message }, gaps: [{ ...cause, lacks: ['updates'] }] };
}

function byDeploys(state: ClusterState, vm: Vm, { name, deploy }: Host): Finding {
  const entry = declaredIn(deploy, vm);
  const problem = deploy?.problems.find((one) => one.kind === 'vm' && one.name === vm.name)?.message;
  const hasLeft = entry !== undefined && hasLeftBuild(state, entry);
  const message = problem ?? (hasLeft ? 'it has gone back from the build of the last deploy' : undefined);
  const advice = `Fix the cause, and deploy ${name} again.`;
  return updatedBy(`deploys of ${name}`, message === undefined ? undefined : { code: 'Behind', message, advice });
}

function byFollow(state: ClusterState, vm: Vm, follow: Follow): Finding {
  const { name, paused } = follow;
  const object = declaredAs(state, vm);
  const lag = lagsOf(state, follow).find((one) => one.kind === object.kind && one.name === object.name);
  const behind = lag && {
    code: 'Behind',
    message: `follow ${name} has left it behind`,
    advice: `Why: ${lagText(follow, lag)}.`,
  };
  const pause = paused && {
    code: 'Paused',
    message: `follow ${name} is paused`,
    commands: [`n3xctl follow resume ${name}`],
  };
  return updatedBy(`follow ${name}`, pause ?? behind);
}

function byHand(state: ClusterState, vm: Vm): Cause {
  const { name } = declaredAs(state, vm);
  const { source } = vm.spec;
  const advice = 'A guest gets updates by itself once a host or a followed flake declares it.';
  if (source.kind === 'flake' && (isPinned(source.ref) || isInStore(source.ref)))
    return {
      code: 'FixedFlake',
      message: 'its flake is fixed at one version',
      commands: [`n3xctl vm update ${name} --flake FLAKE`],
      advice,
    };
  const usesCluster = source.kind === 'inline' && source.nixpkgs === undefined;
  const commands = [...(usesCluster ? ['n3xctl cluster update-sources'] : []), `n3xctl vm update ${name} --rebuild`];
  return { code: 'UpdatedByHand', message: 'only a command updates it, each time', commands, advice };
}

/** The gap of a VM that the commits of its branch do not reach. */
function unreachedCause(state: ClusterState, vm: Vm, follow: Follow, found: Unreached): Cause {
  if (!found.isOwnFlake) return byHand(state, vm);
  const { source } = vm.spec;
  const collection = (found.isDeclared ? declaredAs(state, vm).collection?.name : follow.collections[0]) ?? 'cluster';
  const own = (ref: string, attribute: string) =>
    nixString(`${isSameFlake(ref, follow.settings.flake) ? '.' : ref}#${attribute}`);
  // Other references may have a login, which not every reader may see.
  const modules =
    source.kind === 'flake'
      ? []
      : source.modules.flatMap((one) =>
          one.kind === 'flake' && isSameFlake(one.ref, follow.settings.flake) ? own(one.ref, one.attribute) : [],
        );
  const binding =
    source.kind === 'flake' ? `flake = ${own(source.ref, source.attribute)}` : `modules = [ ${modules.join(' ')} ]`;
  const take = follow.settings.take ? '' : `, and run \`n3xctl follow set ${follow.name} --take\``;
  return {
    code: 'NotFollowed',
    message: found.isDeclared
      ? 'its declaration names its own flake by a URL'
      : `follow ${follow.name} does not declare it`,
    nix: {
      where: `the flake of follow ${follow.name}`,
      lines: [`n3x.collections.${nixName(collection)}.${guestPath(found)}.${binding};`],
    },
    ...(!found.isDeclared && { advice: `Add its other options from \`n3xctl export --nix\`${take}.` }),
  };
}

/** The gap of a guest in the `microvm.vms` of a host that does not hand its guests over. */
function notDeployedCause(state: ClusterState, { name, spec: { source }, status, collection }: Vm): Cause | undefined {
  if (source.kind !== 'flake' || collection !== undefined) return undefined;
  const { configuration, guest } = parseAttribute(status.evaluated?.guest?.attribute ?? source.attribute);
  const host = state.hostByName(configuration);
  if (guest !== name || host === undefined) return undefined;
  return {
    code: 'NotDeployed',
    message: `deploys of ${host.name} do not reach it`,
    nix: { where: `the configuration of ${host.name}`, lines: ['services.n3x.manageMicrovms = true;'] },
    advice: 'Also take it out of `services.n3x.adoptedVms`.',
  };
}

/** The reference that brings a guest its packages. Undefined if that is the cluster's nixpkgs. */
function systemRef({ spec: { source } }: Vm): string | undefined {
  return source.kind === 'flake' ? source.ref : source.nixpkgs;
}

/** What updates a VM. */
export function updatesOf(state: ClusterState, vm: Vm): Finding {
  const { source } = vm.spec;
  if (source.kind === 'inline' && source.boot !== undefined)
    return { standing: { state: 'unneeded', message: 'its own task' }, gaps: [] };
  const object = declaredAs(state, vm);
  const host = owningHost(state, object);
  const entry = declaredIn(host?.deploy, object);
  if (host !== undefined && entry === undefined) {
    const advice = `Declare it again, or run \`n3xctl vm delete ${object.name}\`.`;
    return lacking({ code: 'NotDeclared', message: `the configuration of ${host.name} no longer has it`, advice });
  }
  if (host !== undefined && entry?.runner !== undefined) return byDeploys(state, vm, host);
  for (const follow of state.table('follow').all()) {
    const found = unreachedBy(state, follow, vm);
    if (found !== undefined) return lacking(unreachedCause(state, vm, follow, found));
  }
  const ref = systemRef(vm);
  // An apply changes a guest only by changing its references.
  if (object.collection === undefined || ref === undefined || !isPinned(ref))
    return lacking(notDeployedCause(state, vm) ?? byHand(state, vm));
  const follow = followOf(state, object);
  const isElsewhere = follow && source.kind === 'flake' && !isSameFlake(ref, follow.settings.flake);
  if (isElsewhere) {
    const advice = 'Write another commit into its `flake`, each time.';
    return lacking({ code: 'FixedFlake', message: 'its declaration names one commit of another flake', advice });
  }
  const loose = flakeRefs(vm.spec).some(([, one]) => !isPinned(one)) ? byHand(state, vm) : undefined;
  if (follow === undefined)
    return updatedBy(host ? `deploys of ${host.name}` : `applies of ${object.collection.name}`, loose);
  return loose
    ? updatedBy(`follow ${follow.name}`, { ...loose, message: 'only a command updates some of its modules' })
    : byFollow(state, vm, follow);
}
