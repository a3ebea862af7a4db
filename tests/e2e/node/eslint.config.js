const { readFileSync } = require('node:fs');
const { resolve } = require('node:path');
const js = require('@eslint/js');
const { defineConfig } = require('eslint/config');
const globals = require('globals');
const typescript = require('typescript-eslint');

/** The folders of libtx/node/src, with those that each may import. */
const LAYERS = {
  rules: [],
  core: ['rules'],
  native: ['core', 'rules'],
  testing: ['core', 'rules'],
  drivers: ['core', 'rules'],
  integrations: ['drivers', 'core', 'rules'],
};

const layers = Object.entries(LAYERS).map(([folder, below]) => {
  const patterns = [{ regex: `^\\.\\./(?!${['errors$', ...below.map(name => `${name}/`)].join('|')})`, message: 'Imports point only downwards.' }];
  if (folder === 'rules') patterns.push({ regex: '^(?!\\.|node:util$)', message: 'The rules do no I/O.' });
  return { files: [`libtx/node/src/${folder}/*.ts`], rules: { 'no-restricted-imports': ['error', { patterns }] } };
});

/** Imports of types do not count, because the compiled files lack them. */
function findCircle(file, start = file, seen = new Set()) {
  for (const [, name] of readFileSync(file, 'utf8').matchAll(/^import (?!type )[^;]* from '(\.[^']*)';/gm)) {
    const imported = resolve(file, '..', `${name}.ts`);
    if (imported === start || (!seen.has(imported) && findCircle(imported, start, seen.add(imported)))) return name;
  }
  return undefined;
}

const noCircles = {
  create: context => ({
    Program(node) {
      const name = findCircle(context.filename);
      if (name) context.report({ node, message: `The import of ${name} leads back to this file.` });
    },
  }),
};

/** Node runs a file's after() hooks as soon as the tests that it knows have ended, so later ones would find the pools closed. */
const noLateAwait = {
  create(context) {
    let hasTest = false;
    return {
      'CallExpression[callee.name="test"]': () => void (hasTest = true),
      'AwaitExpression:not(:function *)': node => hasTest && context.report({ node, message: 'Await this before the first test.' }),
    };
  },
};

/** V8 allocates such a function in its old generation, so its closure keeps the whole transaction alive until a full collection. */
const NO_OLD_CLOSURE = {
  selector: 'AssignmentExpression[left.type="MemberExpression"] > :function.right',
  message: 'Do not assign a function literal to a property. Put it in a constant first, or in an object literal.',
};

module.exports = defineConfig(
  js.configs.recommended,
  {
    languageOptions: { globals: globals.node },
    rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error' },
  },
  { files: ['**/*.js'], languageOptions: { sourceType: 'commonjs' } },
  { files: ['**/*.{ts,mts,cts}'], extends: [typescript.configs.recommended] },
  {
    files: ['libtx/**/*.ts'],
    extends: [typescript.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    plugins: { assent: { rules: { 'no-circles': noCircles } } },
    rules: { 'assent/no-circles': 'error' },
  },
  { files: ['**/*.test.mjs'], plugins: { tests: { rules: { 'no-late-await': noLateAwait } } }, rules: { 'tests/no-late-await': 'error' } },
  { files: ['libtx/node/src/{core,drivers,integrations,native,rules}/*.ts'], rules: { 'no-restricted-syntax': ['error', NO_OLD_CLOSURE] } },
  ...layers,
);
