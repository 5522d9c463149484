/* Detects AddressSanitizer under gcc and clang, and wraps its annotations. */
#ifndef KVD_BASE_SANITIZER_H
#define KVD_BASE_SANITIZER_H

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define WITH_SANITIZER
#endif
#elif defined(__SANITIZE_ADDRESS__)
#define WITH_SANITIZER
#endif

#ifdef WITH_SANITIZER
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(bytes, len)   ((void)(bytes))
#define ASAN_UNPOISON_MEMORY_REGION(bytes, len) ((void)(bytes))
#endif

#endif
