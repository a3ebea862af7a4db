/* Three logs and one image. Node 0 may be restored from its image, and must then help no leader that lacks a
 * committed entry, as long as the node that it helps is a witness. See README.md.
 *
 * An entry is its term. An election and a round of replication are one step each, between two nodes. */

#define NODES 3
#define LENGTH 3
#define TERMS 3

typedef node {
    byte log[LENGTH + 1], last, term, commit;
    bool leads;
    byte mark, mark_term /* node 0's watermark, as this node knows it */
}

node n[NODES], image;
byte chosen[LENGTH + 1]; /* the committed entries */
bool is_restored, is_stopped;
bool is_witness[NODES];
bool is_blind; /* node 0 has helped a node that is no witness */

hidden byte k;

#define A (_pid / NODES)
#define B (_pid % NODES)
#define LAST_TERM(i) n[i].log[n[i].last]
#define RUNS(i) (i != 0 || !is_stopped)

#ifdef BREAK_WATERMARK_UNCHECKED
#define LACKS(i) false
#elif defined(BREAK_WATERMARK_WITHOUT_TERM)
#define LACKS(i) (n[0].last < n[i].mark)
#else
#define LACKS(i) (n[0].last < n[i].mark || n[0].log[n[i].mark] != n[i].mark_term)
#endif

#ifdef BREAK_WATERMARK_UNCOMMITTED
#define OWN_MARK n[0].last
#else
#define OWN_MARK n[0].commit
#endif

inline copy_node(to, from) {
    for (k : 0 .. LENGTH) {
        to.log[k] = from.log[k]
    }
    to.last = from.last;
    to.term = from.term;
    to.commit = from.commit;
    to.leads = false
}

/* replog_take_watermarks(), in both directions. It comes before anything else in a message. */
inline exchange(peer) {
    if
    :: LACKS(peer) ->
        assert(is_restored); /* a healthy node is never refused */
        is_stopped = true
    :: else ->
        is_blind = is_blind || (is_restored && !is_witness[peer]);
        assert(!is_restored || is_blind); /* a witness stops the copy */
        if
        :: OWN_MARK > n[peer].mark -> n[peer].mark = OWN_MARK; n[peer].mark_term = n[0].log[OWN_MARK]
        :: else
        fi
    fi
}

inline meet() {
    if
    :: A == 0 -> exchange(B)
    :: B == 0 -> exchange(A)
    :: else
    fi
}

inline elect() {
    n[A].term++;
    n[B].term = n[A].term;
    n[A].leads = true;
    n[B].leads = false;
    for (k : 1 .. LENGTH) {
        assert(is_blind || chosen[k] == 0 || n[A].log[k] == chosen[k]) /* property 4 */
    }
}

/* The follower takes the leader's log. Both then have it, so an entry of this term commits. */
inline replicate() {
    n[B].term = n[A].term;
    n[B].leads = false;
    n[B].last = n[A].last;
    if
    :: LAST_TERM(A) == n[A].term -> n[A].commit = n[A].last
    :: else
    fi;
    for (k : 1 .. LENGTH) {
        n[B].log[k] = n[A].log[k];
        chosen[k] = (k <= n[A].commit -> n[A].log[k] : chosen[k])
    }
    n[B].commit = (n[A].commit > n[B].commit -> n[A].commit : n[B].commit)
}

#define IS_AS_NEW (LAST_TERM(A) > LAST_TERM(B) || (LAST_TERM(A) == LAST_TERM(B) && n[A].last >= n[B].last))
#define MEETS (A != B && RUNS(A) && RUNS(B) && !is_blind)

active [NODES * NODES] proctype pair() {
end:
    do
    :: d_step { MEETS -> meet() }
    :: d_step { MEETS && n[A].term < TERMS && n[B].term <= n[A].term && IS_AS_NEW ->
            meet();
            if
            :: RUNS(A) && RUNS(B) -> elect()
            :: else
            fi }
    :: d_step { MEETS && n[A].leads && n[B].term <= n[A].term ->
            meet();
            if
            :: RUNS(A) && RUNS(B) -> replicate()
            :: else
            fi }
    :: d_step { A == B && RUNS(A) && n[A].leads && n[A].last < LENGTH ->
            n[A].last++;
            n[A].log[n[A].last] = n[A].term }
    od
}

/* A witness knows a watermark whose entry is not in the image. */
active proctype operator() {
    d_step { copy_node(image, n[0]) };
    d_step {
        copy_node(n[0], image);
        is_restored = true;
        for (k : 1 .. NODES - 1) {
            is_witness[k] = n[0].log[n[k].mark] != n[k].mark_term
        }
    }
}
