import { userInfo } from 'node:os';
import t from 'tap';
import { exec } from '../base/exec.ts';
import { callNix } from './nix-calls.ts';

t.test('Nix has the home of its user, also in a service that has none', async (t) => {
  const { HOME } = process.env;
  t.teardown(() => void Object.assign(process.env, HOME === undefined ? {} : { HOME }));
  const home = async () =>
    (await callNix(exec, { extraConfig: '' }, '/', ['printenv', 'HOME'], { timeoutMs: 60_000 })).stdout;
  process.env['HOME'] = '/srv/home';
  t.equal(await home(), '/srv/home\n');
  delete process.env['HOME'];
  t.equal(await home(), `${userInfo().homedir}\n`);
});
