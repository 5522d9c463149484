#include "cli/doctor/certificates.h"

#include "base/mem.h"
#include "cli/admin/trust.h"
#include "cli/doctor/checkup.h"

static void check_authority(const Kvd__V1__Authority *authority, struct findings *out)
{
    bool stable = authority->phase == KVD__V1__AUTHORITY__PHASE__STABLE;

    if (stable ? authority->exposed : authority->next_exposed) {
        findings_add(out, FINDING_CA_EXPOSED,
                     mem_printf("A removed member has the key of the %sCA, and can "
                                "impersonate the cluster to clients",
                                stable ? "" : "new "));
    }
    if (!stable) {
        findings_add(out, FINDING_ROTATION,
                     mem_strdup("A CA rotation is unfinished, so the old CA is still "
                                "trusted"));
    }
}

static void check_members(const struct sources *sources, struct source *source,
                          struct findings *out)
{
    Kvd__V1__ListTrustRequest request = KVD__V1__LIST_TRUST_REQUEST__INIT;
    const Kvd__V1__ListTrustResponse *list;
    char text[17];

    if (source_call(source, &client_trust_list, &request.base, &list, NULL) != 0) {
        return;
    }
    for (size_t i = 0; i < sources->members->n_members; i++) {
        uint64_t id = sources->members->members[i]->id;

        if (trust_member_key(list, id) == NULL) {
            findings_add(
                out, FINDING_NO_KEY,
                mem_printf("%s has no listed key, so the other members reject it",
                           sources_name(sources, id, text)));
        }
    }
}

void certificates_check(const struct sources *sources, struct findings *out)
{
    Kvd__V1__GetAuthorityRequest request = KVD__V1__GET_AUTHORITY_REQUEST__INIT;
    const Kvd__V1__GetAuthorityResponse *res;

    for (size_t i = 0; sources->members != NULL && i < sources->n; i++) {
        struct source *source = &sources->items[i];
        const struct checkup *checkup = source->answer;

        /* Only a kvd member with a leader has been asked for its upgrade status. */
        if (checkup == NULL || checkup->upgrade == NULL ||
            sources_is_foreign(sources, source) ||
            source_call(source, &client_trust_authority, &request.base, &res, NULL) !=
                0) {
            continue;
        }
        if (res->authority != NULL) {
            check_authority(res->authority, out);
            check_members(sources, source, out);
        }
        return;
    }
}
