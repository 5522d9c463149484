#include "node/config/trace_settings.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/minmax.h"
#include "base/number.h"
#include "base/utf8.h"
#include "node/config/config_url.h"
#include "wire/percent.h"
#include "wire/wire.h"

#define TEXT_MAX    512
#define WAIT_MAX_MS 3600000
#define QUEUE_MAX   65536
#define BATCH_MAX   2048 /* keeps a request below the 4 MiB that collectors accept */

/* An empty variable counts as unset. */
static const char *variable(const char *name)
{
    const char *text = getenv(name);

    return text != NULL && text[0] != '\0' ? text : NULL;
}

static const char *otlp_variable(const char *suffix)
{
    char name[TEXT_MAX];

    (void)snprintf(name, sizeof(name), "OTEL_EXPORTER_OTLP_TRACES_%s", suffix);
    if (variable(name) == NULL) {
        (void)snprintf(name, sizeof(name), "OTEL_EXPORTER_OTLP_%s", suffix);
    }
    return variable(name);
}

static bool equals(const char *text, const char *word)
{
    return text != NULL && strcasecmp(text, word) == 0;
}

static const char *either(const char *first, const char *second)
{
    return first != NULL ? first : second;
}

/* A number above max counts as max. */
static int read_number(const char *name, const char *text, uint32_t min, uint32_t max,
                       uint32_t *out, struct err *err)
{
    uint64_t value = *out;

    if (text != NULL && (!number_parse(text, &value) || value < min)) {
        return err_set(err, ERR_INVALID, "%s=%s: must be a number from %u to %u", name,
                       text, min, max);
    }
    *out = (uint32_t)u64_min(value, max);
    return 0;
}

/* As in etcd, the option's host:port is unencrypted by default. The variable's is not. */
static int read_address(struct trace_settings *out, const char *option, struct err *err)
{
    const char *text = either(option, otlp_variable("ENDPOINT"));
    const char *insecure = otlp_variable("INSECURE");
    bool secure = insecure != NULL ? !equals(insecure, "true")
                                   : text != option || out->ca_file != NULL;
    const char *scheme = secure ? "https://" : "http://";
    char address[CONFIG_URL_ADDRESS_MAX];
    char url[TEXT_MAX];
    bool is_unix;
    size_t len;

    text = either(text, "localhost:4317");
    text += strncmp(text, "dns:///", 7) == 0 ? 7 : 0;
    is_unix = address_find_path(text, &out->tls) != NULL;
    (void)snprintf(url, sizeof(url) - sizeof(":443"), "%s%s",
                   is_unix || strstr(text, "://") != NULL ? "" : scheme, text);
    len = strlen(url);
    if (!is_unix && url[len - 1] == '/') {
        url[--len] = '\0';
    }
    if (!is_unix && (strchr(url, ':') == strrchr(url, ':') || url[len - 1] == ']')) {
        (void)snprintf(url + len, sizeof(url) - len, ":%d", url[4] == 's' ? 443 : 80);
    }
    if (config_url_parse(url, address, &out->tls, err) != 0 ||
        address_parse(&out->address, address, err) != 0) {
        return err_prefix(err, ERR_INVALID, "%s",
                          option != NULL ? "--distributed-tracing-address"
                                         : "OTEL_EXPORTER_OTLP_ENDPOINT");
    }
    out->authority = arena_text(&out->arena, is_unix ? "localhost" : address);
    return 0;
}

static int read_sampler(struct trace_settings *out, const char *option, struct err *err)
{
    const char *name = either(variable("OTEL_TRACES_SAMPLER"), "parentbased_always_off");
    const char *argument = either(variable("OTEL_TRACES_SAMPLER_ARG"), "1");
    char *end = NULL;
    double ratio = strtod(argument, &end);

    out->parent_based = option != NULL || strncasecmp(name, "parentbased_", 12) == 0;
    if (option != NULL) {
        return read_number("--distributed-tracing-sampling-rate", option, 0,
                           TRACE_RATE_ALL, &out->rate, err);
    }
    name += out->parent_based ? 12 : 0;
    if (equals(name, "always_on") || equals(name, "always_off")) {
        out->rate = equals(name, "always_on") ? TRACE_RATE_ALL : 0;
    } else if (!equals(name, "traceidratio")) {
        return err_set(err, ERR_INVALID,
                       "OTEL_TRACES_SAMPLER: must be always_on, always_off or "
                       "traceidratio, with or without the prefix parentbased_");
    } else if (*end == '\0' && ratio >= 0 && ratio <= 1) {
        out->rate = (uint32_t)(ratio * TRACE_RATE_ALL + 0.5);
    } else {
        return err_set(err, ERR_INVALID, "OTEL_TRACES_SAMPLER_ARG: must be from 0 to 1");
    }
    return 0;
}

/* False: the list is full. */
static bool set_pair(const char **pairs, size_t max, const char *name, const char *value)
{
    size_t i = 0;

    while (pairs[i] != NULL && strcmp(pairs[i], name) != 0) {
        i += 2;
    }
    if (i < 2 * max && value != NULL) {
        pairs[i] = name;
        pairs[i + 1] = value;
    }
    return i < 2 * max;
}

static char *trim(char *text)
{
    for (size_t len = strlen(text); len > 0 && text[len - 1] == ' ';) {
        text[--len] = '\0';
    }
    return text + strspn(text, " ");
}

/* Reads name=value,name=value with percent-encoded values. Errors quote nothing, because
 * headers hold credentials. */
static int read_pairs(struct trace_settings *out, const char **pairs, const char *text,
                      struct err *err)
{
    bool are_headers = pairs == out->headers;
    size_t max = are_headers ? WIRE_METADATA_MAX : TRACE_PAIRS_MAX;
    char *rest = text != NULL ? arena_text(&out->arena, text) : NULL;

    while (rest != NULL && rest[0] != '\0') {
        char *encoded = strsep(&rest, ",");
        char *name = trim(strsep(&encoded, "="));
        char *value = encoded != NULL ? arena_text(&out->arena, encoded) : NULL;

        for (char *at = name; are_headers && *at != '\0'; at++) {
            *at = (char)tolower((unsigned char)*at);
        }
        if (value != NULL) {
            percent_decode(slice_str(trim(encoded)), value, strlen(value) + 1);
        }
        if (value == NULL || name[0] == '\0' ||
            (are_headers && strpbrk(value, "\r\n") != NULL) ||
            !set_pair(pairs, max, name, value)) {
            return err_set(err, ERR_INVALID,
                           "%s: must be at most %zu comma-separated name=value pairs",
                           are_headers ? "OTEL_EXPORTER_OTLP_HEADERS"
                                       : "OTEL_RESOURCE_ATTRIBUTES",
                           max);
        }
    }
    return 0;
}

static int read_resource(struct trace_settings *out, const struct config *config,
                         struct err *err)
{
    const char **pairs = out->resource;
    int rc;

    set_pair(pairs, TRACE_PAIRS_MAX, "service.name", "etcd");
    set_pair(pairs, TRACE_PAIRS_MAX, "service.instance.id", config->name);
    set_pair(pairs, TRACE_PAIRS_MAX, "service.version", KVD_VERSION);
    rc = read_pairs(out, pairs, variable("OTEL_RESOURCE_ATTRIBUTES"), err);
    set_pair(pairs, TRACE_PAIRS_MAX, "service.name",
             either(config->tracing.service_name, variable("OTEL_SERVICE_NAME")));
    set_pair(pairs, TRACE_PAIRS_MAX, "service.instance.id", config->tracing.instance_id);
    for (; rc == 0 && *pairs != NULL; pairs++) {
        if (!utf8_valid(slice_str(*pairs))) {
            rc = err_set(err, ERR_INVALID, "a resource attribute is not valid UTF-8");
        }
    }
    return rc;
}

static int read_limits(struct trace_settings *out, struct err *err)
{
    if (read_number("OTEL_EXPORTER_OTLP_TIMEOUT", otlp_variable("TIMEOUT"), 1,
                    WAIT_MAX_MS, &out->timeout_ms, err) != 0 ||
        read_number("OTEL_BSP_SCHEDULE_DELAY", variable("OTEL_BSP_SCHEDULE_DELAY"), 1,
                    WAIT_MAX_MS, &out->delay_ms, err) != 0 ||
        read_number("OTEL_BSP_MAX_QUEUE_SIZE", variable("OTEL_BSP_MAX_QUEUE_SIZE"), 1,
                    QUEUE_MAX, &out->queue_size, err) != 0) {
        return ERR_INVALID;
    }
    return read_number(
        "OTEL_BSP_MAX_EXPORT_BATCH_SIZE", variable("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"), 1,
        (uint32_t)u64_min(out->queue_size, BATCH_MAX), &out->batch_size, err);
}

int trace_settings_open(struct trace_settings *out, const struct config *config,
                        struct err *err)
{
    *out = (struct trace_settings){
        .enabled = config->tracing.enabled &&
                   !equals(variable("OTEL_SDK_DISABLED"), "true") &&
                   !equals(variable("OTEL_TRACES_EXPORTER"), "none"),
        .ca_file = otlp_variable("CERTIFICATE"),
        .cert_file = otlp_variable("CLIENT_CERTIFICATE"),
        .key_file = otlp_variable("CLIENT_KEY"),
        .timeout_ms = 10000,
        .delay_ms = 5000,
        .queue_size = 2048,
        .batch_size = 512,
        .arena.max = 4 * MIB,
    };
    if (!out->enabled) {
        return 0;
    }
    if (!equals(either(otlp_variable("PROTOCOL"), "grpc"), "grpc")) {
        return err_set(err, ERR_INVALID,
                       "OTEL_EXPORTER_OTLP_PROTOCOL: kvd supports only grpc");
    }
    if (read_address(out, config->tracing.address, err) != 0 ||
        read_sampler(out, config->tracing.sampling_rate, err) != 0 ||
        read_pairs(out, out->headers, otlp_variable("HEADERS"), err) != 0 ||
        read_resource(out, config, err) != 0) {
        return ERR_INVALID;
    }
    return read_limits(out, err);
}

void trace_settings_close(struct trace_settings *settings)
{
    arena_close(&settings->arena);
}
