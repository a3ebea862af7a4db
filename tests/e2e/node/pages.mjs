// The code in the manual.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

/**
 * Returns each `js run` block, with the nearest heading above it, and the `##` heading of its section. The page must have no other
 * code in JavaScript.
 */
export function readBlocks(path) {
  const page = readFileSync(path, 'utf8'), blocks = [...page.matchAll(/^```js run\n(.*?)^```$/gms)];
  assert.equal(blocks.length, page.match(/^```[jt]s/gm).length);
  return blocks.map(({ 1: code, index }) => {
    const above = page.slice(0, index).replace(/^```.*?^```$/gms, '');
    return { code, heading: above.match(/(?<=^#+ ).*/gm).at(-1), section: above.match(/(?<=^## ).*/gm)?.at(-1) };
  });
}

/** Returns the blocks in this `##` section of Node's guide. */
export const readSection = title => readBlocks('docs/guide/node.md').filter(({ section }) => section === title);

/** `given` has the names that the page takes for granted. */
export function runBlock(code, given) {
  const toCall = (_, names, from) => `const ${names.replaceAll(' as ', ': ')} = await load(${from});`;
  const body = code.replace(/^import (\{.*\}) from (.*);/gm, toCall);
  const run = new Function('load', ...Object.keys(given), `return (async () => {\n${body}})();`);
  return run(name => import(name), ...Object.values(given));
}

const definitions = readSection('A first transaction')[0].code.match(/^async function .*?^}$/gms);

/** The functions of the first block in node.md, which other blocks take for granted. */
export const helpers = new Function(`${definitions.join('\n')} return { withdraw, deposit };`)();
