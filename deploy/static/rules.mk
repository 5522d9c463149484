# The static programs and their archive; included by the Makefile. See docs/install.md.

# Only the command line sets ARCH, because some environments use that name for other purposes.
NATIVE_ARCH  = $(shell dpkg --print-architecture)
STATIC_ARCH  = $(if $(findstring command,$(origin ARCH)),$(ARCH),$(NATIVE_ARCH))
STATIC_CPU   = $(if $(filter arm64,$(STATIC_ARCH)),aarch64,x86_64)
STATIC_CROSS = B=$(B)/$(STATIC_ARCH) CC=$(STATIC_CPU)-linux-gnu-gcc AR=$(STATIC_CPU)-linux-gnu-ar \
               RUN=qemu-$(STATIC_CPU)
STATIC_LIB   = /usr/lib/$(STATIC_CPU)-linux-gnu
STATIC      := $(B)/static
# Debian 12 calls libuv's archive libuv_a.a. Debian 13's OpenSSL needs zlib and zstd.
STATIC_UV    = $(if $(wildcard $(STATIC_LIB)/libuv_a.a),-luv_a,-luv)
STATIC_THIRD = $(patsubst -luv,$(STATIC_UV),$(filter-out -lsystemd -lpopt,$(THIRD))) -lm \
               $(shell sed -n 's/^Libs.private://p' $(STATIC_LIB)/pkgconfig/libcrypto.pc)

# The locale would change the order of files, and with it the programs.
.PHONY: static static-stage static-libraries
static: dist ## build an archive of static programs for any Linux, in build/archives [ARCH=arm64]
	@deploy/deps --arch $(STATIC_ARCH) build static
	@LC_ALL=C $(MAKE) --no-print-directory static-stage STATIC_STAGE=$(B)/static-stage \
	    $(if $(filter-out $(NATIVE_ARCH),$(STATIC_ARCH)),$(STATIC_CROSS))
	@deploy/static/archive $(B)/static-stage $(DIST) $(B)/archives/kvd-$(VERSION)-static-$(STATIC_CPU)

static-stage: $(STATIC)/kvd $(STATIC)/kvctl
	@rm -rf $(STATIC_STAGE)
	@$(MAKE) -s install-programs PROGRAMS=$(STATIC) DESTDIR=$(STATIC_STAGE) \
	    PREFIX=/usr/local SYSCONFDIR=/etc
	@cp -R $(addprefix $(STATIC)/libraries/,packages sources) $(STATIC_STAGE)
	@deploy/static/sbom $(VERSION) $(B) $(CODEMIRROR)/lib/codemirror.js $(LLHTTP_SRC) \
	    >$(STATIC_STAGE)/sbom.cdx.json

$(STATIC)/libraries/packages: static-libraries
	@ARCH=$(STATIC_ARCH) CC='$(CC)' AR='$(AR)' deploy/static/libraries $(@D)

# The linker warns about each function of glibc that could load a module, which no_modules.c
# prevents. Its output is therefore shown only after a failure.
$(STATIC)/kvd: $(call daemon,$(DAEMON)) $(B)/daemon | $(LLHTTP)
$(STATIC)/kvctl: $(B)/rel/cli/main.o $(call libs,rel,$(LIBS_CLI))
$(STATIC)/kvd $(STATIC)/kvctl: $(call obj,rel,$(wildcard deploy/static/*.c)) \
    $(STATIC)/libraries/packages deploy/static/rules.mk
	@$(if $(Q),echo "  LINK  $@")
	$(Q)$(CC) $(if $(filter lto,$(DAEMON)),$(WHOLE),$(RELEASE)) $(LINKING:-pie=-static-pie) -s \
	    -Wl,-z,noexecstack,-Map=$@.map $(CFLAGS) $(LDFLAGS) -o $@ $(filter %.o %.a,$^) \
	    -L$(STATIC)/libraries $(STATIC_THIRD) 2>$@.log || { cat $@.log >&2; exit 1; }
