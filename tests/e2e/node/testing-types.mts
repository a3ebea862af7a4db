// Only type-checked: the client for tests fits wherever the real one does.
import { type Client, DeadlockError, InDoubtError, retry } from 'assent';
import { Client as TestingClient } from 'assent/testing';

const count = (client: Client): Promise<number> => retry(() => client.transaction(() => 1), { attempts: 2 });

const client = new TestingClient({ join: true });
client.failNextCommit(DeadlockError);
client.failNextCommit(InDoubtError, { committed: true });
await count(client);
