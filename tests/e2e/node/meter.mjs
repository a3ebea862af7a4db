// Counts the requests that PostgreSQL answers.
let answers = 0;

/** Takes a client of pg. The event `message` also shows the answers that Assent keeps from the driver. */
export function meter(raw) {
  raw.connection.on('message', ({ name }) => (answers += name === 'readyForQuery'));
}

/** Returns the least count of several runs, because libtx learns about a connection, and refreshes that. */
export async function countRequests(run) {
  let least = Infinity;
  for (let round = 0; round < 6; round++) {
    answers = 0;
    await run();
    least = Math.min(least, answers);
  }
  return least;
}
