// The loop of the adapters for ../rules/README.md, and the steps that need no database.
import { createInterface } from 'node:readline';
import { AssentError, HazardError, HeuristicError, InDoubtError } from 'assent';

class ProgramError extends Error {}

const steps = {
  try: (task, list) => run(task, list).catch(() => {}),

  async once(task, list) {
    if (task.program.reached.has(list)) return;
    task.program.reached.add(list);
    await run(task, list);
  },

  fail: () => Promise.reject(new ProgramError('the program has failed')),
};

export const makeTask = program => ({ program, memory: { value: '0' }, handles: {} });

export async function run(task, list) {
  for (const [name, ...values] of list) await steps[name](task, ...values);
}

function classify(error) {
  if ([InDoubtError, HeuristicError, HazardError].some(kind => error instanceof kind)) return 'unknown';
  return error instanceof ProgramError ? 'program' : error instanceof AssentError ? 'assent' : 'database';
}

async function play(list) {
  const program = { runs: 0, seen: [], reached: new Set() };
  const error = await run(makeTask(program), list).catch(reason => reason);
  return { error: error ? classify(error) : null, message: error?.message ?? '', runs: program.runs, seen: program.seen };
}

/** Answers the first line with `open`, and plays the others until the input ends. */
export async function serve(open, ownSteps) {
  let answer = open;
  Object.assign(steps, ownSteps);
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await answer(JSON.parse(line))));
    answer = play;
  }
}
