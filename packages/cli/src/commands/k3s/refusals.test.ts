/** Wrong input that n3xctl refuses before it asks the cluster. tests/hosts/k3s has the rest. */

import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { runCli } from '../../testing/run-cli.ts';
import { keepingK3s, withK3s } from './parts.ts';
import { checkUpgrade } from './upgrade.ts';

const WRONG = {
  'k3s create lab --servers 2': /use 1 or 3/,
  'k3s create lab --servers 0': /--servers/,
  'k3s create lab --version 1.35.2': /write it like 1\.35/,
  '-q k3s create lab --version=latest': /write it like 1\.35/,
  'k3s create lab --ipv4 10.42.7.0/24': /overlaps 10\.42\.0\.0\/16, which k3s gives to its pods/,
  'k3s create lab --ipv4 10.0.0.0/8': /pods/,
  'k3s create lab --ipv4 10.43.0.0/24': /services/,
  'k3s create a";b': /not a name/,
  'k3s scale lab --servers 4': /use 3 or 5/,
  'k3s status lab -i no-such-key': /no-such-key does not exist/,
  'k3s scale lab': /--servers, --agents or both/,
  'k3s kubeconfig lab --server 10.0.0.1': /not a URL/,
};

t.test('wrong input gets one line', async (t) => {
  for (const [line, stderr] of Object.entries(WRONG)) {
    const result = await runCli(line.split(' '));
    t.match(result, { code: 2, stderr }, line);
    t.equal(result.stderr.trim().split('\n').length, 1, line);
  }
});

t.test('an upgrade that has stopped halfway can only be finished', async (t) => {
  t.doesNotThrow(() => checkUpgrade([36, 35], 36));
  t.throws(() => checkUpgrade([36, 35], 37), /from 1.35 to 1.36 first/);
  t.throws(() => checkUpgrade([36, 35], 35), /cannot roll back/);
});

t.test('an update with other labels, modules and secrets leaves k3s in place', async (t) => {
  const plain = vmSpecSchema.parse({ source: { kind: 'inline' } });
  const template = withK3s({ ...plain, secrets: ['lab-k3s-agent'] }, 'lab', 'agent', 35);
  t.same(keepingK3s({ name: 'lab-agent', template }, plain), template);
  t.same(keepingK3s({ name: 'copy', template }, plain), plain);
});
