// The table that the ORMs' tests write to.

export const createNotes = bank => bank.pool.query('CREATE TABLE IF NOT EXISTS notes (id int PRIMARY KEY)');

/** Returns the committed ids. */
export async function readNotes(bank) {
  const result = await bank.admin.query('SELECT id FROM notes ORDER BY id');
  return (result.rows ?? result[0]).map(({ id }) => id);
}
