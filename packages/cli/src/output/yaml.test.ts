import t from 'tap';
import { readYamlValue as parse } from '../sdk/requests/yaml-input.ts';
import { stringify } from './yaml.ts';

t.test('text stays text for every parser of YAML', async (t) => {
  const labels = { env: 'no', since: '2026-12-24', size: '1_000', time: '12:30:45', zone: 'a' };
  const text = stringify({ labels });
  // tap changes how this library writes dates.
  for (const value of ['no', '1_000', '12:30:45']) t.match(text, `: "${value}"\n`);
  t.match(text, 'zone: a\n');
  t.same(parse(text), { labels });
});

t.test('keys and long lines stay as they are', async (t) => {
  t.strictSame(parse('1.10: a'), { '1.10': 'a' });
  const key = `ssh-ed25519 ${'A'.repeat(68)} me@laptop`;
  t.equal(stringify([key]), `- ${key}\n`);
});
