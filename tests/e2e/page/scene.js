// Starts the program of scene.c, which is the script's argument, and gives it orders. CHROMIUM names the browser if it is
// not on the PATH.
const assert = require('node:assert/strict');
const { execSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const { createInterface } = require('node:readline');
const { chromium } = require('playwright-core');

const TOKEN = '0123456789abcdef0123456789abcdef';

const scene = spawn(process.argv[2], { stdio: ['pipe', 'pipe', 'inherit'] });
const sceneExit = once(scene, 'exit');
const answers = createInterface(scene.stdout)[Symbol.asyncIterator]();

async function order(command) {
  scene.stdin.write(`${command}\n`);
  const { done, value } = await answers.next();
  assert(!done, `the scene ended at: ${command}`);
  return value;
}

// Takes the servers and daemons down, and returns the scene's exit code.
async function closeScene() {
  scene.stdin.end();
  await sceneExit;
  return scene.exitCode;
}

const launchBrowser = () => chromium.launch({
  executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim(),
  args: ['--disable-gpu', '--disable-quic', '--disable-lcd-text', '--no-first-run', '--disable-background-networking',
    '--disable-component-update', '--disable-sync', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
});

module.exports = { TOKEN, closeScene, launchBrowser, order };
