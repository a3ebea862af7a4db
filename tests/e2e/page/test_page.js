// test_page.js SCENE: the status page in headless Chromium, against the real group that scene.c runs.
// The steps build on each other.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const axe = require('axe-core');
const { TOKEN, closeScene, launchBrowser, order } = require('./scene');

const PATIENCE_MS = 60000;
const HOSTILE = '"></script><img src=x onerror=alert(1)>&amp;\'$(id)\\';
const { SCREENSHOTS, LOAD_SECONDS = 0 } = process.env;

const complaints = [];
let browser, page, ports, checkout;

async function until(holds) {
  for (const end = Date.now() + PATIENCE_MS; !await holds(); await sleep(200)) assert(Date.now() < end, `never true: ${holds}`);
}

const url = (node, path = '') => `http://127.0.0.1:${ports[node - 1]}/${path}`;
const ask = (node, path) => fetch(url(node, `api/${path}`), { headers: { Authorization: `Bearer ${TOKEN}` } });
const row = (id) => page.locator(`[id="${id}"]`);
const see = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor();
const nextRefresh = () => page.waitForResponse('**/api/status');
const focusedRow = () => page.evaluate(() => document.activeElement.closest('details')?.id);

async function openBrowser() {
  const httpCredentials = { username: 'any', password: TOKEN, send: 'always' };
  browser = await launchBrowser();
  page = await browser.newPage({ permissions: ['clipboard-read'], httpCredentials });
  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', (error) => complaints.push(error.stack));
  page.on('console', (message) => message.text().startsWith('Failed to load resource') || complaints.push(message.text()));
  page.on('request', (request) => /^http:\/\/127\.0\.0\.1:\d+\/($|api\/)/.test(request.url()) || complaints.push(request.url()));
}

async function eachLook(action) {
  for (const [width, colorScheme] of [[390, 'light'], [390, 'dark'], [1400, 'dark'], [1400, 'light']]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await action(width, colorScheme);
  }
}

const pictures = (name) => SCREENSHOTS &&
  eachLook((width, scheme) => page.screenshot({ path: `${SCREENSHOTS}/${name}-${width}-${scheme}.png`, fullPage: true }));

// Runs the command exactly as the page prints it.
async function runOffered(id, verb) {
  const command = await row(id).locator('.command code', { hasText: verb }).textContent();
  assert.match(await order(`${command} --yes`), /^0 /);
}

// Returns a route that changes the node's answer.
const spoil = (change) => async (route) => {
    const json = await (await route.fetch()).json();
    change(json);
    await route.fulfill({json});
};

// Runs in the page. Returns the words and ages in the tables of resources and nodes that take more than one line.
function findBrokenWords() {
  const broken = [];
  for (const cell of document.querySelectorAll('#resources td, #group td')) {
    const texts = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      for (const word of texts.currentNode.data.matchAll(/\d+\smin\s\d+\ss|\w+/g)) {
        const range = new Range();
        range.setStart(texts.currentNode, word.index);
        range.setEnd(texts.currentNode, word.index + word[0].length);
        if (new Set([...range.getClientRects()].map((box) => box.top)).size > 1) broken.push(word[0]);
      }
    }
  }
  return broken;
}

const steps = {
    async 'a healthy group, with plots from before the page was opened'() {
        const end = Date.now() + LOAD_SECONDS * 1000;
        for (; Date.now() < end; await sleep(200))
            await order('transfer 3');
        await until(async () => {
            await order('transfer 2');
            return (await (await ask(1, 'history')).json()).steps.some(([, , commits]) => commits > 0);
        });
        await page.goto(url(1));
        await see('#summary', 'no commit is stuck');
        await see('#group tr', /1 \(this\)leaderup0 entries/);
        await see('#resources tr', /bank_bmariadbupagent_b/);
        for (const plot of ['#throughput svg', '#latency svg']) {
            assert.match(await page.getAttribute(plot, 'aria-label'), /highest value is [0.]*[1-9]/);
        }
    },

    async 'several agents of a resource show with their weights and shares'() {
        assert.equal(await page.locator('#resources table').count(), 1);
        await order('start agent_c');
        await see('#resources tr', 'bank_bagent_bserving125%');
        await see('#resources tr', 'bank_bagent_cserving375%');
    },

    async 'a dead agent leaves its resource up'() {
        await order('kill agent_c');
        await see('#resources tr', /bank_bagent_csilent for \d+\ss30%/);
        await see('#resources tr', 'bank_bagent_bserving1100%');
        await see('#resources tr', 'bank_bmariadbupagent_b');
        await see('#summary .warn', '1 agent is down or silent');
        await pictures('agents');
        await order('start agent_c');
        await see('#summary', 'no commit is stuck');
    },

    async "an agent's error stays text"() {
        await page.route('**/api/resources', async (route) => {
            const json = await (await route.fetch()).json();
            json.resources[1].served_by[1].error = HOSTILE;
            await route.fulfill({json});
        });
        await see('#resources p', `agent_c for bank_b: ${HOSTILE}`);
        await page.unrouteAll({behavior : 'wait'});
    },

    async 'latency is one line although the node was idle between commits'() {
        const measured =
            [ [ 8000, 2000, 1, 0, 900, 1000 ], [ 6000, 2000, 0, 0, 0, 0 ], [ 4000, 2000, 1, 0, 700, 1000 ] ];
        const pieces = async () => (await page.getAttribute('#latency path', 'd')).match(/[ML]/g)?.join('');
        await page.route('**/api/history', (route) => route.fulfill({json : {ok : true, steps : measured}}));
        await until(async () => await pieces() === 'ML');
        measured.splice(1, 1); // the node has not measured this step
        await until(async () => await pieces() === 'MM');
        await page.unrouteAll({behavior : 'wait'});
    },

    async 'a deadlock names its victim and what each member waited for'() {
        const victim = await order(`deadlock ${HOSTILE}`);
        await see('#deadlocks tr', `${victim} victimshoplock "${HOSTILE}"`);
        await see('#deadlocks tr', 'a lock in bank_a');
    },

    async 'a stuck branch rises above an older one once it blocks a session'() {
        await order('stick refund 208');
        await see('summary', 'holds');
        checkout = await order('stick checkout 4711');
        await see('details:nth-of-type(2)', /checkout 4711.*holds/);
        for (const key of ['Tab', 'Tab', 'Tab', 'Enter'])
            await page.keyboard.press(key);
        const pid = await order('block billing');
        await see('details:first-of-type', /checkout 4711.*in doubt.*blocks 1 session/);
        await see('details tr', new RegExp(`bank_a${pid}appbilling.*UPDATE accounts`));
        await see('#summary', '1 transaction blocks others');
        assert.equal(await focusedRow(), checkout);
        assert.deepEqual(await page.locator('.headings span').allTextContents(),
                         [ 'Transaction', 'State', 'Effect on others', 'Age' ]);
        await pictures('stuck');
    },

    async 'the lock that somebody waits for comes first, and reading a catalog does not count'() {
        const locks = row(checkout).locator('table', {hasText : 'Mode'}).locator('tbody tr');
        assert.match(await locks.first().textContent(), /transactionid/);
        assert.doesNotMatch((await locks.allTextContents()).join(), /pg_/);
    },

    async 'the keyboard copies the command, and a refresh keeps focus and selection'() {
        const command = `txadmin resolve ${checkout} abort`;
        for (const key of ['Tab', 'Enter'])
            await page.keyboard.press(key);
        assert.equal(await page.evaluate(() => navigator.clipboard.readText()), command);
        await nextRefresh();
        await nextRefresh();
        assert.equal(await page.evaluate(() => getSelection().toString()), command);
        assert.equal(await focusedRow(), checkout);
    },

    async 'contrast and structure pass axe, and nothing is wider than the screen'() {
        await page.evaluate(axe.source);
        await eachLook(async (width, scheme) => {
            assert(await page.evaluate(() => document.documentElement.scrollWidth) <= width);
            if ((width === 390) !== (scheme === 'dark'))
                return; // each width and each scheme once
            const violations = await page.evaluate(
                async () => (await window.axe.run({resultTypes : [ 'violations' ]})).violations);
            assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), []);
        });
    },

    async 'the offered commands make it vanish, but not from a paused page'() {
        await runOffered(checkout, 'resolve');
        await see('summary', /checkout 4711.*heuristic, harmless.*blocks nobody/);
        await see('.banner', /^1 unfinished transaction$/); // the older one
        await see('.command', 'forget');
        await page.click('#pause');
        await runOffered(checkout, 'forget');
        await sleep(2500);
        assert.equal(await row(checkout).count(), 1);
        await page.click('#pause');
        await row(checkout).waitFor({state : 'detached'});
    },

    async 'hostile names stay text'() {
        const id = await order(`stick ${HOSTILE}`);
        await order(`block ${HOSTILE}`);
        await row(id).locator('summary').click();
        assert.equal(await row(id).locator('summary b').textContent(), HOSTILE);
        assert.equal(await row(id).locator('[data-label=Application]').textContent(), HOSTILE);
        assert.equal(await page.locator('img').count(), 0);
    },

    async 'no text from an agent or a database becomes markup or carries control characters'() {
        const id = await order('stick texts');
        const bad = `${HOSTILE}\u001b\u0085\u202e\u2066!`;
        await page.route('**/api/resources',
                         spoil(({resources : [ r ]}) => Object.assign(r, {error : bad, agent : bad})));
        await page.route('**/api/transactions',
                         spoil(({transactions}) =>
                                   Object.assign(transactions.find((t) => t.id === id) ?? {},
                                                 {name : bad, application : bad, reason : bad, next : bad})));
        await page.route(`**/api/show/${id}`, spoil(({transaction}) => {
                             const [blocked, locks] = [
                                 [ {user : bad, application : bad, query : bad} ],
                                 [ {type : bad, relation : bad, mode : bad} ]
                             ];
                             Object.assign(
                                 transaction.branches[0],
                                 {problem : bad, inspection : {prepared : true, owner : bad, blocked, locks}});
                             transaction.witnesses = [ {resource : 'bank_a', unanswered : bad} ];
                         }));
        await row(id).locator('summary').click();
        const text = () =>
            page.locator('#transactions, #resources').allTextContents().then((all) => all.join(''));
        await row(id).locator('[data-label=Query]').waitFor();
        await see('#resources p', 'onerror');
        assert.doesNotMatch(await text(), /[\p{Cc}\p{Bidi_Control}]/u);
        assert.equal((await text()).split(`${HOSTILE}    !`).length - 1, 15);
        assert.equal(await page.locator('img').count(), 0);
        await page.unrouteAll({behavior : 'wait'});
        await runOffered(id, 'resolve');
        await runOffered(id, 'forget');
    },

    async 'an open transaction has its name, and can only be aborted'() {
        const id = await order('leave-open report 9');
        await row(id).locator('summary', {hasText : /report 9.*open.*locks not known/}).click();
        await row(id).locator('tr', {hasText : 'bank_bremoteopen'}).waitFor();
        await row(id).getByText('It may have more branches').waitFor();
        await row(id).locator('.command').waitFor();
        assert.deepEqual(await row(id).locator('.command code').allTextContents(),
                         [ `txadmin resolve ${id} abort` ]);
    },

    async 'named locks show with their owners and waiters'() {
        const id = await order(`contend ${HOSTILE}`);
        await see('#locks tr', `${HOSTILE}exclusiveheld`);
        await see('#locks tr', `${HOSTILE}exclusivewaiting`);
        await see('#locks tr', id);
        await row(id).locator('summary', {hasText : 'blocks 1 request for a named lock'}).waitFor();
        await pictures('locks');
        await order('release all');
        await page.locator('#locks').waitFor({state : 'hidden'});
    },

    async 'MariaDB cannot say which branch blocks a session, but a finished one does not'() {
        const innocent = await order('stick-mariadb innocent');
        await order('stick-mariadb culprit');
        const thread = await order('block-mariadb 3600');
        await see('summary', /culprit.*may block 1 session/);
        await row(innocent).locator('summary', {hasText : 'may block 1 session'}).click();
        await see('details tr', new RegExp(`bank_b${thread}app.*FOR UPDATE`));
        await see('#summary', '1 transaction blocks others · 2 transactions may block others');
        assert.match(await order(`txadmin show ${innocent}`), /bank_b may wait for another branch/);
        await pictures('mariadb');
        await runOffered(innocent, 'resolve');
        await see('summary', /innocent.*heuristic.*blocks nobody/);
        await runOffered(innocent, 'forget');
    },

    async 'lost commits and a stalled node stand out'() {
        await page.route('**/api/status', spoil(({resources, nodes}) => {
            resources.doubted = 1;
            nodes[1].stalled = true;
        }));
        await page.route('**/api/resources', spoil(({resources}) => { resources[0].commits = 'doubted'; }));
        await see('#summary .bad', '1 resource may lack commits');
        await see('#resources td .bad', 'may lack commits');
        await see('#group .bad', 'stalled');
        await page.unrouteAll({behavior : 'wait'});
    },

    async 'an idle broker is not down'() {
        await page.route('**/api/status', spoil(({resources}) => {
            resources.total++;
            resources.idle = 1;
        }));
        await page.route('**/api/resources',
                         spoil(({resources}) => resources.push({resource : 'mq', kind : 'jms', up : false, idle : true})));
        await see('#resources td .quiet', 'idle');
        await nextRefresh();
        await until(async () => !/resources? (is|are) down/.test(await page.innerText('#summary')));
        await page.unrouteAll({behavior : 'wait'});
    },

    async 'no word breaks, and no number leaves its unit'() {
        const age = 127000;
        await page.route('**/api/resources', spoil(({resources}) => {
            for (const r of resources)
                Object.assign(r, {in_doubt : 12, oldest_ms : age, recovery : {resolved : 100, found : 112}});
            Object.assign(resources[1], {up : false, alive : false, heard_ms : age});
        }));
        await see('#resources tr', /postgresql.*oldest 2\smin\s7\ss/);
        for (const width of [390, 720, 1100, 1280, 1400]) {
            await page.setViewportSize({width, height : 800});
            assert.deepEqual(await page.evaluate(findBrokenWords), [], `at ${width} px`);
            assert(await page.evaluate(() => document.documentElement.scrollWidth) <= width);
        }
        await page.unrouteAll({behavior : 'wait'});
    },

    async 'the routes offer no other verb, and require the token'() {
        for (const path
                 of ['backup', 'keys', `forget/${checkout}`, 'show/', `show/${checkout}","verb":"forget`]) {
            assert.equal((await ask(1, path)).status, 404, path);
        }
        assert.equal((await fetch(url(3, 'api/status'))).status, 401);
        assert.equal((await (await ask(2, 'transactions')).json()).ok, false);
    },

    async 'a link with the token, as txadmin dev prints it, needs no prompt'() {
        const visitor = await browser.newPage();
        await visitor.goto(`http://dev:${TOKEN}@127.0.0.1:${ports[0]}/`);
        await visitor.locator('#resources tr', {hasText : 'bank_a'}).waitFor({timeout : PATIENCE_MS});
        await visitor.close();
    },

    async 'a long list says what it leaves out'() {
        for (let i = 0; i < 100; i++)
            await order(`stick batch ${i}`);
        await see('#transactions', 'These are 101 of 104'); // 100 in doubt, and the open one
    },

    async 'without an agent the harm is unknown, and only a few questions wait for it'() {
        await order('kill agent_a');
        const {transactions} = await (await ask(1, 'transactions')).json();
        const responses =
            await Promise.all(transactions.slice(-10).map(({id}) => ask(1, `show/${id}`)));
        assert.deepEqual(new Set(responses.map((r) => r.status)), new Set([ 200, 429 ]));
        await see('#resources tr', /bank_a.*no agent.*at least \d+, oldest/);
        await see('details[open] summary', 'locks in bank_a not known');
        await pictures('outage');
    },

    async 'a follower names the leader, dies, and comes back'() {
        await page.goto(url(3));
        await see('#transactions', 'Open the page of node 1');
        await page.route('**/api/status', spoil(({nodes}) => {
            nodes.find((n) => n.role === 'leader').address = 'tcp://tx1.example:7402';
        }));
        await see('#transactions', 'Open the page of node 1, through a tunnel to tx1.example.');
        await page.unrouteAll({behavior : 'wait'});
        await order('kill node_3');
        await see('#summary', /does not answer.*What you see is from/);
        await pictures('lost');
        await order('start node_3');
        await see('#summary', 'This one is a follower');
    },

    async 'a node without a majority says so, and stops cleanly under the open page'() {
        await order('kill node_2');
        assert.equal(await order('stop node_1'), '0');
        await see('#summary', /2 nodes are down.*no majority/);
        assert.equal(await order('stop node_3'), '0');
    },
};

test('the status page', async (t) => {
  let exitCode;
  try {
    await openBrowser();
    ports = (await order(`open ${TOKEN}`)).split(' ');
    for (const [name, step] of Object.entries(steps)) {
      let hasPassed = false;
      await t.test(name, () => step().then(() => { hasPassed = true; }));
      assert.deepEqual(complaints, []);
      if (!hasPassed) assert.fail(`the page shows:\n${await page.innerText('body')}`);
    }
  } finally {
    [exitCode] = await Promise.all([closeScene(), browser?.close()]);
  }
  assert.equal(exitCode, 0);
});
