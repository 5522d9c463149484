/* Checks the ABI of libkvd.so.0: its functions exist and its structs keep their sizes.
 * New data gets a new function; see docs/adr/0011-libkvd.md. */
#include <kvd.h>
#include <stdio.h>

#if defined(__LP64__)
#define SIZE(name, size) _Static_assert(sizeof(struct name) == (size), #name)
SIZE(kvd_error, 520);
SIZE(kvd_bytes, 16);
SIZE(kvd_keys, 40);
SIZE(kvd_kv, 64);
SIZE(kvd_fence, 24);
SIZE(kvd_options, 96);
SIZE(kvd_result, 40);
SIZE(kvd_get_options, 32);
SIZE(kvd_put_options, 48);
SIZE(kvd_delete_options, 40);
SIZE(kvd_txn_result, 32);
SIZE(kvd_event, 80);
SIZE(kvd_news, 592);
SIZE(kvd_watch_options, 40);
SIZE(kvd_lease_options, 48);
SIZE(kvd_lease_state, 40);
SIZE(kvd_lease_ids, 16);
SIZE(kvd_lock_options, 64);
SIZE(kvd_hold, 128);
SIZE(kvd_lock_summary, 40);
SIZE(kvd_locks, 32);
SIZE(kvd_lock_line, 64);
SIZE(kvd_campaign_options, 40);
SIZE(kvd_change, 32);
SIZE(kvd_cache_options, 24);
SIZE(kvd_file, 24);
SIZE(kvd_files, 40);
SIZE(kvd_config_options, 80);
#endif

typedef void (*function)(void);

#define F(name) (function)(name)

static const function functions[] = {
    F(kvd_cache_close),
    F(kvd_cache_get),
    F(kvd_cache_open),
    F(kvd_cache_revision),
    F(kvd_cache_stale_ms),
    F(kvd_cache_wait),
    F(kvd_campaign),
    F(kvd_candidate_fence),
    F(kvd_candidate_key),
    F(kvd_candidate_lease),
    F(kvd_candidate_left_ms),
    F(kvd_candidate_proclaim),
    F(kvd_candidate_resign),
    F(kvd_close),
    F(kvd_code_name),
    F(kvd_config_close),
    F(kvd_config_files),
    F(kvd_config_open),
    F(kvd_delete),
    F(kvd_discover),
    F(kvd_files_free),
    F(kvd_files_get),
    F(kvd_get),
    F(kvd_leader),
    F(kvd_lease_adopt),
    F(kvd_lease_close),
    F(kvd_lease_get),
    F(kvd_lease_grant),
    F(kvd_lease_id),
    F(kvd_lease_ids_free),
    F(kvd_lease_leave),
    F(kvd_lease_left_ms),
    F(kvd_lease_list),
    F(kvd_lease_open),
    F(kvd_lease_renew),
    F(kvd_lease_revoke),
    F(kvd_lease_state_free),
    F(kvd_lease_ttl_s),
    F(kvd_lock_acquire),
    F(kvd_lock_fence),
    F(kvd_lock_force_release),
    F(kvd_lock_inspect),
    F(kvd_lock_key),
    F(kvd_lock_lease),
    F(kvd_lock_left_ms),
    F(kvd_lock_line_free),
    F(kvd_lock_list),
    F(kvd_lock_release),
    F(kvd_lock_revision),
    F(kvd_lock_token),
    F(kvd_locks_free),
    F(kvd_observe),
    F(kvd_observer_close),
    F(kvd_open),
    F(kvd_put),
    F(kvd_result_free),
    F(kvd_txn_commit),
    F(kvd_txn_delete),
    F(kvd_txn_fence),
    F(kvd_txn_free),
    F(kvd_txn_get),
    F(kvd_txn_if),
    F(kvd_txn_if_value),
    F(kvd_txn_new),
    F(kvd_txn_put),
    F(kvd_txn_result_free),
    F(kvd_use_password_file),
    F(kvd_use_token_file),
    F(kvd_version),
    F(kvd_watch_ask_progress),
    F(kvd_watch_close),
    F(kvd_watch_next),
    F(kvd_watch_open),
    F(kvd_watch_revision),
};

int main(void)
{
    printf("%zu functions\n", sizeof(functions) / sizeof(functions[0]));
    return 0;
}
