#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/metrics/trace_queue.h"
#include "node/metrics/trace_spans.h"

#define SECOND  UINT64_C(1000000000)
#define SAMPLED "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

static struct config config;
static struct trace_settings settings;
static struct trace_queue queue;
static struct err err;

static void setup(void)
{
    static char *no_variables[] = {NULL};

    environ = no_variables;
    config = (struct config){.name = (char *)"m1", .tracing.enabled = true};
}

static void teardown(void)
{
    trace_queue_close(&queue);
    trace_settings_close(&settings);
}

TestSuite(traces, .init = setup, .fini = teardown);

static int resolve(void)
{
    trace_settings_close(&settings);
    return trace_settings_open(&settings, &config, &err);
}

/* Returns how many of n requests were queued. Each has all stages and the longest texts.
 */
static size_t offer(size_t n, const char *traceparent, uint64_t now_ns)
{
    const struct stage_times times = {
        .entered = (1U << STAGE_NSTAGES) - 1, .leader = 1, .peer = 2};
    size_t before = trace_queue_len(&queue);

    for (size_t i = 0; i < n; i++) {
        struct trace_record *record =
            trace_queue_sample(&queue, traceparent, &times, now_ns);

        if (record != NULL) {
            record->service = "etcdserverpb.Maintenance";
            record->method = "UserRevokeRolePermission";
            record->grpc_code = 4;
            (void)snprintf(record->client, sizeof(record->client), "[::1]:65535");
            memset(record->keys, 'k', TRACE_KEYS_MAX - 1);
            record->keys[TRACE_KEYS_MAX - 1] = '\0';
            trace_queue_push(&queue);
        }
    }
    return trace_queue_len(&queue) - before;
}

Test(traces, addresses_resolve_as_in_etcd_and_the_otlp_specification)
{
    static const struct {
        const char *option;
        const char *variable;
        const char *insecure;
        const char *authority;
        bool tls;
    } cases[] = {
        {NULL, "", "", "localhost:4317", false},
        {"a:1", "https://b:2", "", "a:1", false},
        {"a:1", "", "false", "a:1", true},
        {"dns:///a:1", "", "", "a:1", false},
        {"unix:///run/otel.sock", "", "", "localhost", false},
        {NULL, "b:2", "", "b:2", true},
        {NULL, "b:2", "TRUE", "b:2", false},
        {NULL, "https://b/", "true", "b:443", true},
        {NULL, "http://[::1]", "", "[::1]:80", false},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        config.tracing.address = (char *)cases[i].option;
        cr_assert_eq(setenv("OTEL_EXPORTER_OTLP_ENDPOINT", cases[i].variable, 1), 0);
        cr_assert_eq(setenv("OTEL_EXPORTER_OTLP_INSECURE", cases[i].insecure, 1), 0);

        cr_assert_eq(resolve(), 0, "%zu: %s", i, err.text);
        cr_assert_str_eq(settings.authority, cases[i].authority);
        cr_assert_eq(settings.tls, cases[i].tls, "%zu", i);
    }
}

Test(traces, an_invalid_variable_is_named_without_its_secrets)
{
    static const char *const cases[][2] = {
        {"OTEL_EXPORTER_OTLP_ENDPOINT", "https://me:secret@b:2"},
        {"OTEL_EXPORTER_OTLP_ENDPOINT", "http://b:4318/v1/traces"},
        {"OTEL_EXPORTER_OTLP_HEADERS", "a=b,secret"},
        {"OTEL_EXPORTER_OTLP_HEADERS", "a=secret%0d%0ab"},
        {"OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"},
        {"OTEL_TRACES_SAMPLER", "xray"},
        {"OTEL_BSP_MAX_QUEUE_SIZE", "0"},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        cr_assert_eq(setenv(cases[i][0], cases[i][1], 1), 0);

        cr_assert_eq(resolve(), ERR_INVALID, "%zu", i);
        cr_assert_not_null(strstr(err.text, cases[i][0]), "%s", err.text);
        cr_assert_null(strstr(err.text, "secret"), "%s", err.text);
        cr_assert_eq(unsetenv(cases[i][0]), 0);
    }
}

Test(traces, callers_get_a_limited_number_of_traces_each_second)
{
    config.tracing.sampling_rate = (char *)"500000";
    cr_assert_eq(setenv("OTEL_BSP_MAX_QUEUE_SIZE", "5000", 1), 0);
    cr_assert_eq(resolve(), 0);
    cr_assert_eq(trace_queue_open(&queue, &settings, 1, &err), 0);

    cr_assert_eq(offer(TRACE_CALLERS_PER_S + 7, SAMPLED, SECOND), TRACE_CALLERS_PER_S);
    cr_assert_eq(queue.dropped_spans, UINT64_C(7) * (1 + STAGE_NSTAGES));
    cr_assert_float_eq(offer(1000, "", SECOND), 500, 60);
    cr_assert_eq(offer(1, SAMPLED, 2 * SECOND), 1);
}

Test(traces, the_largest_batch_fits_the_default_limit_of_a_collector)
{
    struct arena arena = {.max = TRACE_SPANS_ARENA};
    size_t n_spans = 0;

    config.tracing.sampling_rate = (char *)"2000000";
    cr_assert_eq(setenv("OTEL_BSP_MAX_QUEUE_SIZE", "9999", 1), 0);
    cr_assert_eq(setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "9999", 1), 0);
    cr_assert_eq(resolve(), 0);
    cr_assert_eq(trace_queue_open(&queue, &settings, 1, &err), 0);
    cr_assert_eq(offer(10000, SAMPLED, SECOND), 9999);

    cr_assert_lt(
        trace_spans_encode(&queue, settings.batch_size, SECOND, &arena, &n_spans).len,
        4 * MIB);
    cr_assert_eq(n_spans, (size_t)settings.batch_size * (1 + STAGE_NSTAGES));
    arena_close(&arena);
}
