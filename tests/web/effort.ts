/** Prints the CPU time of the browser's main thread for steps in a list of 10,000 VMs: script, layout and paint. */
import { ApiDouble } from '@n3x/cli/testing/api-double';
import { answerAsBigCluster, brief } from './big-cluster.ts';
import { launch, show, visit } from './browser.ts';

const STEPS = 21;
const DRAWN = 'new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))';

await using ends = new AsyncDisposableStack();
const api = await ApiDouble.start({ teardown: (run) => ends.defer(async () => void (await run())) });
answerAsBigCluster(api);
const { page } = await visit(ends.use(await launch()), api.socket);
const tools = await page.context().newCDPSession(page);
await tools.send('Performance.enable');

async function cpuMs(): Promise<number> {
  const { metrics } = await tools.send('Performance.getMetrics');
  return 1000 * (metrics.find(({ name }) => name === 'ThreadTime')?.value ?? Number.NaN);
}

async function measure(what: string, act: (step: number) => Promise<unknown>): Promise<void> {
  const times: number[] = [];
  for (let step = 1; step <= STEPS; step++) {
    const before = await cpuMs();
    await act(step);
    await page.evaluate(DRAWN);
    times.push(Math.round((await cpuMs()) - before));
  }
  console.log(`${what}: median ${times.sort((a, b) => a - b)[STEPS >> 1]} ms, longest ${times.at(-1)} ms`);
}

await show(page, '/vms');
await measure('1,000 VMs change', (step) => {
  for (let number = 999; number >= 0; number--) {
    const object = brief(number, { message: `step ${step}` });
    api.tell({ type: 'changed', kind: 'vm', name: object.name, index: 100 + step, object });
  }
  return page.locator('[aria-rowindex="2"]', { hasText: `step ${step}` }).waitFor();
});
await measure('scroll by 3 rows', () => page.evaluate('document.querySelector(".table").scrollBy(0, 108)'));
await measure('jump by 300 rows', () => page.evaluate('document.querySelector(".table").scrollBy(0, 10800)'));
await page.keyboard.press('/');
await measure('a key in the filter', (step) => page.keyboard.press(step % 2 === 1 ? '7' : 'Backspace'));
