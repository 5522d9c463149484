/* The releases and the hosts of test_model.c, and the files that the hosts should have.
 */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_WORLD_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_WORLD_H

#include <criterion/criterion.h>
#include <inttypes.h>
#include <signal.h>

#include "cli/files/folder_swap.h"
#include "tests/unit/cli/reload/model_children.h"
#include "tests/unit/cli/reload/model_cluster.h"

#define FIXED      1000000 /* from this seed on: fixed runs, with the failing operation */
#define RETRIED_MS 600000

enum layer {
    LAYER_NONE,
    LAYER_PLAIN,
    LAYER_RELEASES,
};

static struct {
    int seed;
    enum layer layers[2];
    char folder[40];
    int n_releases;
    int previous;       /* the release of /app before the last one */
    const char *canary; /* the pointer that publish sets instead of the default one */
    int64_t saved_rev;  /* for a restore */
    bool edited;        /* since the last release */
    bool ever_stuck;    /* a restore may bring back what needed a switch */
    int64_t edited_ms;
    struct files wanted;
    int64_t
        wrong_ms; /* since then the report is green although `wanted` is not installed */
} w;

static char abort_text[] = "aborted; SEED=0000000 repeats the run\n";

static void require(bool condition, const char *what)
{
    if (!condition) {
        struct files found = files_in(here()->into);

        folder_remove(w.folder);
        cr_assert_fail("SEED=%d at %" PRId64 " ms: %s; wanted %s found %s", w.seed,
                       now_ms, what, w.wanted.text, found.text);
    }
}

/* ---- what a host should have ---- */

struct name {
    char text[48];
};

static struct name join(const char *a, const char *b)
{
    struct name name;

    snprintf(name.text, sizeof(name.text), "%s%s", a, b);
    return name;
}

static struct name base_of(size_t layer)
{
    return w.layers[layer] == LAYER_RELEASES
               ? join(find(join(here()->prefixes[layer], "/current").text)->value, "")
               : join(here()->prefixes[layer], "/");
}

/* A file that is deleted from a release still belongs to it. */
static const char *source_of(size_t layer, const char *path)
{
    struct name key = join(base_of(layer).text, path);
    const struct change *found = find(key.text);

    for (size_t i = 0; i < cluster.n && w.layers[layer] == LAYER_RELEASES; i++) {
        if (found == NULL && strcmp(history[i].key, key.text) == 0) {
            found = &history[i];
        }
    }
    return found != NULL ? found->value : NULL;
}

static struct files rendering(void)
{
    const struct change *a = find("/db/a");
    const struct change *b = find("/db/b");
    const char *optional = b != NULL ? b->value : "none";
    struct files files = {""};

    add_file(&files, "main", source_of(0, "main"));
    if (source_of(0, "db.kvt") != NULL) {
        add_file(&files, "db", join(a != NULL ? a->value : "missing", optional).text);
    }
    if (source_of(0, "secret.kvt.enc") != NULL) {
        add_file(&files, "secret", optional);
    }
    if (w.layers[1] != LAYER_NONE && source_of(1, "extra") != NULL) {
        add_file(&files, "extra", source_of(1, "extra"));
    }
    return files;
}

/* ---- releases ---- */

/* Returns the number of the layer's release, or 0. */
static int release_of(size_t layer)
{
    const struct change *pointer = find(join(here()->prefixes[layer], "/current").text);

    return pointer != NULL ? (int)strtol(strrchr(pointer->value, 'r') + 1, NULL, 10) : 0;
}

static void switch_to(size_t layer, int number)
{
    const char *prefix = here()->prefixes[layer];
    char key[48], value[80];

    snprintf(key, sizeof(key), "%s/current.log/%06" PRId64, prefix, cluster.rev);
    snprintf(value, sizeof(value), "{\"steps\":[{\"from\":\"r%d\",\"to\":\"r%d\"}]}",
             release_of(layer), number);
    change_key(key, value);
    snprintf(value, sizeof(value), "%s/releases/r%d/", prefix, number);
    change_key(join(prefix, "/current").text, value);
}

static void add_source(const char *base, const char *path, const char *content,
                       struct release_sum *sum)
{
    change_key(join(base, path).text, content);
    release_sum_add(sum, slice_str(path), slice_str(content));
}

static void publish(size_t layer, const char *flaw)
{
    const struct filter_options *filter = &here()->options.filter;
    bool releases = w.layers[layer] == LAYER_RELEASES;
    char id[48], content[48], text[RELEASE_SUM_TEXT], manifest[120];
    struct release_sum sum;
    struct name base;
    int n = 1;

    snprintf(id, sizeof(id), "%s/releases/r%d", here()->prefixes[layer], ++w.n_releases);
    snprintf(content, sizeof(content), "r%d%s", w.n_releases, flaw);
    base = join(releases ? id : here()->prefixes[layer], "/");
    release_sum_begin(&sum);
    if (layer == 0 && filter->render && (w.seed >= FIXED || draw(6) != 0)) {
        add_source(base.text, "db.kvt", "{{/db/a}}{{/db/b|none}}", &sum);
        n++;
    }
    add_source(base.text, layer == 0 ? "main" : "extra", content, &sum);
    if (layer == 0 && filter->n_pipes > 0) {
        add_source(base.text, "secret.kvt.enc", "{{/db/b|none}}", &sum);
        n++;
    }
    release_sum_end(&sum, text);
    if (releases) {
        snprintf(manifest, sizeof(manifest), "{\"files\":%d,\"sha256\":\"%s\"}", n, text);
        change_key(join(id, ".json").text, manifest);
    }
    if (releases && w.canary != NULL) {
        change_key(w.canary, base.text);
    } else if (releases) {
        switch_to(layer, w.n_releases);
    }
    commit();
    w.ever_stuck |= w.edited || here()->blamed;
    w.edited = here()->blamed = false;
    here()->n_unjust = 0;
}

/* ---- hosts ---- */

/* The service manager. */
static void *run_service(void *unused)
{
    static const char *command[] = {"program", NULL};
    struct session session = {.child = command};
    struct machine *m = here();

    running->on_host = true;
    while (!m->ending) {
        struct err err = {0};
        enum exit_code code = reload_run(&session, &m->options, &err);

        fprintf(stderr, "[%" PRId64 "] %s: exit %d: %s\n", now_ms, m->name, code,
                err.text);
        CHECK(!m->processes[PROGRAM_PID].alive);
        m->seen = (struct files){""};
        cluster.muted_ms = now_ms;
        cluster.inherited = true;
        pause_ms(m->ending ? 0 : 3000);
    }
    return NULL;
}

static void start_host(void)
{
    here()->ending = false;
    pthread_create(&here()->service, NULL, run_service, NULL);
}

static void stop_host(void)
{
    struct machine *m = here();

    fprintf(stderr, "[%" PRId64 "] %s: SIGTERM\n", now_ms, m->name);
    m->ending = true;
    m->signal = SIGTERM;
    wake(&m->signal);
    pthread_join(m->service, NULL);
    m->signal = 0;
}

/* The cluster does not learn of this stop, so the reports remain. */
static void cut_power(void)
{
    faults.offline[running->host] = true;
    stop_host();
    faults.offline[running->host] = false;
    here()->cut_ms = now_ms;
}

static void stop_host_or_cut_power(void)
{
    if (draw(2) == 0) {
        stop_host();
    } else {
        cut_power();
    }
}

static void wipe(void)
{
    folder_remove(here()->run);
    mkdir(here()->run, 0755);
}

static void prepare_host(size_t i)
{
    struct machine *m = &machines[i];

    running->host = i;
    snprintf(m->name, sizeof(m->name), "h%c", (char)('0' + i));
    snprintf(m->run, sizeof(m->run), "%s/run%c", w.folder, (char)('0' + i));
    snprintf(m->into, sizeof(m->into), "%s/run%c/conf", w.folder, (char)('0' + i));
    snprintf(m->backup, sizeof(m->backup), "%s/backup", w.folder);
    m->prefixes[0] = "/app";
    m->prefixes[1] = "/top";
    wipe();
}

static void begin_world(int seed)
{
    memset(&w, 0, sizeof(w));
    memset(&cluster, 0, sizeof(cluster));
    memset(machines, 0, sizeof(machines));
    memset(&faults, 0, sizeof(faults));
    before_program_reads = NULL;
    w.seed = seed;
    snprintf(abort_text, sizeof(abort_text), "aborted; SEED=%07d repeats the run\n",
             seed);
    random_state = seed < FIXED ? (uint64_t)seed << 32 : 0;
    now_ms = w.wrong_ms = 1000000;
    mkdir("build", 0777);
    snprintf(w.folder, sizeof(w.folder), "%s/kvd-model-XXXXXX",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "build");
    cr_assert_not_null(mkdtemp(w.folder));
    put("/db/a", "one");
}

#endif
