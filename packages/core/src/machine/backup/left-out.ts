/**
 * Defines the settings that a restore may leave out of a spec so that the VM fits, and how a user puts each back. Each
 * such change is a "drop".
 */
import type { LeftOut } from '../../model/backup/backup-job.ts';
import { claimedDevices, sharesOf } from '../../model/device/device-uses.ts';
import type { Host } from '../../model/host/host.ts';
import { imageNameFor } from '../../model/image/image.ts';
import { labelPairs, type Placement } from '../../model/placement/placement.ts';
import { DEFAULT_READINESS } from '../../model/vm/health.ts';
import { type Interface, type VmSpec, vmFailover, vmSpecSchema } from '../../model/vm/vm.ts';
import { projectOf, qualifiedName } from '../../model/vm/vm-name.ts';
import { claimText, type PortClaim } from '../network/cluster-ports.ts';
import type { Misfit } from '../placement/fit.ts';
import { describeMisfit } from '../placement/fit-text.ts';
import { clip } from '../state/transaction.ts';

type Rule = LeftOut['rule'];

/** A change that leaves one setting out of a spec, so that the VM can be restored. */
export interface Drop {
  /** The volume that gets another pool. */
  readonly moves?: { readonly volume: string; readonly pool: string };
  /** The kind of setting. For most kinds, this is also the name of its flag. */
  readonly rule: Rule;
  /** The setting, worded to follow "without" in a message. */
  readonly what: string;
  readonly why: string;
  readonly apply: (spec: VmSpec) => VmSpec;
  /** Set when the guest must not start without it. */
  readonly stops?: true;
  /** A sentence that says how to put it back, unless a flag of `vm update` does that. */
  readonly wayBack?: string;
}

/** The spec after these changes. */
export function applyDrops(spec: VmSpec, drops: readonly Drop[]): VmSpec {
  return drops.reduce((rest, { apply }) => apply(rest), spec);
}

/** A copy without a field. */
function omit<T extends object>(object: T, field: keyof T): T {
  const copy = { ...object };
  Reflect.deleteProperty(copy, field);
  return copy;
}

function withoutPair(labels: VmSpec['labels'], pair: string): VmSpec['labels'] {
  return omit(labels, pair.slice(0, pair.indexOf('=')));
}

/** Removes items from a list of rules. The schema allows no empty list. */
function withoutRules<Field extends 'features' | 'near' | 'apart' | 'limits'>(
  field: Field,
  shouldRemove: (one: NonNullable<Placement[Field]>[number]) => boolean,
): Drop['apply'] {
  return (spec) => {
    const all: readonly NonNullable<Placement[Field]>[number][] = spec.placement[field] ?? [];
    const rest = all.filter((one) => !shouldRemove(one));
    return { ...spec, placement: rest.length > 0 ? { ...spec.placement, [field]: rest } : omit(spec.placement, field) };
  };
}

/**
 * Returns the spec without its pinned host. The failover mode is preserved: a pinned VM does not fail over by default,
 * and unpinning must not change that.
 */
export function unpinned(spec: VmSpec): VmSpec {
  const free = { ...spec, placement: omit(spec.placement, 'host') };
  return vmFailover(free) === vmFailover(spec) ? free : { ...free, failover: vmFailover(spec) };
}

/** Lets a VM run on any host. */
export function dropHost(host: string, why: string): Drop {
  return { rule: 'host', what: `--host ${host}`, why, apply: unpinned };
}

/** Puts one volume into another pool. */
export function dropPool(volume: string, from: string, pool: string, why: string): Drop {
  const apply = (spec: VmSpec): VmSpec => {
    if (spec.source.kind !== 'inline') return spec;
    const volumes = spec.source.volumes.map((one) => (one.name === volume ? { ...one, pool } : one));
    return { ...spec, source: { ...spec.source, volumes } };
  };
  const wayBack = 'For a copy in another pool, restore it again with --as and --pool';
  return {
    rule: 'pool',
    what: `pool ${from} for ${volume} (now in ${pool})`,
    why,
    apply,
    wayBack,
    moves: { volume, pool },
  };
}

/** Removes a secret from a VM. The VM stays stopped, because a guest that lacks a secret might generate new keys. */
export function dropSecret(vm: string, secret: string): Drop {
  const apply = (spec: VmSpec): VmSpec => {
    const secrets = spec.secrets?.filter((one) => one !== secret) ?? [];
    return secrets.length > 0 ? { ...spec, secrets } : omit(spec, 'secrets');
  };
  const why = `secret ${qualifiedName(projectOf(vm), secret)} does not exist`;
  return { rule: 'secret', what: `--secret ${secret}`, why, apply, stops: true };
}

/**
 * Removes a device or a shared folder from a VM. The VM stays stopped, because the guest would write to its own disk
 * instead, or lose the state that the device holds.
 */
export function dropDevice(spec: VmSpec, name: string, why: string): Drop {
  const apply = (now: VmSpec): VmSpec => {
    if (now.source.kind !== 'inline') return now;
    const devices = claimedDevices(now).filter((one) => one !== name);
    const shares = sharesOf(now).filter((one) => one.name !== name);
    const bare = omit(omit(now.source, 'devices'), 'shares');
    return {
      ...now,
      source: { ...bare, ...(devices.length > 0 && { devices }), ...(shares.length > 0 && { shares }) },
    };
  };
  const rule = claimedDevices(spec).includes(name) ? 'device' : 'share';
  return { rule, what: `--${rule} ${name}`, why, apply, stops: true };
}

/** Empties the CD-ROM drives that hold the image `ref`. */
export function dropCdrom(vm: string, ref: string): Drop {
  const apply = ({ source, ...rest }: VmSpec): VmSpec => {
    if (source.kind !== 'inline' || source.boot === undefined) return { ...rest, source };
    const cdroms = source.boot.cdroms.map((one) => (one === ref ? null : one));
    return { ...rest, source: { ...source, boot: { ...source.boot, cdroms } } };
  };
  const why = `the cluster has no usable image ${imageNameFor(vm, ref)}`;
  const wayBack = 'To put it back, add it with `n3xctl image create`, and insert it';
  return { rule: 'cdrom', what: `the CD-ROM ${ref}`, why, apply, wayBack };
}

/** Lets the cluster choose an address. A user's own flake would still use the old one, so that guest does not start. */
export function dropAddress({ source: { kind } }: VmSpec, address: string, why: string): Drop {
  const withoutAddress = <T extends object>(one: T): T => {
    const copy = { ...one };
    for (const [field, value] of Object.entries(one)) if (value === address) Reflect.deleteProperty(copy, field);
    return copy;
  };
  const apply = ({ source, ...rest }: VmSpec): VmSpec => ({
    ...rest,
    source:
      source.kind === 'inline'
        ? { ...source, interfaces: source.interfaces.map(withoutAddress) }
        : { ...source, networks: source.networks?.map(withoutAddress) ?? [] },
  });
  return { rule: 'address', what: `address ${address}`, why, apply, ...(kind === 'flake' && { stops: true }) };
}

/** Removes the cluster port from a forward, which keeps only its port on the host. */
export function dropClusterPort(claim: PortClaim, why: string): Drop {
  const apply = ({ source, ...rest }: VmSpec): VmSpec => {
    if (source.kind !== 'inline') return { ...rest, source };
    const forwards = source.forwards.map((one, at) => (at === claim.at ? omit(one, 'clusterPort') : one));
    return { ...rest, source: { ...source, forwards } };
  };
  return { rule: 'forward', what: `port ${claimText(claim)} of the virtual IP`, why, apply };
}

function withoutNetwork({ source, ...rest }: VmSpec, network: string): VmSpec {
  if (source.kind === 'flake') {
    const networks = source.networks?.filter((one) => one.network !== network) ?? [];
    return { ...rest, source: networks.length > 0 ? { ...source, networks } : omit(source, 'networks') };
  }
  const interfaces = source.interfaces.filter((one) => one.type === 'user' || one.network !== network);
  return { ...rest, source: { ...source, interfaces } };
}

/**
 * Takes a VM off a network, with the ports and probes that need it. It gets no other interface, which might need other
 * rights. It does not start, because its guest may depend on that network.
 */
export function dropNetwork(spec: VmSpec, network: string, why: string): Drop[] {
  const drop = (what: string, apply: Drop['apply']): Drop => ({
    rule: 'network',
    what,
    why,
    apply,
    stops: true,
  });
  const drops = [drop(`network ${network}`, (now) => withoutNetwork(now, network))];
  const dependent: readonly (readonly [field: string, what: string, apply: Drop['apply']])[] = [
    [
      'source',
      'its forwarded ports',
      ({ source, ...rest }) => ({ ...rest, source: source.kind === 'inline' ? { ...source, forwards: [] } : source }),
    ],
    ['readiness', 'its --ready probe', (now) => ({ ...now, readiness: DEFAULT_READINESS })],
    ['health', 'its --health probe', (now) => (now.health ? { ...now, health: omit(now.health, 'probe') } : now)],
  ];
  // Drop each dependent setting only if the spec would otherwise be invalid.
  for (const [field, what, apply] of dependent) {
    const issues = vmSpecSchema.safeParse(applyDrops(spec, drops)).error?.issues ?? [];
    if (issues.some(({ path }) => path[0] === field)) drops.push(drop(what, apply));
  }
  return drops;
}

function limitText({ max, label, per }: NonNullable<Placement['limits']>[number]): string {
  return `${max}:${label}:${per}`;
}

/** Changes that may remove a misfit, the most valuable setting first. Not all of them need to be made. */
export function dropsFor(misfit: Misfit, spec: VmSpec, host: Host): Drop[] {
  const why = `${host.name} ${describeMisfit(misfit)}`;
  const drop = (rule: Rule, value: string | number, apply: Drop['apply']): Drop => ({
    rule,
    what: `--${rule} ${value}`,
    why,
    apply,
  });
  const maxLoss = (): Drop[] =>
    spec.maxLossSeconds === undefined
      ? []
      : [drop('max-loss', `${spec.maxLossSeconds}s`, (now) => omit(now, 'maxLossSeconds'))];
  // Other VMs' rules cannot be changed. If they count a label of this VM, this VM loses that label.
  const label = (pair: string): Drop[] =>
    labelPairs(spec.labels).includes(pair)
      ? [drop('label', pair, (now) => ({ ...now, labels: withoutPair(now.labels, pair) }))]
      : [];
  const dropListItem = (rule: Rule, field: 'features' | 'near' | 'apart', value: string): Drop => {
    const apply = withoutRules(field, (one) => one === value);
    return drop(rule, value, apply);
  };
  switch (misfit.rule) {
    case 'snapshots':
      return maxLoss();
    case 'fence':
      return [...maxLoss(), drop('failover', 'restart', (now) => ({ ...now, failover: 'stay' }))];
    case 'labels':
      return misfit.missing.map((pair) =>
        drop('require', pair, ({ placement, ...rest }) => ({
          ...rest,
          placement: { ...placement, requireLabels: withoutPair(placement.requireLabels, pair) },
        })),
      );
    case 'features':
      return misfit.missing.map((feature) => dropListItem('feature', 'features', feature));
    case 'device':
    case 'claim':
      return [dropDevice(spec, misfit.device, why)];
    case 'near':
      return [dropListItem('near', 'near', misfit.label)];
    case 'apart':
      return misfit.asked ? [dropListItem('apart', 'apart', misfit.label)] : label(misfit.label);
    case 'limit': {
      const own = spec.placement.limits?.filter((one) => one.label === misfit.label && one.per === misfit.per) ?? [];
      const limits = own.map(limitText).map((text) => {
        const apply = withoutRules('limits', (one) => limitText(one) === text);
        return drop('at-most', text, apply);
      });
      return [...label(misfit.label), ...limits];
    }
    case 'hostPort': {
      const apply = ({ source, ...rest }: VmSpec): VmSpec => {
        if (source.kind !== 'inline') return { ...rest, source };
        const forwards = source.forwards.map((one) =>
          `${one.protocol}/${one.hostPort}` === misfit.port ? omit(one, 'hostPort') : one,
        );
        return { ...rest, source: { ...source, forwards } };
      };
      return [{ rule: 'forward', what: `host port ${misfit.port} (it gets another)`, why, apply }];
    }
    case 'vcpu': {
      // The vCPUs of a user's own flake cannot be changed here. Other VMs get at most the host's number, because more
      // would only slow the guest down.
      const vcpu = Math.min(misfit.free, host.facts?.vcpu ?? 0);
      if (vcpu < 1 || spec.source.kind === 'flake') return [];
      return [drop('vcpu', `${spec.vcpu} (it gets ${vcpu})`, (now) => ({ ...now, vcpu }))];
    }
    default:
      return [];
  }
}

/** The values of each flag of `vm update` in a spec. A repeatable flag replaces its whole list. */
const FLAG_VALUES: { readonly [R in Rule]?: (spec: VmSpec) => readonly (string | number | undefined)[] | undefined } = {
  host: ({ placement }) => [placement.host],
  require: ({ placement }) => labelPairs(placement.requireLabels),
  feature: ({ placement }) => placement.features,
  near: ({ placement }) => placement.near,
  apart: ({ placement }) => placement.apart,
  'at-most': ({ placement }) => placement.limits?.map(limitText),
  label: ({ labels }) => labelPairs(labels),
  'max-loss': ({ maxLossSeconds }) => [`${maxLossSeconds}s`],
  failover: (spec) => [vmFailover(spec)],
  vcpu: ({ vcpu }) => [vcpu],
  secret: ({ secrets }) => secrets,
  device: claimedDevices,
  share: (spec) => sharesOf(spec).map(({ name, mountPoint }) => `${name}:${mountPoint}`),
  forward: ({ source }) =>
    (source.kind === 'inline' ? source.forwards : []).map(({ hostPort, clusterPort, guestPort, protocol }) =>
      clusterPort === undefined
        ? `${hostPort === undefined ? '' : `${hostPort}:`}${guestPort}/${protocol}`
        : `${clusterPort}:${guestPort}/${protocol},cluster`,
    ),
};

/** The value of `--net` for an interface, or of `--network` for a network of a flake. */
function linkText(
  first: string | undefined,
  { ipv4, ipv6, mac }: Partial<Record<'ipv4' | 'ipv6' | 'mac', string | undefined>>,
): string {
  return [first, ipv4 && `address=${ipv4}`, ipv6 && `address=${ipv6}`, mac && `mac=${mac}`].filter(Boolean).join();
}

function interfaceText(one: Interface): string {
  if (one.type === 'user') return linkText('user', one);
  const network = one.network === undefined ? '' : `,network=${one.network}`;
  if (one.type === 'bridge') return linkText(`bridge:${one.bridge}${network}`, one);
  if (one.type === 'macvtap') return linkText(`macvtap:${one.link}:${one.mode}${network}`, one);
  return linkText(`tap${network}${one.routed ? ',routed' : ''}`, one);
}

/** The flags of `vm update` that put back what a rule has left out. */
function flagsOf(rule: Rule, spec: VmSpec): string[] {
  if (rule !== 'network' && rule !== 'address')
    return FLAG_VALUES[rule]?.(spec)?.map((value) => `--${rule} ${value}`) ?? [];
  const { source } = spec;
  if (source.kind === 'flake') return (source.networks ?? []).map((one) => `--network ${linkText(one.network, one)}`);
  const ports = rule === 'network' ? flagsOf('forward', spec) : [];
  return [...source.interfaces.map((one) => `--net ${interfaceText(one)}`), ...ports];
}

/** Further advice for each rule, shown after the instructions for putting the setting back. */
const FURTHER_ADVICE: { readonly [R in Rule]?: string } = {
  label: 'Schedules and network rules with that label do not select it',
  failover: 'It must be stopped for that change',
  network:
    'The network must work first. The interface gets a new MAC unless it names one, and probes need their flags again',
  address: 'It must be free first, and a MAC changes only while the VM is stopped',
};

/** The settings and their reasons, as one text. */
export function dropsText(drops: readonly Drop[]): string {
  const joinUnique = (part: 'what' | 'why', between: string) =>
    [...new Set(drops.map((one) => one[part]))].join(between);
  return `${joinUnique('what', ', ')}: ${joinUnique('why', '; ')}`;
}

/**
 * Returns one message for each rule, which says what was left out and how to put it back. `wanted` is the spec before
 * the drops.
 */
export function reportsOf(name: string, wanted: VmSpec, drops: readonly Drop[]): LeftOut[] {
  return [...Map.groupBy(drops, ({ rule }) => rule)].map(([rule, some]) => {
    const flags = flagsOf(rule, wanted);
    const wayBack = some[0]?.wayBack ?? `To put it back: \`n3xctl vm update ${name} ${flags.join(' ')}\``;
    const stays = some.some(({ stops }) => stops) ? ' stays stopped, and' : '';
    const sentences = [
      `the VM${stays} comes back without ${clip(dropsText(some), 512)}`,
      wayBack,
      FURTHER_ADVICE[rule],
    ];
    return { rule, message: clip(sentences.filter(Boolean).join('. '), 1024) };
  });
}
