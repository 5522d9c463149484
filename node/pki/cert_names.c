#include "node/pki/cert_names.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define COMMON_NAME_MAX 64 /* RFC 5280 */

/* An IPv6 address has many spellings, and a DNS name may end with a dot. */
static char *normalize(const char *host)
{
    char text[INET6_ADDRSTRLEN];
    struct in6_addr in6;
    size_t len = strlen(host);

    if (inet_pton(AF_INET6, host, &in6) == 1) {
        return mem_strdup(inet_ntop(AF_INET6, &in6, text, sizeof(text)));
    }
    return mem_printf("%.*s", (int)(len - (len > 1 && host[len - 1] == '.')), host);
}

bool cert_names_add(struct cert_names *names, const char *host)
{
    char *text = normalize(host);
    bool is_new = cert_host_valid(text);

    for (size_t i = 0; is_new && i < names->n_hosts; i++) {
        is_new = strcasecmp(names->hosts[i], text) != 0;
    }
    if (!is_new) {
        free(text);
        return false;
    }
    names->hosts = mem_grow(names->hosts, (names->n_hosts + 1) * sizeof(char *));
    names->hosts[names->n_hosts++] = text;
    return true;
}

static void add_alternative(struct cert_names *names, const GENERAL_NAME *name)
{
    int type;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &type);
    int len = type == GEN_DNS || type == GEN_IPADD ? ASN1_STRING_length(value) : 0;
    char text[INET6_ADDRSTRLEN];

    if (type == GEN_IPADD && (len == 4 || len == 16)) {
        cert_names_add(names,
                       inet_ntop(len == 4 ? AF_INET : AF_INET6,
                                 ASN1_STRING_get0_data(value), text, sizeof(text)));
    } else if (type == GEN_DNS && len > 0) {
        char *host = mem_printf("%.*s", len, (const char *)ASN1_STRING_get0_data(value));

        cert_names_add(names, host);
        free(host);
    }
}

static char *get_common_name(const X509 *x509)
{
    const X509_NAME *subject = X509_get_subject_name(x509);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *utf8 = NULL;
    char *name = NULL;

    if (at >= 0 &&
        ASN1_STRING_to_UTF8(
            &utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))) > 0) {
        name = mem_strdup((char *)utf8);
    }
    OPENSSL_free(utf8);
    return name;
}

void cert_names_init(struct cert_names *names, const struct cert *cert, const char *name)
{
    size_t len = strnlen(name, COMMON_NAME_MAX);

    *names = (struct cert_names){0};
    if (cert != NULL) {
        GENERAL_NAMES *all =
            X509_get_ext_d2i(cert_x509(cert), NID_subject_alt_name, NULL, NULL);

        for (int i = 0; i < sk_GENERAL_NAME_num(all); i++) {
            add_alternative(names, sk_GENERAL_NAME_value(all, i));
        }
        GENERAL_NAMES_free(all);
        names->name = get_common_name(cert_x509(cert));
    }
    while (len > 0 && ((unsigned char)name[len] & 0xc0) == 0x80) {
        len--; /* not within a UTF-8 character */
    }
    if (names->name == NULL) {
        names->name = mem_printf("%.*s", (int)len, name);
    }
}

void cert_names_close(struct cert_names *names)
{
    for (size_t i = 0; i < names->n_hosts; i++) {
        free(names->hosts[i]);
    }
    free(names->hosts);
    free(names->name);
    *names = (struct cert_names){0};
}
