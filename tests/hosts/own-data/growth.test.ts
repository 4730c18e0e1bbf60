/** A larger `size` in a guest's configuration gives the guest a larger file system, without a command. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { bootsOn, createMicrovm, ctl, DIRECTORY, FLAKE, STEP_MS, sh, startLab } from './wiki.ts';

const lab = await startLab({ hosts: 1 });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');

async function declare(sizeMib: number): Promise<void> {
  await sh(n1, `sed -i 's/size = [0-9]*/size = ${sizeMib}/' ${FLAKE}/wiki.nix`);
  await ctl(n1, 'vm update wiki --rebuild --wait');
}

/** The number of this boot, which the guest keeps on the image, and whether `df` there shows about this size. */
async function guestHas(sizeMib: number): Promise<[number, boolean]> {
  const { image } = await bootsOn(n1);
  const seenMib = Number(
    [...(await sh(n1, `cat ${DIRECTORY}/console.log`)).matchAll(/size of \/var: (\d+)/g)].at(-1)?.[1],
  );
  return [image, seenMib > sizeMib * 0.75 && seenMib <= sizeMib];
}

await t.test('a plain image grows, and keeps its size in a rollback', async (t) => {
  await createMicrovm(n1);
  await bootsOn(n1);
  await ctl(n1, 'vm adopt wiki --host n1');
  await declare(64);
  t.same(await guestHas(64), [2, true]);
  await ctl(n1, 'vm rollback wiki --wait');
  t.same(await guestHas(64), [3, true]);
});

await t.test('a volume grows, as far as its quota allows', async (t) => {
  await ctl(n1, 'volume adopt wiki var.img --yes --wait');
  await declare(128);
  t.same(await guestHas(128), [4, true]);
  await ctl(n1, 'project set default disk=200M');
  await declare(256);
  t.same(await guestHas(128), [5, true]);
  const warnings = async () => JSON.stringify(await n1.ask('/v1/warnings'));
  t.match(await warnings(), /DiskNotGrown.*has 128M instead of 256M/);
  await ctl(n1, 'project set default disk=300M');
  await ctl(n1, 'vm restart wiki --wait');
  t.same(await guestHas(256), [6, true]);
  await until('the warning ends', STEP_MS, async () => !(await warnings()).includes('DiskNotGrown'));
});
