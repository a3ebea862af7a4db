// Counts the requests that PostgreSQL answers.
let answers = 0;

/** Takes a client of pg. */
export function meter(raw) {
  raw.connection.on('readyForQuery', () => answers++);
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
