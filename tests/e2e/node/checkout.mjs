// What the tests of the installation share.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const NPM = { npm_config_prefer_offline: 'true', npm_config_audit: 'false', npm_config_fund: 'false', npm_config_update_notifier: 'false' };

/** Returns standard output, or standard error if the command must fail. */
export function run(cwd, [program, ...words], env = {}, { fails = false } = {}) {
  const result = spawnSync(program, words, { cwd, env: { ...process.env, ...NPM, ...env }, encoding: 'utf8' });
  assert.ifError(result.error);
  assert.equal(result.status !== 0, fails, result.stdout + result.stderr);
  return fails ? result.stderr : result.stdout;
}

export const newFolder = () => fs.mkdtempSync(path.join(os.tmpdir(), 'npm '));

/** Makes `folder` a repository with the current files, including uncommitted changes, and returns it. */
export function commitCopy(folder) {
  for (const name of run(ROOT, ['git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard']).split('\0')) {
    if (name && fs.existsSync(path.join(ROOT, name))) fs.cpSync(path.join(ROOT, name), path.join(folder, name));
  }
  for (const words of [['init'], ['add', '.'], ['commit', '-m', 'Test']]) {
    run(folder, ['git', '-c', 'user.name=Test', '-c', 'user.email=test@example.org', ...words], { GIT_CONFIG_GLOBAL: '/dev/null' });
  }
  return folder;
}
