/* A member: builds everything in order and tears it down in reverse. Nothing below it
 * knows libuv; the rim (main.c and env_uv.c in the daemon, tests/sim in the simulation)
 * owns the real loop and calls node_turn after whatever arrived, or when the deadline has
 * come. */
#ifndef KVD_NODE_NODE_H
#define KVD_NODE_NODE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "node/config/config.h"

struct metrics;
struct node;

/* Opens the data directory (made when missing, locked; refused when it belongs to another
 * cluster or member or was written by a newer version), state machine and log, binds the
 * listeners. On failure nothing on disk was changed and err is one line that says what is
 * wrong and what to do. */
int node_open(struct node **out, const struct config *config, struct env *env,
              struct err *err);

/* The same in steps, for a state that takes long to read: begin, then load on any thread
 * while node_wait answers the pages on the loop, then finish. After a failure of the
 * latter two the node is to be closed. One that joins a cluster first asks who it is, as
 * long as node_joins says so: then load only when it does no more. node_joins is also
 * true while --force-new-cluster asks whether the other members are running. */
int node_begin(struct node **out, const struct config *config, struct env *env,
               struct err *err);
bool node_joins(const struct node *node);
int node_load(struct node *node, struct err *err);
void node_wait(struct node *node); /* once a turn, about once a second at least */
int node_finish(struct node *node, struct err *err);

/* One turn (turn.c): the fixed order of work. */
void node_turn(struct node *node);

/* env_mono_ms at which node_turn wants to be called although nothing arrived. */
uint64_t node_deadline_ms(const struct node *node);

/* It has caught up with the others, and serves; stays true. */
bool node_ready(const struct node *node);

/* It has done what it can by itself: it is ready, or waits for others to be started. */
bool node_started(const struct node *node);

/* What it does or waits for, as a person reads it. */
#define NODE_TEXT_MAX 64
void node_describe(const struct node *node, char text[NODE_TEXT_MAX]);

/* A rough estimate of the memory that this member may release. After node_finish. */
uint64_t node_held_bytes(const struct node *node);

/* Counters of this member, for the rim to add to and to show. */
struct metrics *node_metrics(struct node *node);

/* SIGHUP. Whoever rotates logs has moved the file of --audit-log away: begins a new one.
 * Reads --token-issuers again. */
void node_reopen_files(struct node *node);

/* Graceful stop: hands leadership over, says goodbye to clients, drains; at most 5 s. */
void node_stop(struct node *node);
bool node_stopped(const struct node *node);

/* Frees everything, at once. Jobs under way must have ended: see node_idle. */
bool node_idle(const struct node *node);
void node_close(struct node *node);

/* node_close that reports a failed write or sync of the database. */
int node_close_checked(struct node *node, struct err *err);

/* Planted bugs, for tests only: see raftlog_set_plants and kv_set_plants. */
void node_set_plants(struct node *node, unsigned log_plants, unsigned kv_plants);
void node_set_liveness_bugs(struct node *node, unsigned bugs); /* enum liveness_bug */
void node_set_lease_bugs(struct node *node, unsigned bugs);    /* enum lease_bug */

/* For tests only: see watch_set_ring, kv_set_lock_steps, snapshot_send_set_chunk,
 * proposals_set_pause. */
void node_set_watch_ring(struct node *node, size_t bytes);
void node_set_lock_steps(struct node *node, size_t steps);
void node_set_state_chunk(struct node *node, size_t bytes);
void node_set_pause(struct node *node, size_t steps);

#endif
