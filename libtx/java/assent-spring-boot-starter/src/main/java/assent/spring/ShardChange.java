package assent.spring;

/** What a transaction does when the key of a routing data source changes after its first statement. */
public enum ShardChange {
    /** It stays in its first shard, as under Spring's own transaction managers. */
    STAY,
    /** Each statement goes to the shard of the current key, and all shards commit together. */
    FOLLOW
}
