#include "node/metrics/collector.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/check.h"
#include "base/connector.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/system_cas.h"
#include "otlp.pb-c.h"
#include "wire/wire.h"

#define EXPORT_PATH "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
#define STOP_MS     300
#define CHUNK_BYTES (16 * KIB)
#define BATCH_BYTES (16 * MIB)

struct collector {
    const struct trace_settings *settings;
    struct env *env;
    int stop_fd;
    uint64_t stop_ms; /* UINT64_MAX until stop_fd is readable */
    uint64_t due_ms;  /* of the current export */
    BIO *bio;         /* the socket, or TLS over it; NULL: not connected */
    struct wire *wire;
    struct buf out;
    /* The outcome of the current call. */
    bool closed;
    int grpc_code; /* -1: none */
    uint64_t n_rejected;
    uint64_t retry_ms;
    struct err why;
};

struct collector *collector_new(const struct trace_settings *settings, struct env *env,
                                int stop_fd)
{
    struct collector *collector = mem_zero(sizeof(*collector));

    collector->settings = settings;
    collector->env = env;
    collector->stop_fd = stop_fd;
    collector->stop_ms = UINT64_MAX;
    collector->out = BUF_INIT(BATCH_BYTES);
    return collector;
}

static void on_message(void *owner, struct wire_call *call, struct slice bytes)
{
    struct collector *collector = owner;
    struct arena arena = {.max = MIB};
    const Kvd__Otlp__ExportResponse *response =
        (const Kvd__Otlp__ExportResponse *)api_decode(
            &kvd__otlp__export_response__descriptor, bytes, &arena, NULL);

    if (response != NULL && response->partial_success != NULL) {
        collector->n_rejected =
            (uint64_t)i64_max(response->partial_success->rejected_spans, 0);
        err_set(&collector->why, ERR_REFUSED, "the collector rejected spans: %s",
                response->partial_success->error);
    }
    arena_close(&arena);
}

static void on_finished(void *owner, struct wire_call *call, int grpc_code,
                        const char *text)
{
    struct collector *collector = owner;

    collector->grpc_code = grpc_code;
    if (grpc_code != GRPC_OK) {
        collector->retry_ms = (uint64_t)wire_get_retry_ms(call);
        err_set(&collector->why, ERR_REFUSED, "gRPC status %d: %s", grpc_code, text);
    }
}

static void on_closed(void *owner, struct wire_call *call, bool reset)
{
    ((struct collector *)owner)->closed = true;
}

/* Returns when fd is ready or at until_ms; fails once the export is out of time. */
static int await(struct collector *collector, int fd, short events, uint64_t until_ms,
                 struct err *err)
{
    struct pollfd fds[] = {{fd, events}, {collector->stop_fd, POLLIN}};
    uint64_t due_ms = u64_min(collector->due_ms, collector->stop_ms);
    uint64_t now_ms = env_mono_ms(collector->env);

    if (now_ms >= due_ms) {
        return err_set(err, ERR_TIMEOUT, "the collector did not respond in time");
    }
    (void)poll(fds, collector->stop_ms == UINT64_MAX ? 2 : 1,
               (int)(u64_max(u64_min(until_ms, due_ms), now_ms) - now_ms));
    if (fds[1].revents != 0) {
        collector->stop_ms = env_mono_ms(collector->env) + STOP_MS;
    }
    return 0;
}

static int tls_failure(const char *what, struct err *err)
{
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code))
                                                : ERR_reason_error_string(code);

    ERR_clear_error();
    return err_set(err, ERR_NETWORK, "%s: %s", what,
                   reason != NULL ? reason : "the connection was closed");
}

static int load_files(SSL_CTX *context, const struct trace_settings *settings,
                      struct err *err)
{
    const char *key =
        settings->key_file != NULL ? settings->key_file : settings->cert_file;

    SSL_CTX_set_default_passwd_cb_userdata(context, (void *)""); /* never prompt */
    if (settings->ca_file == NULL) {
        const char *bundle =
            system_cas_find(X509_get_default_cert_file(), X509_get_default_cert_dir());

        (void)(bundle != NULL ? SSL_CTX_load_verify_file(context, bundle)
                              : SSL_CTX_set_default_verify_paths(context));
        ERR_clear_error();
    } else if (SSL_CTX_load_verify_file(context, settings->ca_file) != 1) {
        return tls_failure(settings->ca_file, err);
    }
    if (settings->cert_file == NULL) {
        return 0;
    }
    if (SSL_CTX_use_certificate_chain_file(context, settings->cert_file) != 1) {
        return tls_failure(settings->cert_file, err);
    }
    return SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1
               ? 0
               : tls_failure(key, err);
}

int collector_check_files(const struct trace_settings *settings, struct err *err)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    int rc;

    CHECK(context != NULL);
    rc = load_files(context, settings, err);
    SSL_CTX_free(context);
    return rc;
}

/* The handshake happens with the first write. */
static int add_tls(struct collector *collector, struct err *err)
{
    static const uint8_t h2[] = {2, 'h', '2'};
    const char *name = collector->settings->address.name;
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = NULL;
    int rc;

    CHECK(context != NULL);
    CHECK(SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1);
    CHECK(SSL_CTX_set_alpn_protos(context, h2, sizeof(h2)) == 0);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    rc = load_files(context, collector->settings, err);
    if (rc == 0) {
        collector->bio = BIO_push(BIO_new_ssl(context, 1), collector->bio);
        CHECK(BIO_get_ssl(collector->bio, &ssl) == 1);
        if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) != 1 &&
            (name[0] == '\0' || SSL_set1_host(ssl, name) != 1 ||
             SSL_set_tlsext_host_name(ssl, name) != 1)) {
            rc = err_set(err, ERR_INVALID, "\"%s\" is not a valid TLS server name", name);
        }
    }
    SSL_CTX_free(context);
    return rc;
}

static int dial(struct collector *collector, struct err *err)
{
    static const struct wire_limits limits = {.message_bytes = 64 * KIB,
                                              .header_bytes = LIMIT_HEADER_BYTES,
                                              .queued_bytes = BATCH_BYTES};
    static const struct wire_events events = {
        .message = on_message, .finished = on_finished, .closed = on_closed};
    const struct trace_settings *settings = collector->settings;
    struct connector *connector =
        connector_open(settings->address.host, settings->address.port,
                       (int64_t)collector->due_ms, settings->timeout_ms);
    int fd = -1;
    int rc;

    while ((rc = connector_step(connector, (int64_t)env_mono_ms(collector->env), &fd,
                                err)) == CONNECTOR_AGAIN &&
           (rc = await(collector, connector_fd(connector), POLLIN,
                       (uint64_t)connector_due_ms(connector), err)) == 0) {
    }
    connector_close(connector);
    if (rc != 0) {
        return rc;
    }
    collector->bio = BIO_new_socket(fd, BIO_CLOSE);
    CHECK(collector->bio != NULL);
    collector->wire = wire_open(WIRE_CLIENT, &limits, &events, collector);
    if (settings->tls) {
        wire_say_https(collector->wire);
    }
    return settings->tls ? add_tls(collector, err) : 0;
}

static void disconnect(struct collector *collector)
{
    if (collector->bio != NULL) {
        wire_close(collector->wire);
        BIO_free_all(collector->bio);
        collector->bio = NULL;
    }
    buf_close(&collector->out);
    collector->out = BUF_INIT(BATCH_BYTES);
}

/* Writes pending output, or else reads; waits if that would block. */
static int transfer(struct collector *collector, struct err *err)
{
    struct slice out = buf_slice(&collector->out);
    uint8_t in[CHUNK_BYTES];
    int n;

    ERR_clear_error();
    n = out.len > 0 ? BIO_write(collector->bio, out.ptr, (int)out.len)
                    : BIO_read(collector->bio, in, sizeof(in));
    if (n > 0) {
        int rc = await(collector, -1, 0, 0, err); /* even endless input ends in time */

        buf_consume(&collector->out, out.len > 0 ? (size_t)n : 0);
        return rc != 0 || out.len > 0
                   ? rc
                   : wire_feed(collector->wire, slice_of(in, (size_t)n),
                               env_mono_ms(collector->env), err);
    }
    if (!BIO_should_retry(collector->bio)) {
        return tls_failure("the export failed", err);
    }
    return await(collector, (int)BIO_get_fd(collector->bio, NULL),
                 BIO_should_write(collector->bio) ? POLLOUT : POLLIN, UINT64_MAX, err);
}

static int call(struct collector *collector, struct slice request, struct err *err)
{
    const struct trace_settings *settings = collector->settings;
    struct wire_call *stream =
        wire_call(collector->wire, EXPORT_PATH, settings->authority,
                  settings->timeout_ms * INT64_C(1000000), settings->headers);
    int rc = 0;

    if (stream == NULL || wire_send(stream, request) != 0) {
        return err_set(err, ERR_NETWORK, "the collector accepts no more requests");
    }
    wire_half_close(stream);
    collector->closed = false;
    while (rc == 0) {
        if (buf_len(&collector->out) == 0) { /* a retried TLS write must not change */
            (void)wire_collect(collector->wire, &collector->out, CHUNK_BYTES);
        }
        if (collector->closed && buf_len(&collector->out) == 0) {
            break;
        }
        rc = transfer(collector, err);
    }
    if (collector->grpc_code < 0) {
        return rc != 0 ? rc : err_set(err, ERR_NETWORK, "the export was reset");
    }
    *err = collector->why;
    if (rc != 0) {
        disconnect(collector);
    }
    return collector->grpc_code == GRPC_OK ? 0 : ERR_REFUSED;
}

/* The OTLP specification, "OTLP/gRPC Response", Failures. */
static bool is_retryable(const struct collector *collector)
{
    switch (collector->grpc_code) {
    case -1: /* no connection or no response: gRPC's UNAVAILABLE or DEADLINE_EXCEEDED */
    case GRPC_CANCELLED:
    case GRPC_DEADLINE_EXCEEDED:
    case GRPC_ABORTED:
    case GRPC_OUT_OF_RANGE:
    case GRPC_UNAVAILABLE:
    case GRPC_DATA_LOSS:
        return true;
    case GRPC_RESOURCE_EXHAUSTED:
        return collector->retry_ms > 0;
    default:
        return false;
    }
}

int collector_export(struct collector *collector, struct slice request,
                     struct collector_outcome *out, struct err *err)
{
    bool was_idle;
    int rc;

    collector->due_ms = env_mono_ms(collector->env) + collector->settings->timeout_ms;
    do { /* again if the collector has closed the idle connection */
        was_idle = collector->bio != NULL;
        collector->grpc_code = -1;
        collector->n_rejected = 0;
        collector->retry_ms = 0;
        rc = was_idle ? 0 : dial(collector, err);
        rc = rc == 0 ? call(collector, request, err) : rc;
        if (rc != 0) {
            disconnect(collector);
        }
    } while (was_idle && rc != 0 && rc != ERR_TIMEOUT && collector->retry_ms == 0 &&
             (collector->grpc_code < 0 || collector->grpc_code == GRPC_UNAVAILABLE));
    *out = (struct collector_outcome){.n_rejected = collector->n_rejected,
                                      .is_retryable = is_retryable(collector),
                                      .retry_ms = collector->retry_ms};
    return rc;
}

void collector_free(struct collector *collector)
{
    disconnect(collector);
    free(collector);
}
