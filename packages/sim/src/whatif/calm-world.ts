/** Creates a simulated world in which nothing fails by chance. */
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { SSD } from '../profiles/profile.ts';
import { LINK_PROFILES } from '../world/link-profile.ts';
import { World, type WorldOptions } from '../world/world.ts';

type Options = Pick<
  WorldOptions,
  'random' | 'driver' | 'cluster' | 'clusterId' | 'stateCodec' | 'observer' | 'tampering' | 'snapshots'
> & { readonly loop?: Partial<WorldOptions['loop']> };

/** Hosts with default settings on one switch. A violation is thrown out of the call that advances the time. */
export function calmWorld(options: Options): World {
  return new World({
    ...options,
    links: LINK_PROFILES.default,
    latency: SSD,
    loop: { ...DEFAULT_LOOP_OPTIONS, ...options.loop },
    codec: 'reference',
    onNetworkEvent: () => undefined,
    onViolation: (violation) => {
      throw violation;
    },
    onRefused: (_host, error) => {
      throw error;
    },
  });
}
