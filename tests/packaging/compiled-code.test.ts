/** Asks V8 itself whether n3xd's precautions work, and whether they are still needed. */
import { execFileSync } from 'node:child_process';
import t from 'tap';

const MODULE = new URL('../../packages/agent/bin/compiled-code.mjs', import.meta.url);
const FLAGS = ['--expose-gc', '--allow-natives-syntax', '--input-type=module'];

/** The output of a script without the precautions, and with them. */
function outputs(script: string): string[] {
  return ['', `(await import(${JSON.stringify(MODULE)})).keepCodeFast();`].map((start) =>
    execFileSync(process.execPath, [...FLAGS, '-e', start + script], { encoding: 'utf8' }).trim(),
  );
}

t.test('optimized code survives the growth of a WebAssembly memory', async (t) => {
  const script = `
    const bytes = new Uint8Array(1);
const first = (list) => list[0];
    %PrepareFunctionForOptimization(first); first(bytes);
    %OptimizeFunctionOnNextCall(first); first(bytes);
    new WebAssembly.Memory({ initial: 1 }).grow(1);
    console.log(String(%ActiveTierIsTurbofan(first)));`;
  t.same(outputs(script), ['false', 'true']);
});

t.test('process.nextTick stays on its fast path after full collections', async (t) => {
  const script = `
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 50; i++) await new Promise((resolve) => process.nextTick(resolve));
      await new Promise((resolve) => setTimeout(resolve));
      gc();
    }
    %DebugPrint(process.nextTick);`;
  const isSlow = (output: string) => output.includes('InLiteral MEGAMORPHIC');
  t.same(outputs(script).map(isSlow), [true, false]);
});
