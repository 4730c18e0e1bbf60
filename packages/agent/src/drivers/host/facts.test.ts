import { hostFactsSchema, NIXOS } from '@n3x/core/model/host/host';
import t from 'tap';
import { collectFacts } from './facts.ts';

t.test('facts fit their schema', async (t) => {
  const input = { n3xVersion: '1.2.3', commandFormats: [1, 2] as const, nixos: true };
  const facts = hostFactsSchema.parse(await collectFacts({ ...input, nixBinary: process.execPath }));
  t.ok(facts.vcpu >= 1 && facts.memoryMib > 0);
  t.ok(facts.features.includes('nix') && facts.features.includes(NIXOS), 'what runs');
  const without = await collectFacts({ ...input, nixos: false, nixBinary: '/nonexistent/nix' });
  t.notOk(
    ['nix', NIXOS].some((feature) => without.features.includes(feature)),
    'what does not',
  );
});
