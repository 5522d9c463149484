/* Criterion initializes libgit2 in every test process, which loads all system
 * certificates and sets up two TLS libraries. It needs libgit2 only for the diffs of
 * criterion/new/assert.h, which our tests do not use. These functions replace the
 * library's. */
int git_libgit2_init(void);
int git_libgit2_shutdown(void);

int git_libgit2_init(void)
{
    return 1;
}

int git_libgit2_shutdown(void)
{
    return 0;
}
