/* Criterion links libgit2 for its diffs, which loads all system certificates at startup.
 * That takes a third of a short test's time, in every test process. These stubs override
 * the functions that it uses. */
int mbedtls_x509_crt_parse_file(void *chain, const char *path);
int mbedtls_x509_crt_parse_path(void *chain, const char *path);

int mbedtls_x509_crt_parse_file(void *chain, const char *path)
{
    return 0;
}

int mbedtls_x509_crt_parse_path(void *chain, const char *path)
{
    return 0;
}
