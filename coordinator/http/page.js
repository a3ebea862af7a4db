// The status page. It polls its node, builds each section anew from `state`, and changes only what differs on the
// screen. Data becomes text nodes and never HTML.

const REFRESH_MS = 2000;
const PATIENCE_MS = 5000; // longer than the node waits for an agent
const PLOT_MS = 600000;
const INSPECTIONS = 10; // most transactions to inspect per refresh; each costs a query in every database of the transaction
const REINSPECT_MS = 10000; // pause between two inspections of a collapsed transaction
const LOCK_LIMIT = 100; // most locks that an agent lists for one branch
const BLOCKED_LIMIT = 50;

const state = {
  data: null, // the last complete answers
  heard: null, // when the last answers arrived
  failure: null, // why the last refresh failed
  inspections: new Map(), // by transaction id: {at, transaction}
  expanded: new Set(), // ids of expanded rows; kept here because a row vanishes briefly when it is decided
  copied: null, // the command that was copied a moment ago
  isPaused: false,
  isInspecting: false,
};

// Elements

// Control characters and marks that reverse the direction could disguise a text.
const visible = (text) => String(text).replace(/[\p{Cc}\p{Bidi_Control}]/gu, ' ');

function element(tag, attributes, ...children) {
  const isDrawing = tag === 'svg' || tag === 'path';
  const node = isDrawing ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  for (const child of children.flat(Infinity)) {
    if (child || child === 0) node.append(child instanceof Node ? child : visible(child));
  }
  return node;
}

const toned = (tone, text) => element('span', { class: tone }, text);
const note = (...text) => element('p', { class: 'quiet' }, text);
const code = (text) => text && element('code', {}, text);

// Only a cell with a long word may break inside words. Otherwise a crowded table would break the short ones too.
function cellView(heading, content) {
  const cell = element('td', { 'data-label': heading }, content);
  if (/[^ ]{12}/.test(cell.textContent)) cell.classList.add('breakable');
  return cell;
}

// `columns` maps each heading to the function that makes a row's cell. Empty columns are left out.
function table(caption, rows, columns) {
  const used = Object.entries(columns).filter(([, cell]) => rows.some((row) => cell(row) || cell(row) === 0));
  const cells = (row) => used.map(([heading, cell]) => cellView(heading, cell(row)));
  return rows.length > 0 && element('table', {},
    caption && element('caption', {}, caption),
    element('thead', {}, element('tr', {}, used.map(([heading]) => element('th', { scope: 'col' }, heading)))),
    element('tbody', {}, rows.map((row) => element('tr', {}, cells(row)))));
}

function patchNode(node, wanted) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== wanted.data) node.data = wanted.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    if (name !== 'open' && !wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (name !== 'open' && node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  patchChildren(node, wanted);
}

// Reuses the nodes on the screen, so that selections and open details survive a refresh.
function patchChildren(parent, wanted) {
  const spare = [...parent.childNodes];
  const nodes = [...wanted.childNodes].map((child) => {
    const index = spare.findIndex((node) => node.nodeName === child.nodeName && node.id === child.id);
    if (index < 0) return child;
    patchNode(spare[index], child);
    return spare.splice(index, 1)[0];
  });
  spare.forEach((node) => node.remove());
  nodes.forEach((node, i) => {
    if (parent.childNodes[i] !== node) parent.insertBefore(node, parent.childNodes[i] ?? null);
  });
}

const fill = (id, content) => patchChildren(document.getElementById(id), element('div', {}, content));

function fillOrHide(id, content) {
  fill(id, content);
  document.getElementById(id).parentElement.hidden = !document.getElementById(id).hasChildNodes();
}

// Formatting

const figure = (n) => n.toLocaleString('en', { maximumSignificantDigits: 3 });
const count = (n, one, many = `${one}s`) => `${n.toLocaleString('en')} ${n === 1 ? one : many}`;
const unlessNone = (word) => word !== 'none' && word;

function spellAge(ms) {
  const s = Math.floor(ms / 1000);
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor(s / 3600) % 24} h`;
}

const age = (ms) => spellAge(ms).replaceAll(' ', '\u00a0'); // stays on one line

// Transactions

// Collects the locks or blocked sessions of all branches. Agents' answers arrive unchecked, and may be malformed.
// For a branch whose session has ended, MariaDB reports the locks and waiters of all such branches.
const findings = (branches, kind) => branches.flatMap(({ resource, inspection }) =>
  Array.isArray(inspection?.[kind]) ? inspection[kind].map((item) => ({ ...item, resource, isCertain: inspection.connected !== false })) : []);
const areCertain = (items) => items.every((item) => item.isCertain);

// Returns the requests that wait for a named lock that this transaction owns.
function lockWaiters(id) {
  const claims = state.data.named?.locks ?? [];
  const owned = claims.filter((c) => c.transaction === id && c.state !== 'waiting').map((c) => c.name);
  return claims.filter((c) => c.state === 'waiting' && c.transaction !== id && owned.includes(c.name));
}

// Adds the last inspection to a listed transaction, unless its state has changed since.
function assess(listed) {
  const shown = state.inspections.get(listed.id)?.transaction;
  const { branches = listed.branches, advice, witnesses = [] } = shown?.state === listed.state ? shown : {};
  const [locks, blocked] = [findings(branches, 'locks'), findings(branches, 'blocked')];
  return { ...listed, branches, advice, witnesses, locks, blocked, waiters: lockWaiters(listed.id) };
}

// Agents can inspect only prepared branches, and a transaction that is still open has none.
const isEnding = (t) => t.state !== 'open';
const isFinishing = (t) => t.branches.some((b) => b.state === 'committing' || b.state === 'rolling back');
// Every branch ended as decided, and only the record remains.
const isHarmless = (t) => t.state === 'heuristic' && !t.suspect && !isFinishing(t);

const victims = (t) => t.blocked.length + t.waiters.length;
const byHarm = (a, b) => victims(b) - victims(a) || b.locks.length - a.locks.length || b.age_ms - a.age_ms;

function harm(t) {
  const { branches, blocked, locks, waiters } = t;
  const atLeast = (items, limit) => (items.length >= limit ? 'at least ' : '');
  const unknown = branches.filter((b) => b.holder || (!b.inspection?.blocked && b.inspection?.prepared !== false)).map((b) => b.resource);
  const parts = [
    blocked.length > 0 && `${areCertain(blocked) ? 'blocks' : 'may block'} ${atLeast(blocked, BLOCKED_LIMIT)}${count(blocked.length, 'session')}`,
    waiters.length > 0 && `blocks ${count(waiters.length, 'request')} for a named lock`,
    locks.length > 0 && `${areCertain(locks) ? 'holds' : 'may hold'} ${atLeast(locks, LOCK_LIMIT)}${count(locks.length, 'lock')}`,
    isEnding(t) ? unknown.length > 0 && `locks in ${unknown.join(', ')} not known` : 'not prepared; locks not known',
  ];
  return toned(victims(t) > 0 ? 'bad' : 'quiet', parts.filter(Boolean).join(', ') || 'blocks nobody');
}

// Returns an explanation, and the commands that the coordinator accepts in this state.
function remedy(t) {
  const [commit, abort, forget] = [`resolve ${t.id} commit`, `resolve ${t.id} abort`, `forget ${t.id}`];
  if (t.left_to_operator) {
    if (!t.advice) return ['This shows the advice and asks before it acts:', `resolve ${t.id}`];
    const { action, reason, risk } = t.advice;
    const commands = { commit: [commit], abort: [abort], forget: [forget], look: [commit, abort] }[action] ?? [];
    return [`Advice: ${action}: ${reason}.${risk ? ` Careful: ${risk}.` : ''}`, ...commands];
  }
  if (!isEnding(t)) {
    return t.branches.some((b) => b.holder) ? ['Its application may still be working in it. If that has died, release its locks with:', abort]
      : ['Its application has not asked for a commit, and no agent holds a branch, so there is nothing to resolve.'];
  }
  if (t.state === 'in doubt') return ['A commit could split it. To roll it back now and release its locks:', abort];
  if (t.state === 'inspecting') {
    return ['Its application may have been told that it committed, so bring its agents back if you can. ' +
      'Otherwise look in each database: commit if every branch is prepared, and abort if one never can be.', commit, abort];
  }
  if (isFinishing(t)) {
    return ['The decision is final, and agents carry it out as soon as they can. To see what stops them:', 'doctor'];
  }
  if (isHarmless(t)) return ['The databases agree. To drop this record:', forget];
  if (t.state === 'heuristic') return ['Check that the databases agree, and repair them if not. Then:', forget];
  return ['It is being decided, so it cannot be resolved by hand. If that takes long:', 'doctor'];
}

const commandLine = (text) => element('p', { class: 'command' }, code(text),
  element('button', { type: 'button', 'aria-live': 'polite' }, state.copied === text ? 'Copied' : 'Copy'));

function facts(t) {
  const all = {
    Transaction: code(t.id),
    Verdict: unlessNone(t.verdict) ? `${t.verdict}, decided by ${t.origin}` : 'none yet',
    Reason: t.reason,
    Outcome: isHarmless(t) ? 'as decided' : unlessNone(t.heuristic),
    Session: `${t.session} (${t.session_state ?? 'not known'})`,
    Next: t.next,
  };
  return element('dl', {}, Object.entries(all).map(([name, value]) =>
    value && [element('dt', {}, name), element('dd', {}, value)]));
}

function preparedFor({ inspection, prepared_ms: ms }) {
  if (inspection && !inspection.prepared) return 'no';
  return ms > 0 ? age(ms) : inspection && 'yes';
}

const detailTables = (t) => [
  table('Blocked sessions', t.blocked, {
    Resource: (s) => s.resource, PID: (s) => s.pid, User: (s) => s.user, Application: (s) => s.application,
    Waiting: (s) => age(s.waiting_ms), Query: (s) => code(s.query),
  }),
  !areCertain(t.blocked) && note('They may wait for another branch: MariaDB does not distinguish branches whose session has ended.'),
  table('Branches', t.branches, {
    Branch: (b) => b.branch, Resource: (b) => b.resource, Service: (b) => b.service, Kind: (b) => b.kind,
    State: (b) => unlessNone(b.heuristic) || b.state, Prepared: preparedFor, Owner: (b) => b.inspection?.owner,
    Problem: (b) => [b.problem, b.unanswered].filter(Boolean).join('; '),
  }),
  t.incomplete && note('It may have more branches: one that was never prepared can vanish without a trace.'),
  table('Locks', t.locks, { Resource: (l) => l.resource, Type: (l) => l.type, Object: (l) => l.relation, Mode: (l) => l.mode }),
  table('Redis commands', findings(t.branches, 'commands'), { Resource: (c) => c.resource, Command: (c) => c.command, Key: (c) => code(c.key) }),
  t.branches.some((b) => b.inspection?.command_count > b.inspection?.commands?.length) && note('Only the first commands of a branch are listed.'),
  table('What the agents know', t.witnesses, {
    Resource: (w) => w.resource, Begun: (w) => w.trace?.begun?.toString(), Prepared: (w) => w.trace?.prepared?.toString(),
    Committed: (w) => w.trace?.committed?.toString(), Told: (w) => w.trace?.told, Problem: (w) => w.unanswered,
  }),
];

const isExpanded = (id) => state.expanded.has(id);

const HEADINGS = [ 'Transaction', 'State', 'Effect on others', 'Age' ];

function transactionView(t) {
  const [explanation, ...commands] = remedy(t);
  return element('details', { id: t.id, ...isExpanded(t.id) && { open: '' } },
    element('summary', {},
      element('span', {}, t.name ? element('b', { dir: 'auto' }, t.name) : code(t.id), ' ',
        toned('quiet', t.application && `from ${t.application}`)),
      isHarmless(t) ? toned('quiet', 'heuristic, harmless') : toned(t.suspect ? 'bad' : isEnding(t) ? 'warn' : 'quiet', t.state),
      harm(t), element('span', {}, age(t.age_ms))),
    isExpanded(t.id) && element('div', { class: 'detail' }, facts(t), element('p', {}, explanation),
      commands.map((command) => commandLine(`txadmin ${command}`)), detailTables(t)));
}

function transactionsView(transactions, { total, unseen }) {
  const more = total > transactions.length;
  return [
      total === 0 && note('None is older than a second.'),
      unseen && note(`This list may be incomplete: ${unseen}.`),
      more && note(`These are ${transactions.length} of ${total}; others may do more harm. `,
                   code('txadmin transactions'), ' lists all.'),
      transactions.length > 0 &&
          element('p', {class : 'headings'}, HEADINGS.map((text) => element('span', {}, text))),
      element('div', {class : transactions.length > 12 ? 'long' : ''}, transactions.map(transactionView)),
  ];
}

// Group and resources

// A node doesn't know the others' http_listen, but it is usually the same port on another host.
function leaderHint(status) {
  const leader = status.nodes.find((n) => n.role === 'leader');
  if (!leader) return note('Only a leader knows them, and this node has none.');
  const hostOf = (node) => /^tcp:\/\/([\w.-]+|\[[\da-f:]+\]):\d+$/i.exec(node?.address)?.[1];
  const isElsewhere = hostOf(leader) && hostOf(leader) !== hostOf(status.nodes.find((n) => n.node === status.node));
  const href = `https://${hostOf(leader)}${location.port && `:${location.port}`}/`;
  // Without HTTPS, another machine would refuse the link, so its page needs a tunnel.
  const place = location.protocol === 'https:' ? [', probably at ', element('a', { href }, href)]
    : `, through a tunnel to ${hostOf(leader)}`;
  return note(`Only the leader knows them. Open the page of node ${leader.node}`, isElsewhere && place, '.');
}

const groupView = (status) => [
  table(null, status.nodes, {
    Node: (n) => element('b', {}, n.node, n.node === status.node && ' (this)'),
    Role: (n) => n.role,
    State: (n) => (n.stalled ? toned('bad', 'stalled') : toned({ up: 'good', silent: 'warn' }[n.state] ?? 'bad', n.state)),
    Behind: (n) => (n.lag === undefined ? 'not known' : count(behind(status, n), 'entry', 'entries')),
    Address: (n) => n.address,
  }),
  note(`Term ${status.log.term} · ${count(status.ledger.open_sessions, 'open session')}`),
];

// `lag` compares with the answering node, which may itself be behind.
const behind = (status, node) => Math.max(...status.nodes.map((n) => n.last_index ?? 0)) - node.last_index;

const isDown = (r) => !r.up && r.drain !== 'drained';
// Returns the agents of the resources that have several.
const sharingAgents = (resources) =>
    resources.filter((r) => r.served_by?.length > 1 && r.drain !== 'drained')
        .flatMap(({resource, up, served_by : agents}) => agents.map((a) => ({...a, resource, up})));
const hasFailed = (a) => a.state === 'down' || a.state === 'silent';
// Counts each agent once, and leaves out resources that are down altogether.
const countFailedAgents = (resources) =>
    new Set(sharingAgents(resources).filter((a) => a.up && hasFailed(a)).map((a) => a.agent)).size;

const agentsView =
    (agents) => [table('Agents that share a resource', agents, {
                     Resource : (a) => a.resource,
                     Agent : (a) => element('b', {}, a.agent),
                     State : (a) => toned(hasFailed(a)            ? 'bad'
                                          : a.state === 'serving' ? 'good'
                                                                  : 'quiet',
                                          a.state === 'silent' ? `silent for ${age(a.heard_ms)}` : a.state),
                     Weight : (a) => a.weight,
                     Share : (a) => `${Math.round(100 * a.share)}%`,
                 }),
                 agents.map((a) => a.error &&
                                   element('p', {class : 'bad'}, `${a.agent} for ${a.resource}: ${a.error}`)),
];

function resourcesView({ resources, total, truncated }) {
  if (total === 0) return note('None yet. Start txagentd beside a database.');
  return [
      table(null, [...resources ].sort((a, b) => a.up - b.up), {
          Resource : (r) => element('b', {}, r.resource),
          Kind : (r) => r.kind,
          State : (r) => (r.idle ? toned('quiet', 'idle')
                          : isDown(r) ? toned('bad', r.alive ? 'down' : 'no agent')
                          : r.commits === 'doubted' ? toned('bad', 'may lack commits')
                          : r.drain ? toned('quiet', r.drain)
                                    : toned('good', 'up')),
          Agent : (r) =>
              r.agent &&
              [ r.agent, r.agents > 1 && ` +${r.agents - 1}`, !r.alive && `, silent for ${age(r.heard_ms)}` ],
          'In doubt' : (r) =>
              (r.in_doubt > 0 ? `${r.up ? '' : 'at least '}${r.in_doubt}, oldest ${age(r.oldest_ms)}`
               : isDown(r) ? 'not known'
                           : 0),
          Recovery : (r) => r.recovery && `${r.recovery.resolved} of ${r.recovery.found}`,
      }),
      resources.map((r) => r.error && element('p', {class : 'bad'}, `${r.resource}: ${r.error}`)),
      agentsView(sharingAgents(resources)),
      truncated &&
          note(`These are ${resources.length} of ${total}. `, code('txadmin resources'), ' lists all.'),
  ];
}

const locksView = ({ locks, total, truncated }) => [
  table(null, locks, {
    Lock: (c) => element('b', { dir: 'auto' }, c.name),
    Mode: (c) => c.mode,
    State: (c) => toned(c.state === 'held' ? 'quiet' : 'warn', c.state),
    For: (c) => age(c.age_ms),
    Application: (c) => c.application,
    Transaction: (c) => code(c.transaction),
  }),
  truncated && note(`These are ${locks.length} of ${total}. `, code('txadmin locks'), ' lists all.'),
];

const deadlockView = ({ number, age_ms: ms, waits }) =>
  table(`Deadlock ${number}, ${age(ms)} ago. Each row waited for the next, and the last for the first.`, waits, {
    Transaction: (w) => [code(w.transaction) || 'not reported', w === waits[0] && [' ', toned('bad', 'victim')]],
    Application: (w) => w.application,
    Name: (w) => w.name,
    'Waited for': (w) => (w.lock ? `lock "${w.lock}"` : `a lock in ${w.resource}`),
  });

// Plots

function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= value);
}

// The line passes over idle steps, which have no value. Only a missing step interrupts it. "h0" makes a lone point
// visible.
function curve(steps, valueOf, top) {
  let isDrawing = false;
  return steps.map((step, i) => {
    isDrawing &&= steps[i - 1].ago === step.ago + step.span;
    if (valueOf(step) === null) return '';
    const point = `${((PLOT_MS - step.ago) / 1000).toFixed(1)} ${(100 - 100 * valueOf(step) / top).toFixed(1)}`;
    const piece = isDrawing ? `L${point}` : `M${point}h0`;
    isDrawing = true;
    return piece;
  }).join('');
}

// `series` maps one or two names to functions that return a step's value, or null.
function plot(steps, unit, series) {
  const lines = Object.entries(series).map(([name, valueOf], i) => ({ name, valueOf, tone: ['accent', 'warn'][i] }));
  const peak = Math.max(0, ...lines.flatMap((line) => steps.map(line.valueOf)));
  const top = roundUp(peak || 1);
  const last = steps.findLast((step) => step.ago < PATIENCE_MS);
  const now = ({ valueOf }) => (last && valueOf(last) !== null ? figure(valueOf(last)) + unit : '–');
  const label = `The last ten minutes. The highest value is ${figure(peak)}${unit}.`;
  return [
    element('p', { class: 'legend' }, lines.map((line) => toned(line.tone, `${line.name} ${now(line)}`))),
    element('div', { class: 'axis' }, figure(top) + unit),
    element('svg', { viewBox: `0 0 ${PLOT_MS / 1000} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      lines.map((line) => element('path', { class: line.tone, d: curve(steps, line.valueOf, top) }))),
    element('div', { class: 'axis' }, ['10 min ago', '5 min ago', 'now'].map((text) => element('span', {}, text))),
  ];
}

function renderPlots({ status, history }) {
  const steps = history.steps.map(([ago, span, commits, aborts, mean, p99]) => ({ ago, span, commits, aborts, mean, p99 }));
  fill('throughput', plot(steps, '/s', { commits: (s) => 1000 * s.commits / s.span, aborts: (s) => 1000 * s.aborts / s.span }));
  fill('latency', [
    plot(steps, ' ms', { mean: (s) => s.mean / 1000 || null, '99% within': (s) => s.p99 / 1000 || null }),
    status.role !== 'leader' && note('A node measures this only while it leads.'),
  ]);
}

// The whole page

// Returns a tone and a text. The text contains no ticking clock, because screen readers announce every change.
function summary(transactions) {
  const asOf = state.heard ? ` What you see is from ${state.heard.toLocaleTimeString()}.` : '';
  if (state.isPaused) return ['warn', `Paused.${asOf}`];
  if (state.failure) return ['bad', `${state.failure} Reconnecting…${asOf}`];
  if (!state.data) return ['quiet', 'Connecting…'];
  const { status, resources, total } = state.data;
  const some = (n, one, many) => n > 0 && count(n, one, many);
  const blockers = transactions.filter((t) => t.blocked.length > 0);
  const certain = blockers.filter((t) => areCertain(t.blocked)).length;
  const urgent = [
    !status.leader && 'No leader: this node cannot commit',
    some(certain, 'transaction blocks others', 'transactions block others'),
    some(blockers.length - certain, 'transaction may block others', 'transactions may block others'),
    some(status.ledger.suspect, 'heuristic outcome'),
    resources && some(status.resources.doubted, 'resource may lack commits', 'resources may lack commits'),
    resources && some(status.resources.total - status.resources.up - status.resources.drained - status.resources.idle,
                      'resource is down', 'resources are down'),
  ].filter(Boolean);
  const live = transactions.filter((t) => !isHarmless(t));
  const all = [
      ...urgent,
      live.some(isEnding) && some(total - transactions.length + live.length, 'unfinished transaction'),
      resources &&
          some(countFailedAgents(resources.resources), 'agent is down or silent', 'agents are down or silent'),
      resources && some(status.resources.drained, 'resource is drained', 'resources are drained'),
      some(status.nodes.filter((n) => !n.alive).length, 'node is down', 'nodes are down'), status.warning
  ].filter(Boolean);
  if (all.length > 0) return [urgent.length > 0 ? 'bad' : 'warn', all.join(' · ')];
  if (resources && status.resources.idle > 0) {
    return ['good', `No commit is known to be stuck. No running application uses ${count(status.resources.idle, 'broker')}.`];
  }
  return resources ? ['good', 'All nodes and resources are up, and no commit is stuck.'] : ['quiet', 'All nodes are up. This one is a follower.'];
}

function render() {
  const focused = document.activeElement;
  const transactions = state.data?.transactions.map(assess).sort(byHarm);
  const [tone, text] = summary(transactions);
  fill('summary', element('p', { class: `banner ${tone}` }, text));
  fill('pause', state.isPaused ? 'Resume' : 'Pause');
  document.body.classList.toggle('stale', Boolean(state.failure));
  if (!state.data) return;
  const { status, resources, named, deadlocks = [] } = state.data;
  document.title = `${tone === 'bad' ? '(!) ' : ''}Assent node ${status.node}`;
  fill('identity', `Node ${status.node}, ${status.role} · group ${status.group} · version ${status.version} · up ${age(status.uptime_ms)}`);
  fill('transactions', resources ? transactionsView(transactions, state.data) : leaderHint(status));
  fillOrHide('locks', named && locksView(named));
  fillOrHide('deadlocks', deadlocks.map(deadlockView));
  fill('resources', resources ? resourcesView(resources) : leaderHint(status));
  fill('group', groupView(status));
  renderPlots(state.data);
  if (document.activeElement !== focused) focused?.focus({ preventScroll: true }); // its row has moved
}

// Asking the node

async function ask(path) {
  // The base leaves out a password in the page's address, which fetch() would refuse.
  const url = new URL(`api/${path}`, location.origin + location.pathname);
  let response, text;
  try {
    response = await fetch(url, { signal: AbortSignal.timeout(PATIENCE_MS) });
    text = await response.text();
  } catch (cause) {
    throw new Error('This node does not answer.', { cause });
  }
  const answer = response.ok ? JSON.parse(text) : { error: `${response.status} ${text.trim().slice(0, 200)}` };
  if (!answer.ok) throw new Error(`This node answers "${answer.error}".`, { cause: response.status });
  return answer;
}

async function load() {
  const [status, history] = [await ask('status'), await ask('history')];
  if (status.role !== 'leader') return { status, history, transactions: [] };
  const [resources, list] = [await ask('resources'), await ask('transactions')];
  // Old heuristic outcomes can fill the list, and must not hide the transactions that hold locks.
  const inDoubt = list.truncated ? (await ask('in-doubt')).transactions : [];
  const byId = new Map([...inDoubt, ...list.transactions].map((t) => [t.id, t]));
  const [named, { deadlocks }] = [await ask('locks'), await ask('deadlocks')];
  return { status, history, resources, named, deadlocks, transactions: [...byId.values()], total: list.total, unseen: list.unseen };
}

// Returns the transactions to inspect next: the expanded ones, then the most overdue.
function dueInspections() {
  const now = performance.now();
  const dueAt = (t) => {
    const last = state.inspections.get(t.id);
    const isSettled = last?.transaction?.state === t.state && state.data.transactions.length > INSPECTIONS;
    return (last?.at ?? 0) + (isExpanded(t.id) ? -now : isSettled * REINSPECT_MS);
  };
  return state.data.transactions.filter((t) => isEnding(t) && dueAt(t) <= now)
    .sort((a, b) => dueAt(a) - dueAt(b)).slice(0, INSPECTIONS);
}

// Runs beside the refresh, because an agent may take seconds. If it fails, the locks show as not known.
async function inspect() {
  state.isInspecting = true;
  for (const id of state.inspections.keys()) {
    if (!state.data.transactions.some((t) => t.id === id)) state.inspections.delete(id);
  }
  try {
    for (const { id } of dueInspections()) {
      const { transaction, cause } = await ask(`show/${id}`).catch((error) => error);
      if (state.isPaused || state.failure || cause === 429) return; // 429: other viewers' questions come first
      state.inspections.set(id, { at: performance.now(), transaction });
    }
    render();
  } finally {
    state.isInspecting = false;
  }
}

async function refresh() {
  const began = performance.now();
  if (!state.isPaused) {
    const result = await load().then((data) => ({ data, heard: new Date(), failure: null }), (e) => ({ failure: e.message }));
    if (!state.isPaused) Object.assign(state, result);
  }
  setTimeout(refresh, began + REFRESH_MS - performance.now());
  render();
  if (!state.isPaused && !state.failure && !state.isInspecting && !document.hidden) inspect();
}

// navigator.clipboard does not exist on a page that came over plain HTTP from another machine.
function copy(command) {
  getSelection().selectAllChildren(command);
  state.copied = document.execCommand('copy') ? command.textContent : null;
  setTimeout(() => { state.copied = null; }, REFRESH_MS);
}

document.addEventListener('toggle', ({ target }) => {
  state.expanded[target.open ? 'add' : 'delete'](target.id);
  render();
}, true);
document.addEventListener('click', ({ target }) => {
  if (!target.matches('button')) return;
  if (target.id === 'pause') state.isPaused = !state.isPaused;
  else copy(target.previousSibling);
  render();
});
refresh();
