import { EMULATES } from '@n3x/core/model/placement/emulation';
import t from 'tap';
import { emulationFeatures } from './emulation.ts';

t.test('a host emulates what its Nix builds', async (t) => {
  const nix = (platforms: string, binary = 'nix') => ({ binary, extraConfig: `extra-platforms = ${platforms}` });
  t.same(await emulationFeatures('x86_64-linux', nix('i686-linux aarch64-linux')), [EMULATES]);
  t.same(await emulationFeatures('x86_64-linux', nix('i686-linux')), []);
  t.same(await emulationFeatures('aarch64-linux', nix('aarch64-linux')), []);
  t.same(await emulationFeatures('x86_64-linux', nix('aarch64-linux', '/nonexistent/nix')), []);
});
