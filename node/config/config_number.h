/* Whole numbers in the forms of Go's flags and of YAML 1.1. */
#ifndef KVD_NODE_CONFIG_CONFIG_NUMBER_H
#define KVD_NODE_CONFIG_CONFIG_NUMBER_H

#include <stdbool.h>
#include <stdint.h>

/* Accepts 1000, +1000, 1_000, 0x3e8, 0o1750, 0b1111101000, 1000.0 and 1e+03. Unlike in
 * Go, a leading zero does not mean octal: released versions read 010 as ten. */
bool config_number(const char *text, uint64_t *out);

/* Also accepts a decimal number followed by KiB, MiB or GiB. */
bool config_size(const char *text, uint64_t *out);

#endif
