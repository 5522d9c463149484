/* A client of TLS and the server side of node/tls/tls_stream.c, with somebody on the wire
 * between them who holds back, cuts, changes, repeats and invents bytes, as the input
 * says. Whatever he does, each side hears the beginning of what the other one said, or
 * nothing; and when he only held back or cut, all of it. Time and random numbers are the
 * same for each input, so that an input alone repeats what it found. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/key_id.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/tls/tls.h"
#include "node/tls/tls_stream.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/node/certs.h"

#define NOW_S     1700000000
#define STEPS_MAX 200 /* of the one on the wire */
#define ROUNDS    30  /* until both have nothing more to say */
#define SAID_MAX  (MIB / 2)

/* The stream below: bytes for the client go out, what he says is told from the story. */
struct stream {
    const struct stream_events *events;
    void *owner;
    bool paused;
    bool ended;
    bool closed;
};

/* What one side says, a pattern, and how much of it the other one has heard. */
struct voice {
    size_t said;
    size_t heard;
};

struct story {
    struct tls *tls;
    struct stream below;
    struct stream *above; /* the server's; NULL: it has closed it */
    SSL *client;
    struct buf wire;  /* from the client, held back */
    struct buf reply; /* to the client */
    struct voice up, down;
    bool over; /* the server was told the end */
    bool enrolls;
    bool harmed; /* bytes were changed, or a side has left: not all need arrive */
    bool paused; /* the server reads nothing */
};

static struct story story;

/* ---- the same world each time ---- */

static uint64_t random_state;

time_t time(time_t *out)
{
    if (out != NULL) {
        *out = NOW_S;
    }
    return NOW_S;
}

static int random_bytes(unsigned char *bytes, int len)
{
    for (int i = 0; i < len; i++) {
        random_state = random_state * UINT64_C(6364136223846793005) + 1442695040888963407;
        bytes[i] = (unsigned char)(random_state >> 56);
    }
    return 1;
}

static int random_ready(void)
{
    return 1;
}

static uint64_t mono_ns(struct env *env)
{
    return UINT64_C(1000000000);
}

static int64_t wall_ms(struct env *env)
{
    return NOW_S * INT64_C(1000);
}

static void wake(struct env *env)
{
}

static const struct env_ops env_ops = {
    .mono_ns = mono_ns, .wall_ms = wall_ms, .wake = wake};

/* ---- the net below ---- */

static void below_attach(struct stream *s, const struct stream_events *events,
                         void *owner)
{
    s->events = events;
    s->owner = owner;
}

static void below_write(struct stream *s, struct slice bytes)
{
    CHECK(!s->closed);
    CHECK(buf_append(&story.reply, bytes.ptr, bytes.len) == 0);
}

static size_t below_backlog(struct stream *s)
{
    return 0;
}

static void below_pause(struct stream *s, bool paused)
{
    s->paused = paused;
}

static void below_close(struct stream *s, bool abort)
{
    CHECK(!s->closed);
    s->closed = true;
}

static const char *below_address(struct stream *s)
{
    return "192.0.2.1:1";
}

static const struct net_ops below_ops = {
    .attach = below_attach,
    .write = below_write,
    .backlog = below_backlog,
    .pause = below_pause,
    .close = below_close,
    .peer_address = below_address,
};

/* ---- what is said ---- */

static uint8_t letter(size_t at)
{
    return (uint8_t)(at * 31 + at / 251);
}

static size_t say(struct voice *voice, uint8_t *out, size_t len)
{
    len = voice->said + len <= SAID_MAX ? len : 0;
    for (size_t i = 0; i < len; i++) {
        out[i] = letter(voice->said++);
    }
    return len;
}

static void hear(struct voice *voice, struct slice bytes)
{
    CHECK(voice->heard + bytes.len <= voice->said);
    for (size_t i = 0; i < bytes.len; i++) {
        CHECK(bytes.ptr[i] == letter(voice->heard++));
    }
}

/* ---- the server ---- */

static const struct net_ops *net(void)
{
    return tls_net(story.tls)->ops;
}

static void leave(bool abort)
{
    if (story.above != NULL) {
        net()->close(story.above, abort);
        story.above = NULL;
        story.harmed = true;
    }
}

static void on_received(void *owner, struct slice bytes)
{
    CHECK(!story.over && !story.paused && story.above != NULL);
    CHECK(bytes.len > 0);
    hear(&story.up, bytes);
    CHECK(net()->peer_key(story.above)->enrolling == story.enrolls);
    CHECK(story.enrolls ? net()->peer_name(story.above) == NULL
                        : strcmp(net()->peer_name(story.above), "root") == 0);
    CHECK(!net()->peer_is(story.above, "localhost"));
}

static void on_ended(void *owner, bool reset)
{
    CHECK(!story.over && story.above != NULL);
    story.over = true;
    if (reset) {
        leave(true); /* from inside the event, as connections do */
    }
}

static const struct stream_events server_events = {.received = on_received,
                                                   .ended = on_ended};

/* ---- the client ---- */

static void client_runs(void)
{
    static uint8_t heard[4096];
    int n = 1;

    while (n > 0) {
        ERR_clear_error();
        n = SSL_read(story.client, heard, sizeof(heard)); /* shakes hands, too */
        hear(&story.down, slice_of(heard, n > 0 ? (size_t)n : 0));
    }
}

/* Bytes from the server reach it whole; what it says lands on the wire. */
static void client_turn(void)
{
    BIO *out = SSL_get_wbio(story.client);
    struct slice reply = buf_slice(&story.reply);
    char *bytes;
    long len;

    if (reply.len > 0) {
        CHECK(BIO_write(SSL_get_rbio(story.client), reply.ptr, (int)reply.len) > 0);
        buf_clear(&story.reply);
    }
    client_runs();
    len = BIO_get_mem_data(out, &bytes);
    CHECK(buf_append(&story.wire, bytes, (size_t)len) == 0);
    CHECK(BIO_reset(out) == 1);
}

/* ---- the one on the wire ---- */

/* The first len bytes that wait reach the server, if it reads. */
static void pass(size_t len)
{
    struct buf piece = BUF_INIT(LIMIT_TLS_HELD);

    len = len < buf_len(&story.wire) ? len : buf_len(&story.wire);
    len = len < LIMIT_TLS_INPUT ? len : LIMIT_TLS_INPUT;
    if (len > 0 && !story.below.paused && !story.below.closed && !story.below.ended) {
        CHECK(buf_append(&piece, buf_slice(&story.wire).ptr, len) == 0);
        buf_consume(&story.wire, len);
        story.below.events->received(story.below.owner, buf_slice(&piece));
    }
    buf_close(&piece);
    tls_tick(story.tls, 1000);
}

static void insert(struct slice bytes)
{
    struct buf rest = BUF_INIT(4 * MIB);
    struct slice waiting = buf_slice(&story.wire);

    CHECK(buf_append(&rest, bytes.ptr, bytes.len) == 0);
    CHECK(buf_append(&rest, waiting.ptr, waiting.len) == 0);
    buf_close(&story.wire);
    story.wire = rest;
    story.harmed = story.harmed || bytes.len > 0;
}

static void repeat(size_t len)
{
    struct slice waiting = buf_slice(&story.wire);
    uint8_t *copy;

    len = len < waiting.len ? len : waiting.len;
    copy = mem_alloc(len + 1);
    if (len > 0) {
        memcpy(copy, waiting.ptr, len);
    }
    insert(slice_of(copy, len));
    free(copy);
}

static void drop(size_t len)
{
    len = len < buf_len(&story.wire) ? len : buf_len(&story.wire);
    buf_consume(&story.wire, len);
    story.harmed = story.harmed || len > 0;
}

static void change(size_t at, uint8_t by)
{
    if (at < buf_len(&story.wire) && by != 0) {
        story.wire.bytes[story.wire.from + at] ^= by;
        story.harmed = true;
    }
}

static void hang_up(bool reset)
{
    if (!story.below.ended && !story.below.closed && !story.below.paused) {
        story.below.ended = true;
        story.harmed = true;
        story.below.events->ended(story.below.owner, reset);
    }
}

/* ---- what the two do ---- */

static void client_says(size_t len)
{
    static uint8_t bytes[UINT16_MAX];

    if (SSL_is_init_finished(story.client) &&
        !(SSL_get_shutdown(story.client) & SSL_SENT_SHUTDOWN)) {
        len = say(&story.up, bytes, len);
        CHECK(len == 0 || SSL_write(story.client, bytes, (int)len) == (int)len ||
              story.harmed);
    }
}

static void server_says(size_t len)
{
    static uint8_t bytes[UINT16_MAX];

    if (story.above != NULL && !story.over) {
        net()->write(story.above, slice_of(bytes, say(&story.down, bytes, len)));
    }
}

static void server_pauses(bool paused)
{
    if (story.above != NULL && !story.over) {
        story.paused = paused;
        net()->pause(story.above, paused);
    }
}

static void client_wants_keys(bool of_both)
{
    SSL_key_update(story.client,
                   of_both ? SSL_KEY_UPDATE_REQUESTED : SSL_KEY_UPDATE_NOT_REQUESTED);
}

static void client_says_goodbye(void)
{
    story.harmed = true;
    SSL_shutdown(story.client);
}

enum {
    PASS,
    PASS_SOME,
    REPEAT,
    DROP,
    CHANGE,
    INSERT,
    HANG_UP,
    CLIENT_SAYS,
    SERVER_SAYS,
    PAUSE,
    KEYS,
    GOODBYE,
    LEAVE,
    N_DEEDS
};

static void step(struct fuzz *in)
{
    switch (fuzz_byte(in) % N_DEEDS) {
    case PASS_SOME:
        pass(fuzz_byte(in));
        break;
    case REPEAT:
        repeat(fuzz_u16(in));
        break;
    case DROP:
        drop(fuzz_u16(in));
        break;
    case CHANGE: {
        size_t at = fuzz_u16(in);

        change(at, fuzz_byte(in));
        break;
    }
    case INSERT:
        insert(fuzz_part(in));
        break;
    case HANG_UP:
        hang_up(fuzz_byte(in) % 2 != 0);
        break;
    case CLIENT_SAYS:
        client_says(fuzz_u16(in));
        break;
    case SERVER_SAYS:
        server_says(fuzz_u16(in));
        break;
    case PAUSE:
        server_pauses(fuzz_byte(in) % 2 != 0);
        break;
    case KEYS:
        client_wants_keys(fuzz_byte(in) % 2 != 0);
        break;
    case GOODBYE:
        client_says_goodbye();
        break;
    case LEAVE:
        leave(fuzz_byte(in) % 2 != 0);
        break;
    default:
        pass(SIZE_MAX);
    }
    client_turn();
}

/* ---- the whole story ---- */

static struct config config;
static struct env env = {.ops = &env_ops};
static struct net below_net = {.ops = &below_ops};
static SSL_CTX *client_terms;

/* A file in memory that has a path. */
static char *file_of(int which)
{
    static char paths[3][32];
    int fd = memfd_create("tls", 0);

    CHECK(fd >= 0);
    snprintf(paths[which], sizeof(paths[0]), "/proc/self/fd/%d", fd);
    return paths[which];
}

static void prepare(void)
{
    static const RAND_METHOD always_the_same = {
        .bytes = random_bytes, .pseudorand = random_bytes, .status = random_ready};
    struct issued ca, own, client;

    CHECK(RAND_set_rand_method(&always_the_same) == 1);
    fuzz_hush();
    ca = issue(&(struct wish){.name = "authority"});
    own = issue(&(struct wish){.name = "m1", .by = &ca, .hosts = "DNS:localhost"});
    client = issue(&(struct wish){.name = "root", .by = &ca, .hosts = "DNS:a"});
    config.client_tls = (struct config_tls){
        .cert_file = file_of(0), .key_file = file_of(1), .trusted_ca_file = file_of(2)};
    save_cert(config.client_tls.cert_file, &own);
    save_key(config.client_tls.key_file, &own);
    save_cert(config.client_tls.trusted_ca_file, &ca);
    config.tls_min = CONFIG_TLS_1_2;
    config.listen_client.n = 1;
    config.listen_client.items[0].tls = true;
    client_terms = SSL_CTX_new(TLS_client_method());
    CHECK(SSL_CTX_use_certificate(client_terms, client.cert) == 1);
    CHECK(SSL_CTX_use_PrivateKey(client_terms, client.key) == 1);
    issued_free(&ca);
    issued_free(&own);
    issued_free(&client);
}

/* A client that enrolls offers a protocol of its own to a managed member. */
static void begin(int version, bool enrolls)
{
    static const uint8_t protocols[] = "\x02h2\x0a" ENROLL_ALPN;

    random_state = 1;
    env.net = &below_net;
    story = (struct story){.wire = BUF_INIT(4 * MIB), .reply = BUF_INIT(4 * MIB)};
    story.enrolls = enrolls;
    config.client_tls.managed = enrolls;
    CHECK(tls_open(&story.tls, &config, &env, NULL) == 0);
    story.above = tls_stream_accepted(story.tls, NET_TLS_CLIENT, &story.below);
    net()->attach(story.above, &server_events, NULL);

    story.client = SSL_new(client_terms);
    CHECK(SSL_set_max_proto_version(story.client, version) == 1);
    CHECK(!enrolls ||
          SSL_set_alpn_protos(story.client, protocols, sizeof(protocols) - 1) == 0);
    SSL_set_bio(story.client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    BIO_set_mem_eof_return(SSL_get_rbio(story.client), -1);
    SSL_set_connect_state(story.client);
    client_turn();
}

static void end(void)
{
    server_pauses(false);
    for (int i = 0; i < ROUNDS; i++) {
        pass(SIZE_MAX);
        client_turn();
    }
    if (!story.harmed) {
        CHECK(SSL_is_init_finished(story.client) && !story.over);
        CHECK(story.up.heard == story.up.said && story.down.heard == story.down.said);
    }
    leave(true);
    CHECK(story.below.closed);
    SSL_free(story.client);
    tls_close(story.tls);
    buf_close(&story.wire);
    buf_close(&story.reply);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct fuzz in = fuzz_of(bytes, len);
    uint8_t first = fuzz_byte(&in);

    if (client_terms == NULL) {
        prepare();
    }
    begin(first % 2 == 0 ? TLS1_3_VERSION : TLS1_2_VERSION, (first & 2) != 0);
    for (int i = 0; i < STEPS_MAX && fuzz_more(&in); i++) {
        step(&in);
    }
    end();
    OPENSSL_thread_stop(); /* what it keeps of errors looks like a leak */
    return 0;
}
