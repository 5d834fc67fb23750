/*
 * An exhaustive model of one shard: Raft with joint consensus (ADR 14), a log in doubt (ADR 38) and a rejoin (ADR 39).
 * `.ci/recovery` checks it with Spin, and sets these bounds:
 *
 *   PLAN       the memberships that the leaders append in turn; see `plan`
 *   ELECTIONS  campaigns after the first leader's
 *   WRITES     entries besides memberships and the first entry of each term
 *   RESTARTS   crashes in which a leader loses entries that it has sent but not synced
 *   SURVEYS    surveys that the damaged replica completes
 *   EARLY      answers to a survey that are given at any earlier moments than the others
 *   LEADER     if defined, the first leader; otherwise any voter
 *   VICTIM     if defined, the node whose log is damaged; otherwise any
 *   LIVENESS   if defined, also checks from every state that the doubt can end
 *   WITHOUT    one of the rules below, which is then turned off; the check must fail
 *
 * The steps are listed at the end. To read a counterexample, follow the command that `.ci/recovery` prints.
 *
 * Any request can arrive at any time after it was sent, also twice or never. A response reaches its sender in the same
 * step, because a sender that never uses a response behaves like one that never got it. For the same reason, no step
 * is needed for a node that is down or cut off. Leases and pre-votes only prevent steps, so they are left out.
 */

/* ADR 38, "The survey" */
#define LEARNERS_ANSWER 1         /* Rule 1 */
#define EVERY_NODE_ANSWERS 2      /* Rule 2 */
#define LEADER_IS_A_VOTER 3       /* Rule 2: a leader that has removed itself establishes no membership. */
#define TOMBSTONE_IS_FLOOR 4      /* Rule 3 */
#define MEMBERSHIP_IS_FLOOR 5     /* Rule 3 */
#define BYSTANDERS_HIDE_LOGS 6    /* Rule 4 */
#define SECOND_ROUND 7            /* Rule 5 */

/* ADR 39 */
#define POINT_AFTER_REMOVAL 8     /* Step 3: the retirement point comes after the membership. */
#define NEW_DIRECTORY_BOUNDS 9    /* Step 4: the new directory starts with a vote and a tombstone. */
#define OLD_DIRECTORY_REJECTED 10 /* A node that has registered the new directory rejects the old one. */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)

/* ---------------------------------------------------------------- Memberships */

#define BIT(n) (1 << (n))
#define HAS(set, n) (((set) >> (n)) & 1)
/* NODES(134) is the set of nodes 1, 3 and 4. */
#define NODES(digits) ((BIT((digits) % 10) | BIT((digits) / 10 % 10) | BIT((digits) / 100 % 10)) & ~1)
#define SIZE(set) (HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))

/* These are constant once `plan` has run. Membership 0 is that of an empty log. */
hidden byte old_voters[8];
hidden byte new_voters[8];
hidden byte learners[8];
hidden byte last_membership;

#define VOTERS(m) (old_voters[m] | new_voters[m])
#define MEMBERS(m) (VOTERS(m) | learners[m])
#define IS_MAJORITY(set, of) (2 * SIZE((set) & (of)) > SIZE(of))
#define IS_QUORUM(set, m) (IS_MAJORITY(set, old_voters[m]) && IS_MAJORITY(set, new_voters[m]))

inline then(old, new, learning) {
    last_membership++;
    old_voters[last_membership] = NODES(old);
    new_voters[last_membership] = NODES(new);
    learners[last_membership] = NODES(learning)
}

#define FIXED 1  /* Three voters. */
#define MOVE 2   /* Node 2's replica moves to node 4, which is already a learner. */
#define FINISH 3 /* The end of that move, from the committed joint membership on. */
#define RETURN 4 /* The same, after which node 2 becomes a learner again. */
#define REJOIN 5 /* Node 1 is removed, and added again with a new directory. */
#define DEPART 6 /* Node 1's replica moves to node 4, and node 1 gets a new directory. */

#if PLAN == FIXED
#define NODE_COUNT 3
#define CHANGING_NODES 0
#elif PLAN == MOVE || PLAN == FINISH || PLAN == RETURN
#define NODE_COUNT 4
#define CHANGING_NODES NODES(24)
#elif PLAN == REJOIN
#define NODE_COUNT 3
#define CHANGING_NODES NODES(1)
#elif PLAN == DEPART
#define NODE_COUNT 4
#define CHANGING_NODES NODES(14)
#endif
#define MAY_REJOIN (PLAN == REJOIN || PLAN == DEPART)

inline plan() {
    last_membership = 0;
#if PLAN == FIXED
    then(123, 123, 0)
#elif PLAN == MOVE
    then(123, 123, 4);
    then(123, 134, 0);
    then(134, 134, 0)
#elif PLAN == FINISH
    then(123, 134, 0);
    then(134, 134, 0)
#elif PLAN == RETURN
    then(123, 134, 0);
    then(134, 134, 0);
    then(134, 134, 2)
#elif PLAN == REJOIN
    then(123, 123, 0);
    then(123, 23, 0);
    then(23, 23, 0);
    then(23, 23, 1);
    then(23, 123, 0);
    then(123, 123, 0)
#elif PLAN == DEPART
    then(123, 123, 0);
    then(123, 123, 4);
    then(123, 234, 0);
    then(234, 234, 0)
#endif
}

/* ---------------------------------------------------------------- State */

/* Votes are ordered by term and then by node, as in openraft. A trace shows node 3's vote of term 2 as 23. */
#define VOTE(term, node) ((term) * 10 + (node))
#define TERM_OF(vote) ((vote) / 10)
#define NODE_OF(vote) ((vote) % 10)

/* All entries form a tree, and a log is named by its last entry. Entry 0 is the empty log. */
#define ENTRIES_MAX 12
typedef Entry {
    unsigned path : ENTRIES_MAX; /* This entry and those before it. */
    unsigned leader : 6;         /* The vote of its leader. */
    unsigned membership : 3;     /* The newest one in the log. */
    unsigned is_membership : 1;
    unsigned acknowledged_by : 5 /* The nodes that its leader counts. */
}
Entry entry[ENTRIES_MAX];
unsigned last_entry : 4;
unsigned committed : 4;

#define CONTAINS(log, e) HAS(entry[log].path, e)
#define REACHES(log, e) (entry[log].leader * 16 + (log) >= entry[e].leader * 16 + (e))
#define MEMBERSHIP(log) entry[log].membership

/* A campaign, and the term that it may win. It outlasts its node's role, like the requests that it has sent. */
typedef Campaign {
    unsigned sender : 3;
    unsigned vote : 6;
    unsigned log : 4;
    unsigned has_won : 1;
    unsigned is_active : 1; /* The sender still counts responses. */
    unsigned granted_by : 5
}
Campaign campaign[ELECTIONS + 2];
unsigned last_campaign : 3;

#define NONE 0
#define ENTRIES 1
#define VOTES_AND_ENTRIES 2

/* Replicas 1 to 4 are the first directories of those nodes. Replica 0 is the new directory of node 1. */
#define OLD 1
#define NEW 0
#define NODE(r) ((r) == NEW -> 1 : (r))
typedef Replica {
    unsigned exists : 1;
    unsigned vote : 6;
    unsigned log : 4;
    unsigned tombstone : 4;
    unsigned removed_in : 3; /* The membership at which it got the tombstone. */
    unsigned doubt : 2;
    unsigned up_to : 4;
    unsigned knows_new_directory : 1
}
Replica replica[5];

#define EXISTING_REPLICAS (BIT(NODE_COUNT + 1) - 2 + replica[NEW].exists)

/* One replica can lose all that it has written since any earlier moment. That is more than one frame can hold. */
#define INTACT 0
#define WRITING 1
#define DAMAGED 2
unsigned frame : 2;
unsigned victim : 3;
unsigned vote_before_frame : 6;
unsigned log_before_frame : 4;
unsigned last_entry_at_crash : 4;

#define NO_REPLICA 15
typedef Survey {
    unsigned answered : 5;
    unsigned bystanders : 5;
    unsigned highest_vote : 6;
    unsigned newest : 4;
    unsigned has_read_log : 1;
    unsigned witnesses : 5; /* The nodes whose reports help to establish the membership of `newest`. */
    byte floor[5]
}
Survey survey;

unsigned write_count : 2;
unsigned restart_count : 2;
unsigned survey_count : 2;

/* The arguments of a step. They are cleared after it, so that they do not tell equal states apart. */
byte r, c, e;
short choices;
bit knows_commits; /* Whether removed voters know what is committed, or have forgotten it in a restart. */

/* Scratch values, which no step passes to the next. */
hidden byte i, j, k, found, nodes;
hidden short sent;

/* ---------------------------------------------------------------- Connections (ADR 39) */

#define REJECTS(a, b) ((b) == OLD && ((a) == NEW || (replica[a].knows_new_directory && RULE(OLD_DIRECTORY_REJECTED))))
#define CONNECTED(a, b) (replica[a].exists && replica[b].exists && !REJECTS(a, b) && !REJECTS(b, a))

inline meet(a, b) {
    replica[a].knows_new_directory = replica[a].knows_new_directory || b == NEW;
    replica[b].knows_new_directory = replica[b].knows_new_directory || a == NEW
}

/* ---------------------------------------------------------------- Raft */

/* The only property of safety: no later leader lacks a committed entry. */
inline check_committed_entries_survive() {
    for (i : 1 .. last_entry) {
        assert(entry[i].leader < entry[committed].leader || CONTAINS(i, committed) || CONTAINS(committed, i))
    }
}

inline step_down(r) {
    for (i : 0 .. last_campaign) {
        if
        :: campaign[i].is_active && campaign[i].sender == r ->
            campaign[i].is_active = false;
            campaign[i].granted_by = 0;
            for (j : 1 .. last_entry) {
                entry[j].acknowledged_by = (entry[j].leader == campaign[i].vote -> 0 : entry[j].acknowledged_by)
            }
        :: else
        fi
    }
}

inline raise_vote(r, higher) {
    if
    :: higher > replica[r].vote ->
        step_down(r);
        replica[r].vote = higher
    :: else
    fi
}

#define IS_LEADER(c) (campaign[c].is_active && campaign[c].has_won)
#define OWN_MEMBERSHIP(r) MEMBERSHIP(replica[r].log)
#define IS_AFTER_REMOVAL(r) (OWN_MEMBERSHIP(r) > replica[r].removed_in)
#define IS_VOTER(r) (IS_AFTER_REMOVAL(r) && HAS(VOTERS(OWN_MEMBERSHIP(r)), NODE(r)))

/* openraft lets a removed voter campaign until it knows that its removal is committed. A crash can make it forget that.
   The function `allows_campaign` stops it once it has a later entry of another leader. */
#define IS_LEAVING(r) (IS_AFTER_REMOVAL(r) && !IS_VOTER(r) && HAS(VOTERS(OWN_MEMBERSHIP(r) - 1), NODE(r)) && \
    (entry[replica[r].log].is_membership || NODE_OF(entry[replica[r].log].leader) == NODE(r)))
#define IS_COMMITTED_MEMBERSHIP(log) (MEMBERSHIP(committed) >= MEMBERSHIP(log))

#define MAY_CAMPAIGN(r) (replica[r].doubt == NONE && (IS_VOTER(r) || IS_LEAVING(r)))

inline start_campaign(r, term) {
    printf("replica %d campaigns in term %d\n", r, term);
    raise_vote(r, VOTE(term, NODE(r)));

    last_campaign++;
    campaign[last_campaign].sender = r;
    campaign[last_campaign].vote = replica[r].vote;
    campaign[last_campaign].log = replica[r].log;
    campaign[last_campaign].is_active = true;
    campaign[last_campaign].granted_by = BIT(NODE(r))
}

/* ADR 38: a replica in doubt votes only for a log that reaches its bound. ADR 39: so does one with a tombstone. */
#define ACCEPTS_LOG(r, candidate) (replica[r].doubt != VOTES_AND_ENTRIES && REACHES(candidate, replica[r].log) && \
    REACHES(candidate, replica[r].up_to) && REACHES(candidate, replica[r].tombstone))

#define MAY_VOTE(r, c) (!campaign[c].has_won && r != campaign[c].sender && CONNECTED(r, campaign[c].sender) && \
    HAS(VOTERS(MEMBERSHIP(campaign[c].log)), NODE(r)) && campaign[c].vote >= replica[r].vote && \
    ACCEPTS_LOG(r, campaign[c].log))

inline grant_vote(r, c) {
    printf("replica %d votes %d\n", r, campaign[c].vote);
    meet(r, campaign[c].sender);
    raise_vote(r, campaign[c].vote);
    campaign[c].granted_by = campaign[c].granted_by | (campaign[c].is_active << NODE(r))
}

/* A leader commits as early as it can, because a later commit could violate nothing that this one does not. */
inline commit(c) {
    for (i : 1 .. last_entry) {
        if
        :: entry[i].leader == campaign[c].vote && !CONTAINS(committed, i) &&
           IS_QUORUM(entry[i].acknowledged_by, MEMBERSHIP(campaign[c].log)) ->
            printf("leader %d commits entry %d\n", campaign[c].vote, i);
            assert(CONTAINS(i, committed));
            committed = i;
            entry[i].acknowledged_by = 0
        :: else
        fi
    }
    check_committed_entries_survive()
}

inline append(c, next_membership) {
    last_entry++;
    assert(last_entry < ENTRIES_MAX);
    entry[last_entry].path = entry[campaign[c].log].path | BIT(last_entry);
    entry[last_entry].leader = campaign[c].vote;
    entry[last_entry].membership = next_membership;
    entry[last_entry].is_membership = MEMBERSHIP(last_entry) != MEMBERSHIP(campaign[c].log);
    entry[last_entry].acknowledged_by = BIT(NODE_OF(campaign[c].vote));

    printf("leader %d appends entry %d after %d, in membership %d\n", campaign[c].vote, last_entry, campaign[c].log, next_membership);

    campaign[c].log = last_entry;
    replica[campaign[c].sender].log = last_entry;
    commit(c)
}

#define MAY_WIN(c) (campaign[c].is_active && !campaign[c].has_won && \
    IS_QUORUM(campaign[c].granted_by, MEMBERSHIP(campaign[c].log)))

inline win(c) {
    for (i : 1 .. last_entry) {
        assert(entry[i].leader != campaign[c].vote)
    }

    campaign[c].has_won = true;
    campaign[c].granted_by = 0;
    append(c, MEMBERSHIP(campaign[c].log))
}

/* ADR 38: the doubt ends once the replica's log has reached the bound. */
inline end_doubt_if_refilled(r) {
    if
    :: replica[r].doubt == ENTRIES && REACHES(replica[r].log, replica[r].up_to) ->
        replica[r].doubt = NONE;
        replica[r].up_to = 0
    :: else
    fi
}

#define MAY_FOLLOW(r, c) (campaign[c].has_won && r != campaign[c].sender && CONNECTED(r, campaign[c].sender) && \
    campaign[c].vote >= replica[r].vote && replica[r].doubt != VOTES_AND_ENTRIES)

/* A leader sends to its members. A node that it removes may get the membership that does so, but nothing later. */
inline find_entries_sent(r, c) {
    sent = 0;
    for (i : 1 .. last_entry) {
        found = entry[i].leader == campaign[c].vote &&
            HAS(MEMBERS(MEMBERSHIP(i)) | MEMBERS(MEMBERSHIP(i) - entry[i].is_membership), NODE(r));
        sent = (found -> entry[i].path : sent)
    }
}

/* Of the entries that the replica already has, only the last is worth sending. */
#define LAST_SHARED(r, e) (entry[e].path == (entry[replica[r].log].path & sent))
#define MAY_ARRIVE(r, e) (HAS(sent, e) && (!CONTAINS(replica[r].log, e) || LAST_SHARED(r, e)))
#define MAY_TRUNCATE(r, c, e) (CONTAINS(replica[r].log, e) && !CONTAINS(campaign[c].log, replica[r].log))

/* Replica `r` gets the leader's log up to `e`. With `truncates`, it also drops a conflicting rest of its own. */
inline follow(r, c, e, truncates) {
    meet(r, campaign[c].sender);
    raise_vote(r, campaign[c].vote);
    replica[r].log = (CONTAINS(replica[r].log, e) && !truncates -> replica[r].log : e);
    printf("replica %d follows leader %d, and has log %d\n", r, campaign[c].vote, replica[r].log);
    end_doubt_if_refilled(r);

    /* ADR 39: a leader sends the id of the new directory before the membership that has the node back. */
    if
    :: PLAN == REJOIN && MEMBERSHIP(e) >= 4 && r != OLD -> meet(r, NEW)
    :: else
    fi;

    if
    :: campaign[c].is_active && HAS(MEMBERS(MEMBERSHIP(campaign[c].log)), NODE(r)) ->
        for (i : 1 .. last_entry) {
            found = entry[i].leader == campaign[c].vote && CONTAINS(e, i) && !CONTAINS(committed, i);
            entry[i].acknowledged_by = entry[i].acknowledged_by | (found << NODE(r))
        }
        commit(c)
    :: else
    fi
}

/* ---------------------------------------------------------------- Membership changes (ADR 14) */

#define HAS_COMMITTED_MEMBERSHIP(c) (IS_LEADER(c) && entry[committed].leader == campaign[c].vote && \
    MEMBERSHIP(committed) == MEMBERSHIP(campaign[c].log))
#define ADDS_NEW_DIRECTORY(c) (PLAN == REJOIN && MEMBERSHIP(campaign[c].log) == 3)

#define MAY_CHANGE_MEMBERSHIP(c) (HAS_COMMITTED_MEMBERSHIP(c) && MEMBERSHIP(committed) < last_membership && \
    (!ADDS_NEW_DIRECTORY(c) || (replica[NEW].exists && campaign[c].sender != OLD)))

inline change_membership(c) {
    if
    :: ADDS_NEW_DIRECTORY(c) -> meet(campaign[c].sender, NEW)
    :: else
    fi;

    /* A leader discards a member's acknowledgements when it removes that member. */
    for (i : 1 .. last_entry) {
        entry[i].acknowledged_by = entry[i].acknowledged_by &
            (entry[i].leader == campaign[c].vote -> MEMBERS(MEMBERSHIP(committed) + 1) : 31)
    }
    append(c, MEMBERSHIP(committed) + 1)
}

/* A node deletes its replica once a leader, whom a quorum still follows, has confirmed the removal. */
#define FOLLOWS(r, c) ((replica[r].vote == campaign[c].vote && replica[r].doubt != VOTES_AND_ENTRIES) << NODE(r))
#define IS_CONFIRMED(c) (HAS_COMMITTED_MEMBERSHIP(c) && \
    IS_QUORUM(FOLLOWS(1, c) | FOLLOWS(2, c) | FOLLOWS(3, c) | FOLLOWS(4, c), MEMBERSHIP(committed)))
#define IS_REMOVED(r) (!HAS(MEMBERS(MEMBERSHIP(committed)), NODE(r)) && replica[r].log != 0)

inline delete_replica(r) {
    printf("replica %d is deleted\n", r);
    step_down(r);
    replica[r].tombstone = (REACHES(replica[r].log, replica[r].tombstone) -> replica[r].log : replica[r].tombstone);
    replica[r].removed_in = MEMBERSHIP(committed);
    replica[r].log = 0
}

/* ---------------------------------------------------------------- Rejoin (ADR 39) */

/* Steps 2 and 5, Retire and Catch up, are memberships of the plan. The old directory may run on throughout. */
#define MAY_ADMIT (MAY_REJOIN && !replica[NEW].exists && !HAS(MEMBERS(MEMBERSHIP(committed)), 1) && \
    ((!entry[committed].is_membership && NODE_OF(entry[committed].leader) != 1) || !RULE(POINT_AFTER_REMOVAL)))

/* Steps 3 and 4, Admit and Set aside. The retirement point is the last committed entry. */
inline admit() {
    printf("node 1 is admitted with replica 0\n");
    replica[NEW].exists = true;
    replica[NEW].removed_in = MEMBERSHIP(committed);
    if
    :: RULE(NEW_DIRECTORY_BOUNDS) ->
        replica[NEW].vote = entry[committed].leader;
        replica[NEW].tombstone = committed
    :: else
    fi
}

/* ---------------------------------------------------------------- Faults */

/* A leader sends an entry before it has synced it. Here it loses entry `e` and those after it. */
#define MAY_BE_UNSYNCED(c, e) (entry[e].leader == campaign[c].vote && !CONTAINS(committed, e))

inline lose_unsynced(c, e) {
    printf("leader %d crashes before it has synced entry %d\n", campaign[c].vote, e);
    step_down(campaign[c].sender);
    for (i : 1 .. last_entry) {
        replica[campaign[c].sender].log = (CONTAINS(e, i) && i != e -> i : replica[campaign[c].sender].log)
    }
}

#ifdef VICTIM
#define MAY_BE_DAMAGED(r) (r == VICTIM)
#else
#define MAY_BE_DAMAGED(r) true
#endif

inline begin_frame(r) {
    frame = WRITING;
    victim = r;
    vote_before_frame = replica[r].vote;
    log_before_frame = replica[r].log
}

#define HAS_WRITTEN (replica[victim].vote != vote_before_frame || replica[victim].log != log_before_frame)

/* ADR 38, "Detect the loss". A restart also raises the vote to that of the tombstone. */
inline lose_frame() {
    printf("replica %d is back at vote %d and log %d\n", victim, vote_before_frame, log_before_frame);
    step_down(victim);
    replica[victim].vote = vote_before_frame;
    raise_vote(victim, entry[replica[victim].tombstone].leader);
    replica[victim].log = log_before_frame;
    replica[victim].doubt = VOTES_AND_ENTRIES;

    frame = DAMAGED;
    vote_before_frame = 0;
    log_before_frame = 0;
    last_entry_at_crash = last_entry
}

/* ---------------------------------------------------------------- Learn what was lost (ADR 38) */

inline clear_survey() {
    survey.answered = 0;
    survey.bystanders = 0;
    survey.highest_vote = 0;
    survey.newest = 0;
    survey.has_read_log = false;
    survey.witnesses = 0;
    for (i : 1 .. 4) {
        survey.floor[i] = 0
    }
}

#define MAY_ANSWER(r, x) (CONNECTED(r, x) && !HAS(survey.answered, NODE(r)))

/* Rule 5. Only the second round's logs count, so they are all read after the answers without a log. */
#define MAY_ANSWER_WITHOUT_LOG(r, x) (MAY_ANSWER(r, x) && (!survey.has_read_log || !RULE(SECOND_ROUND)))

/* Rule 4. A bystander neither leads nor campaigns. A voter that is leaving becomes one when it learns of the commit. */
#define IS_BYSTANDER(r) (RULE(BYSTANDERS_HIDE_LOGS) && !IS_VOTER(r) && \
    (!IS_LEAVING(r) || (knows_commits && IS_COMMITTED_MEMBERSHIP(replica[r].log))))

/* Rule 3. Its floor is its tombstone, or the newest membership that it knows to be committed. */
inline answer_as_bystander(r, x) {
    printf("replica %d answers as a bystander\n", r);
    meet(r, x);
    step_down(r);
    survey.answered = survey.answered | BIT(NODE(r));
    survey.bystanders = survey.bystanders | BIT(r);

    survey.floor[NODE(r)] = (RULE(TOMBSTONE_IS_FLOOR) -> replica[r].tombstone : 0);
    found = OWN_MEMBERSHIP(r) - (OWN_MEMBERSHIP(r) > 0 && !IS_LEAVING(r));
    for (i : 1 .. last_entry) {
        if
        :: CONTAINS(replica[r].log, i) && entry[i].is_membership && MEMBERSHIP(i) == found &&
           REACHES(i, survey.floor[NODE(r)]) && RULE(MEMBERSHIP_IS_FLOOR) ->
            survey.floor[NODE(r)] = i
        :: else
        fi
    }
}

/* A node has no open replica after a deletion, and also while it stops. */
inline answer_without_replica(r, x) {
    printf("node %d answers that it has no replica\n", NODE(r));
    meet(r, x);
    step_down(r);
    survey.answered = survey.answered | BIT(NODE(r));
    survey.floor[NODE(r)] = NO_REPLICA
}

#define IS_SAME_RUN(a, b) (entry[a].leader == entry[b].leader && MEMBERSHIP(a) == MEMBERSHIP(b))

/* Any replica can answer in this way, because one of release 0.6.0 does so even as a bystander. */
inline answer_with_log(r, x) {
    printf("replica %d reports vote %d and log %d\n", r, replica[r].vote, replica[r].log);
    meet(r, x);
    survey.answered = survey.answered | BIT(NODE(r));
    survey.floor[NODE(r)] = (RULE(TOMBSTONE_IS_FLOOR) -> replica[r].tombstone : 0);

    /* The second round asks the bystanders again too. Votes only rise, so the earliest moment is the worst. */
    for (i : 0 .. NODE_COUNT) {
        found = (i == r || HAS(survey.bystanders, i)) && replica[i].vote > survey.highest_vote;
        survey.highest_vote = (found -> replica[i].vote : survey.highest_vote)
    }
    survey.bystanders = 0;
    survey.has_read_log = true;

    if
    :: REACHES(replica[r].log, survey.newest) ->
        survey.witnesses = (IS_SAME_RUN(replica[r].log, survey.newest) -> survey.witnesses : 0);
        survey.newest = replica[r].log
    :: else
    fi;
    if
    :: IS_SAME_RUN(replica[r].log, survey.newest) && !entry[replica[r].log].is_membership &&
       replica[r].vote == entry[survey.newest].leader ->
        survey.witnesses = survey.witnesses | BIT(NODE(r))
    :: else
    fi
}

/* `Survey::is_membership_established` */
#define SURVEYED MEMBERSHIP(survey.newest)
#define IS_ESTABLISHED (IS_QUORUM(survey.witnesses, SURVEYED) && \
    (HAS(VOTERS(SURVEYED), NODE_OF(entry[survey.newest].leader)) || !RULE(LEADER_IS_A_VOTER)))

/* Rules 1 to 3, as in `Survey::awaited_nodes`. */
inline find_whether_survey_is_complete() {
    nodes = (RULE(LEARNERS_ANSWER) -> MEMBERS(SURVEYED) : VOTERS(SURVEYED));
    nodes = (IS_ESTABLISHED || !RULE(EVERY_NODE_ANSWERS) -> nodes : BIT(NODE_COUNT + 1) - 2);
#if WITHOUT == EVERY_NODE_ANSWERS || WITHOUT == LEADER_IS_A_VOTER || WITHOUT == TOMBSTONE_IS_FLOOR
    /* It does not help to ask the node with the highest vote instead, as release 0.6.0 does. */
    nodes = nodes | (BIT(NODE_OF(survey.highest_vote)) & ~1);
#endif

    /* A survey without any log completes only in a new cluster, which the model does not have. */
    found = survey.newest != 0 && (nodes & ~survey.answered) == 0;
    for (i : 1 .. NODE_COUNT) {
        found = found && (!HAS(VOTERS(SURVEYED), i) ||
            (survey.floor[i] != NO_REPLICA && REACHES(survey.newest, survey.floor[i])))
    }
}

/* The function `adopt_bounds`. A later survey can only lower the log position. */
inline adopt_bounds(x, bounding_vote, position) {
    printf("replica %d adopts vote %d and position %d\n", x, bounding_vote, position);
    if
    :: replica[x].doubt == VOTES_AND_ENTRIES ->
        raise_vote(x, bounding_vote);
        replica[x].doubt = ENTRIES;
        last_entry_at_crash = 0;
        replica[x].up_to = position
    :: else ->
        replica[x].up_to = (REACHES(position, replica[x].up_to) -> replica[x].up_to : position)
    fi;
    end_doubt_if_refilled(x);
    clear_survey()
}

/* The nodes that have not answered yet do so now, except for the `silent` replicas. */
inline finish_survey(x, silent, are_older_releases) {
    for (k : 0 .. NODE_COUNT) {
        if
        :: !HAS(silent, k) && MAY_ANSWER_WITHOUT_LOG(k, x) && IS_BYSTANDER(k) && (!are_older_releases || k == x) ->
            answer_as_bystander(k, x)
        :: else
        fi
    }
    for (k : 0 .. NODE_COUNT) {
        if
        :: !HAS(silent, k) && MAY_ANSWER(k, x) -> answer_with_log(k, x)
        :: else
        fi
    }

    find_whether_survey_is_complete();
    if
    :: found ->
        survey_count = survey_count + (survey_count < SURVEYS);
        adopt_bounds(x, survey.highest_vote, survey.newest)
    :: else -> clear_survey()
    fi
}

#define IS_IN_DOUBT (frame == DAMAGED && replica[victim].doubt != NONE)
#define IS_SURVEYING (IS_IN_DOUBT && survey_count < SURVEYS)
#define HAS_NEW_COMMIT (IS_IN_DOUBT && replica[victim].doubt == VOTES_AND_ENTRIES && committed > last_entry_at_crash)

/* ---------------------------------------------------------------- Liveness */

#ifdef LIVENESS
hidden byte h, winner, top_term;

/*
 * Restarts every node, lets all messages arrive, and requires that the shard has a leader and no member in doubt. It
 * takes only steps of the model, in one fair order.
 */
inline check_doubt_ends(tears_all) {
    replica[OLD].exists = !replica[NEW].exists;
    clear_survey();
    top_term = 0;
    for (h : 0 .. NODE_COUNT) {
        step_down(h);
        replica[h].doubt = (replica[h].exists && (tears_all || replica[h].doubt != NONE) -> VOTES_AND_ENTRIES : NONE);
        replica[h].up_to = 0;
        top_term = (TERM_OF(replica[h].vote) > top_term -> TERM_OF(replica[h].vote) : top_term)
    }

    for (h : 0 .. NODE_COUNT) {
        if
        :: replica[h].doubt != NONE -> finish_survey(h, 0, false)
        :: else
        fi
    }

    /* Pre-votes let only a node campaign that can win. */
    winner = 5;
    for (h : 0 .. NODE_COUNT) {
        nodes = 0;
        for (k : 0 .. NODE_COUNT) {
            nodes = nodes | ((CONNECTED(k, h) && ACCEPTS_LOG(k, replica[h].log)) << NODE(k))
        }
        winner = (MAY_CAMPAIGN(h) && !IS_BYSTANDER(h) && IS_QUORUM(nodes, OWN_MEMBERSHIP(h)) -> h : winner)
    }
    assert(winner != 5);

    start_campaign(winner, top_term + 1);
    for (h : 0 .. NODE_COUNT) {
        if
        :: MAY_VOTE(h, last_campaign) -> grant_vote(h, last_campaign)
        :: else
        fi
    }
    assert(MAY_WIN(last_campaign));
    win(last_campaign);

    for (h : 0 .. NODE_COUNT) {
        if
        :: replica[h].exists && HAS(MEMBERS(MEMBERSHIP(last_entry)), NODE(h)) && h != winner ->
            assert(MAY_FOLLOW(h, last_campaign));
            follow(h, last_campaign, last_entry, false);
            assert(replica[h].doubt == NONE)
        :: else
        fi
    }
    assert(committed == last_entry)
}
#endif

/* ---------------------------------------------------------------- Steps */

/* Gives `variable` each value up to `last` that meets `condition`. Abandons the step if there is none. */
#define OPTION(variable, n) :: HAS(choices, n) -> variable = n
#define CHOOSE(variable, last, condition) \
    d_step { choices = 0; for (variable : 0 .. last) { choices = choices | ((condition) << variable) }; skip }; \
    if OPTION(variable, 0) OPTION(variable, 1) OPTION(variable, 2) OPTION(variable, 3) OPTION(variable, 4) \
    OPTION(variable, 5) OPTION(variable, 6) OPTION(variable, 7) OPTION(variable, 8) OPTION(variable, 9) \
    OPTION(variable, 10) OPTION(variable, 11) :: else -> goto done fi

#define REPLICA(condition) CHOOSE(r, NODE_COUNT, replica[r].exists && condition)
#define CAMPAIGN(condition) CHOOSE(c, last_campaign, condition)
#define ENTRY(condition) CHOOSE(e, last_entry, e != 0 && condition)
#define EITHER(variable) if :: variable = 0 :: variable = 1 fi
#define DO(action) d_step { action; skip }

inline forget_what_no_step_needs() {
    r = 0;
    c = 0;
    e = 0;
    choices = 0;
    knows_commits = false;

    if
    :: frame == DAMAGED && !IS_IN_DOUBT ->
        victim = 0;
        survey_count = 0;
        clear_survey()
    :: else
    fi
}

init {
    /* One of the voters leads, and every member has its first entry. */
    atomic {
#ifdef LEADER
        r = LEADER;
#else
        select(r : 1 .. 3);
#endif
        skip;
        d_step {
            plan();
            entry[0].path = BIT(0);
            entry[1].path = BIT(0) | BIT(1);
            entry[1].leader = VOTE(1, r);
            entry[1].membership = 1;
            last_entry = 1;
            committed = 1;

            campaign[0].sender = r;
            campaign[0].vote = VOTE(1, r);
            campaign[0].log = 1;
            campaign[0].has_won = true;
            campaign[0].is_active = true;

            for (i : 1 .. NODE_COUNT) {
                replica[i].exists = true;
                replica[i].log = HAS(MEMBERS(1), i);
                replica[i].vote = entry[replica[i].log].leader
            }
            r = 0
        }
    }

    do
    :: atomic {
        if
        /* Raft */
        :: last_campaign < ELECTIONS -> REPLICA(MAY_CAMPAIGN(r)); DO(start_campaign(r, TERM_OF(replica[r].vote) + 1))
        :: CAMPAIGN(!campaign[c].has_won); REPLICA(MAY_VOTE(r, c)); DO(grant_vote(r, c))
        :: CAMPAIGN(MAY_WIN(c)); DO(win(c))
        :: write_count < WRITES -> CAMPAIGN(IS_LEADER(c)); DO(write_count++; append(c, MEMBERSHIP(campaign[c].log)))
        :: CAMPAIGN(campaign[c].has_won); REPLICA(MAY_FOLLOW(r, c)); DO(find_entries_sent(r, c)); ENTRY(MAY_ARRIVE(r, e));
            if
            :: DO(follow(r, c, e, false))
            :: MAY_TRUNCATE(r, c, e) -> DO(follow(r, c, e, true))
            fi

        /* Membership changes and the rejoin */
        :: CAMPAIGN(MAY_CHANGE_MEMBERSHIP(c)); DO(change_membership(c))
        :: !MAY_REJOIN && MEMBERSHIP(committed) > 1 -> CAMPAIGN(IS_CONFIRMED(c)); REPLICA(IS_REMOVED(r)); DO(delete_replica(r))
        :: MAY_ADMIT -> DO(admit())

        /* Faults */
        :: restart_count < RESTARTS -> CAMPAIGN(IS_LEADER(c)); ENTRY(MAY_BE_UNSYNCED(c, e));
            DO(restart_count++; lose_unsynced(c, e))
        :: frame == INTACT -> REPLICA(MAY_BE_DAMAGED(r)); DO(begin_frame(r))
        :: frame == WRITING && HAS_WRITTEN -> DO(lose_frame())

        /* The two sources of a doubt's bounds */
        :: IS_SURVEYING && SIZE(survey.answered) < EARLY -> REPLICA(r != victim && MAY_ANSWER(r, victim));
            knows_commits = true;
            if
            :: MAY_ANSWER_WITHOUT_LOG(r, victim) && IS_BYSTANDER(r) -> DO(answer_as_bystander(r, victim))
            :: MAY_ANSWER_WITHOUT_LOG(r, victim) && HAS(CHANGING_NODES, NODE(r)) -> DO(answer_without_replica(r, victim))
            :: DO(answer_with_log(r, victim))
            fi
        :: IS_SURVEYING -> select(c : 0 .. 31); /* The set of silent replicas */
            if
            :: HAS(c, victim) || (c & ~EXISTING_REPLICAS) != 0 || SIZE(c) > NODE_COUNT - 2 -> goto done
            :: else
            fi;
            if
            :: DO(finish_survey(victim, c, false))
            :: PLAN != FIXED -> DO(finish_survey(victim, c, true))
            :: MEMBERSHIP(committed) > 1 -> DO(knows_commits = true; finish_survey(victim, c, false))
            fi
        :: HAS_NEW_COMMIT -> DO(adopt_bounds(victim, entry[committed].leader, committed))
#ifdef LIVENESS

        :: EITHER(knows_commits); EITHER(r); DO(check_doubt_ends(r)); break
#endif
        fi;
done:   skip;
        DO(forget_what_no_step_needs())
    }
    od
}
