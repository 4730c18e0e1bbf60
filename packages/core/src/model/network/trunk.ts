/** The trunk of a host: the link that carries the VLANs of networks. */
import { z } from 'zod';

/** Maximum number of VLANs of other owners that a host reports. */
export const TRUNK_VLANS_MAX = 256;
const linkNameSchema = z.string().max(15);

/** The trunk as its host finds it. */
export const trunkSchema = z.strictObject({
  name: linkNameSchema,
  state: z.enum(['up', 'down', 'missing']),
  /** Largest packet in bytes; 0 while it is missing. */
  mtu: z.int().min(0),
  /** Its VLANs that n3x has not made. Linux allows only one link per VLAN. */
  vlans: z.array(z.strictObject({ id: z.int(), name: linkNameSchema })).max(TRUNK_VLANS_MAX),
});
/** The trunk as its host finds it. */
export type Trunk = z.infer<typeof trunkSchema>;

/** Why a host cannot connect guests to a network, and what a user can do on that host. */
export interface LinkProblem {
  readonly why: string;
  readonly wayOut: string;
}

/** Why a trunk cannot carry this VLAN; undefined when it can. */
export function trunkProblem(trunk: Trunk | undefined, vlan: number, mtu: number): LinkProblem | undefined {
  if (trunk === undefined) return { why: 'it has no trunk', wayOut: 'set network.trunk in n3xd.toml' };
  const { name, state } = trunk;
  if (state === 'missing') {
    return { why: `its trunk ${name} does not exist`, wayOut: 'correct network.trunk in n3xd.toml' };
  }
  if (state === 'down') return { why: `its trunk ${name} is down`, wayOut: `bring ${name} up` };
  const other = trunk.vlans.find(({ id }) => id === vlan)?.name;
  if (other !== undefined) {
    return { why: `it has VLAN ${vlan} already, as ${other}`, wayOut: `use another VLAN, or remove ${other}` };
  }
  if (trunk.mtu >= mtu) return undefined;
  const why = `its trunk ${name} carries packets of up to ${trunk.mtu} bytes, not ${mtu}`;
  return { why, wayOut: `use --mtu ${trunk.mtu}, or raise the MTU of ${name}` };
}
