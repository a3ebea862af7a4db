// picture.js SCENE FILE: saves the manual's picture of the status page, from the real group that scene.c runs.
const { TOKEN, closeScene, launchBrowser, order } = require('./scene');

const WIDTH = 1280;
const MARGIN = 10; // less than the gap to the next section

async function takePicture(browser, path) {
  const [port] = (await order(`open ${TOKEN}`)).split(' ');
  await order('transfer 20');
  await order('stick refund 208');
  await order('stick checkout 4711');
  await order('block billing');

  const page = await browser.newPage({ viewport: { width: WIDTH, height: 800 }, colorScheme: 'light' });
  page.setDefaultTimeout(60000);
  await page.goto(`http://any:${TOKEN}@127.0.0.1:${port}/`);
  await page.locator('summary', { hasText: /refund 208.*holds/ }).waitFor();
  await page.locator('summary', { hasText: /checkout 4711.*blocks 1 session/ }).click();
  await page.locator('details tr', { hasText: 'UPDATE accounts' }).waitFor();
  await page.locator('#resources tr', { hasText: /bank_a.*2, oldest/ }).waitFor();

  // Leave out the plots, because they span ten minutes.
  const { y, height } = await page.locator('section:has(#resources)').boundingBox();
  await page.screenshot({ path, fullPage: true, clip: { x: 0, y: 0, width: WIDTH, height: y + height + MARGIN } });
}

async function main() {
  let browser;
  try {
    browser = await launchBrowser();
    await takePicture(browser, process.argv[3]);
  } finally {
    [process.exitCode] = await Promise.all([closeScene(), browser?.close()]);
  }
}

main();
